package audit_test

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

// decisionLine returns the line of a decision that no database has.
func decisionLine(index uint64) string {
	return recordLine(audit.DecisionRecord{Index: index, Leaf: []byte("lost"), Rows: []byte(`"rows"`)})
}

func recordLine(r audit.DecisionRecord) string {
	return fmt.Sprintf(`{"entry":%s}`+"\n", must(json.Marshal(r)))
}

func indexesOf(d audit.Decided) (indexes []uint64) {
	for _, e := range d.Entries {
		indexes = append(indexes, e.Index)
	}
	return indexes
}

func TestReadDecisionsAppliesCutsAndCountsTornLines(t *testing.T) {
	text := `{"since":2}` + "\n" + decisionLine(2) + decisionLine(3) + `{"cut":3}` + "\n" + `{"cut":0,` + "\n"

	decided := must(audit.ReadDecisions(strings.NewReader(text)))

	expect.Equal(t, "the records", indexesOf(decided), []uint64{2})
	expect.Equal(t, "the start", decided.Since, 2)
	expect.Equal(t, "the damaged lines", decided.Damaged, 1)
}

// journaledNode is one of several nodes, with both journals. Each entry of OpConfig is a decision.
type journaledNode struct {
	memoryNode
	journal   *audit.Journal
	decisions *audit.Decisions
}

func openJournaledNode(t *testing.T, s *memoryStorage, path string) (journaledNode, error) {
	journal := must(audit.OpenJournal(path))
	decisions, err := audit.OpenDecisions(journal, s, s)
	if err != nil {
		return journaledNode{}, errors.Join(err, journal.Close())
	}

	log := &logged{}
	options := audit.Options{Node: "this", Shared: true, Journal: journal, Decisions: decisions, Log: log.logger()}
	options.DecisionRows = func(leaf *audit.Leaf, _ []audit.RowChange) ([]byte, error) {
		if leaf.Op != audit.OpConfig {
			return nil, nil
		}
		return []byte(`"rows"`), nil
	}

	ledger, err := audit.Open(t.Context(), s, options)
	n := journaledNode{memoryNode{ledger, t, log}, journal, decisions}
	if err != nil {
		return n, errors.Join(err, n.close())
	}
	return n, nil
}

func (n journaledNode) close() error { return errors.Join(n.decisions.Close(), n.journal.Close()) }

// decide commits a decision on the calling goroutine.
func (n journaledNode) decide() error {
	leaf := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpConfig, Ledger: n.ID(), Time: storageTime, Closes: audit.NoIndex}
	return n.Replay(func(r *audit.Replay) error { return errorOf(r.Append(leaf, nil)) })
}

func TestStartBringsTheDecisionJournalUpToTheDatabase(t *testing.T) {
	s := newMemoryStorage(1)
	s.addDecision()
	s.addDecision()
	s.grow(4)
	const since = `{"since":1}` + "\n"
	first, second := recordLine(s.records[0]), recordLine(s.records[1])

	for name, c := range map[string]struct{ before, added string }{
		"a new file":                     {"", `{"since":4}` + "\n" + first + second},
		"a complete file":                {since + first + second, ""},
		"a decision of another node":     {since + first, second},
		"a decision that was replaced":   {since + first + decisionLine(2), `{"cut":2}` + "\n" + second},
		"a decision that is not stored":  {since + first + second + decisionLine(4), `{"cut":3}` + "\n"},
		"no decision that was committed": {since + decisionLine(1), `{"cut":0}` + "\n" + first + second},
	} {
		path := writeFile(t, "")
		start := func() error {
			restoreFile(path+audit.DecisionsSuffix, c.before)
			n, err := openJournaledNode(t, s, path)
			if err != nil {
				return err
			}
			return n.close()
		}

		sweep(t, name, start)
		filefaults.EachFault(t, name, start, "restoreFile", "audit.OpenJournal")
		expect.Equal(t, name, readFile(path+audit.DecisionsSuffix), c.before+c.added)
	}
}

func TestCompleteDecisionJournalNeedsNoQuery(t *testing.T) {
	s := newMemoryStorage(1)
	s.addDecision()
	path := writeFile(t, "")
	restoreFile(path+audit.DecisionsSuffix, recordLine(s.records[0]))
	s.fail("DecisionRecords", errStorage)

	n := must(openJournaledNode(t, s, path))
	expect.ErrorIs(t, "a decision", errors.Join(n.decide(), n.close()), nil)
}

func TestDecisionAfterOtherNodesReportsEachFault(t *testing.T) {
	const unconfirmed = "could not be confirmed"

	for name, c := range map[string]struct {
		otherNode func(*memoryStorage)
		want      []uint64
	}{
		"after a decision": {(*memoryStorage).addDecision, []uint64{1, 2}},
		"after an intent":  {func(s *memoryStorage) { s.add(s.intentOf("other")) }, []uint64{2}},
	} {
		path := writeFile(t, "")
		var warnings int
		decide := func() error {
			restoreFile(path, "")
			restoreFile(path+audit.DecisionsSuffix, "")
			s := newMemoryStorage(1)
			n := must(openJournaledNode(t, s, path))
			defer n.close()

			c.otherNode(s)
			if err := n.decide(); err != nil {
				return err
			}

			// A decision that is committed is reported as done, even if its confirmation cannot be written.
			expect.Equal(t, name+": the size", n.Head().Size, 3)
			if n.log.count(unconfirmed) > 0 {
				warnings++
				return errors.New(n.log.b.String())
			}
			return nil
		}

		sweep(t, name, decide, "openJournaledNode")
		filefaults.EachFault(t, name, decide, "restoreFile", "openJournaledNode")

		decided := must(audit.ReadDecisions(strings.NewReader(readFile(path + audit.DecisionsSuffix))))
		expect.Equal(t, name+": the decisions", indexesOf(decided), c.want)
		expect.Equal(t, name+": the warnings", warnings, 1)
	}
}

func TestRefusedDecisionThatCannotBeVoidedIsADiskError(t *testing.T) {
	s := newMemoryStorage(1)
	n := must(openJournaledNode(t, s, writeFile(t, "")))
	defer n.close()

	// The file is closed after its sync, when the commit's outcome is looked up.
	s.fail("commit", audit.ErrUncertain)
	s.on("Reconnect", n.decisions.Close)
	err := n.decide()

	expect.ErrorIs(t, "the decision", err, audit.ErrDisk)
	expect.Error(t, "the decision", err, "writing the decision journal")
}

func TestRowsThatCannotBeJournaledAreRefused(t *testing.T) {
	refuse := func(*audit.Leaf, []audit.RowChange) ([]byte, error) { return nil, errStorage }
	s := newMemoryStorage(2)
	n := s.runNode(t, audit.Options{DecisionRows: refuse})

	expect.ErrorIs(t, "Append", n.appendEvent(), errStorage)
	expect.ErrorIs(t, "Write", n.Write(t.Context(), audit.Probe{}), errStorage)

	err := s.openNode(t, audit.Options{DecisionRows: refuse}).Rehearse(t.Context(), func(r *audit.Replay) error {
		return errorOf(r.Append(must(audit.DecodeLeaf(s.leaves[1])), nil))
	})
	expect.ErrorIs(t, "Rehearse", err, errStorage)
}

func TestRecordWithMalformedRowsIsNotJournaled(t *testing.T) {
	s := newMemoryStorage(1)
	path := writeFile(t, "")
	journal := must(audit.OpenJournal(path))
	defer journal.Close()
	decisions := must(audit.OpenDecisions(journal, s, s))
	defer decisions.Close()

	malformed := func(*audit.Leaf, []audit.RowChange) ([]byte, error) { return []byte("{"), nil }
	n := journaledNode{memoryNode: s.openNode(t, audit.Options{Journal: journal, Decisions: decisions, DecisionRows: malformed})}

	expect.Error(t, "the decision", n.decide(), "encoding a line of the decision journal")
	expect.Equal(t, "the size of the audit log", s.head.Size, 1)
}

package dbstore_test

import (
	"errors"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin"
	"chancery/audit"
	"chancery/test/kit/expect"
)

// decide appends an entry with a decision record.
func (n *protectedNode) decide(more ...audit.RowChange) error {
	rows := append([]audit.RowChange{audit.PutDecisionRecord{Rows: []byte("[]")}}, more...)
	_, err := n.ledger.Append(n.t.Context(), audit.RepairRows{Tables: []string{"any"}}.Entry(n.name), rows...)
	return err
}

func (n *protectedNode) expectDecisions(from, to uint64, missing bool, want ...uint64) {
	n.t.Helper()
	var got []uint64
	err := n.store.DecisionRecords(n.t.Context(), from, to, func(r audit.DecisionRecord) error {
		got = append(got, r.Index)
		return nil
	})
	if !missing {
		n.must(err)
	}
	expect.Equal(n.t, "records are missing", errors.Is(err, audit.ErrDecisionsMissing), missing)
	expect.Equal(n.t, "the records", got, want)
}

func TestForeignDecisionRecordsAreLeftOutAndNamed(t *testing.T) {
	for statement, left := range map[string][]uint64{
		"DELETE FROM ledger_lasting WHERE idx = 1":                {2, 3},
		"DELETE FROM ledger_lasting WHERE idx = 3":                {1, 2},
		"UPDATE ledger_lasting SET data = '{}' WHERE idx = 2":     {1, 3},
		"INSERT INTO ledger_lasting (idx, data) VALUES (0, '[]')": {1, 2, 3},
	} {
		t.Run(statement, func(t *testing.T) {
			n := newProtectedNode(t, nodeSecret)
			for range 3 {
				n.must(n.decide())
			}
			n.expectDecisions(2, 3, false, 2)
			n.expectDamaged()

			n.tamper(statement)
			n.must(n.start())
			n.expectDecisions(0, 4, len(left) < 3, left...)
			n.expectDamaged("ledger_lasting")
		})
	}
}

func TestDecisionIsWholeOnceItsEntryIsPutBackAfterAnAdoption(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.must(n.decide())
	n.beginAdoptionWithTheSameSecret()

	n.tamper("CREATE TABLE earlier AS SELECT * FROM ledger_leaf")
	n.tamperWithLedger("UPDATE ledger_leaf SET leaf = 'x' WHERE idx = 1")
	n.must(n.store.Adopt(t.Context(), n.ledger, "a dump"))

	n.tamperWithLedger("UPDATE ledger_leaf SET leaf = (SELECT leaf FROM earlier WHERE idx = 1) WHERE idx = 1")
	n.expectDecisions(0, audit.AllEntries, false, 1)
}

func TestAdoptionCuresTheRecordOfADamagedEntryThatWasPutBack(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	n.must(n.decide())
	n.beginAdoptionWithTheSameSecret()

	// Neither the record nor the entry is authentic now, so this adoption tags a wrong hash.
	n.tamper("CREATE TABLE earlier AS SELECT * FROM ledger_leaf; UPDATE ledger_lasting SET tag = NULL")
	n.tamperWithLedger("UPDATE ledger_leaf SET leaf = 'x' WHERE idx = 1")
	n.must(n.store.Adopt(t.Context(), n.ledger, "a dump"))

	n.tamperWithLedger("UPDATE ledger_leaf SET leaf = (SELECT leaf FROM earlier WHERE idx = 1) WHERE idx = 1")
	n.expectDecisions(0, audit.AllEntries, true)

	n.beginAdoptionWithTheSameSecret()
	n.must(n.store.Adopt(t.Context(), n.ledger, "the entry is back"))
	n.expectDecisions(0, audit.AllEntries, false, 1)
}

func TestNoEntryCanBeHiddenFromTheWalkThroughAll(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	for range 3 {
		n.must(n.decide())
	}
	walk := func() (seen []uint64, err error) {
		note := func(index uint64, _ []byte, _ tlog.Hash) { seen = append(seen, index) }
		err = n.store.EachRemainingLeaf(t.Context(), n.ledger.Head(), 0, note)
		return seen, err
	}

	n.tamperWithLedger("UPDATE ledger_leaf SET kind = 4 WHERE idx = 2")
	seen, err := walk()
	n.must(err)
	expect.Equal(t, "the entries, with another kind in one row", seen, []uint64{0, 1, 2, 3})

	n.tamperWithLedger("UPDATE ledger_leaf SET leaf = (SELECT leaf FROM ledger_leaf WHERE idx = 1) WHERE idx = 2")
	_, err = walk()
	expect.ErrorIs(t, "with another entry in that row", err, audit.ErrTampered)
}

func TestDecisionRecordsContinueAfterAnAdoptionAndAFailedItem(t *testing.T) {
	n := newProtectedNode(t, nil)
	n.must(n.decide())
	n.with.Secret = nodeSecret
	n.must(n.start())
	n.must(n.store.Adopt(t.Context(), n.ledger, "an upgrade"))

	expect.ErrorIs(t, "the failed item", n.decide(admin.RevokeServiceAccount{ID: "nobody"}), audit.ErrConflict)
	n.must(n.peer().decide())
	n.must(n.decide())
	n.expectDecisions(0, audit.AllEntries, false, 1, 3, 4)
	n.expectDamaged()
}

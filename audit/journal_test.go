package audit_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

// lostLine returns the journal's line for an entry that no database has.
func lostLine(base, index uint64, serial string) string {
	return fmt.Sprintf("%d %d %064x %064x %s\n", base, index, 1, 2, serial)
}

func markLine(size uint64, what string) string {
	return fmt.Sprintf("%d %s %064x - -\n", size, what, 7)
}

func confirmation(size uint64) string { return fmt.Sprintf("%d - - - -\n", size) }

const hugeNumber = "99999999999999999999"

func TestReadJournalReportsCommittedEntriesAndRecoveries(t *testing.T) {
	for name, c := range map[string]struct {
		text      string
		events    string
		committed uint64
	}{
		"a confirmed batch":         {lostLine(1, 1, "-") + lostLine(1, 2, "-") + confirmation(3), "1 2", 3},
		"a batch that was repeated": {lostLine(1, 1, "-") + lostLine(1, 1, "-") + confirmation(2), "1", 2},
		"a size beyond 63 bits":     {confirmation(2) + hugeNumber + " - - - -\n", "", 2},
		"a recovery":                {lostLine(1, 1, "-") + markLine(2, "recovering") + markLine(3, "recovered"), "1 2:false 3:true", 3},
	} {
		var events []string
		committed, err := audit.ReadJournal(strings.NewReader(c.text),
			func(index uint64, _ tlog.Hash) { events = append(events, fmt.Sprint(index)) },
			func(size uint64, complete bool) { events = append(events, fmt.Sprintf("%d:%t", size, complete)) })

		expect.ErrorIs(t, name, err, nil)
		expect.Equal(t, name+": the events", strings.Join(events, " "), c.events)
		expect.Equal(t, name+": the committed size", committed, c.committed)
	}
}

func TestOpeningAJournalReportsEachFault(t *testing.T) {
	path := writeFile(t, confirmation(2)+"torn")

	for name, open := range map[string]func(string) (*audit.Journal, error){
		"InspectJournal": audit.InspectJournal,
		"OpenJournal":    audit.OpenJournal,
	} {
		filefaults.EachFault(t, name, func() error {
			journal, err := open(path)
			if err != nil {
				return err
			}
			expect.Equal(t, name+": the committed size", journal.Base(), 2)
			return journal.Close()
		}, "safefile.IsAt")
	}
	expect.Equal(t, "the file", readFile(path), confirmation(2)+"torn\n")
}

func TestMarkOfARecoveryReportsEachFault(t *testing.T) {
	path := writeFile(t, "")
	filefaults.EachFault(t, "BeginRecovery", func() error {
		journal, err := audit.OpenJournal(path)
		if err != nil {
			return err
		}
		return errors.Join(journal.BeginRecovery(1, [32]byte{31: 7}), journal.Close())
	}, "audit.OpenJournal")

	expect.Contains(t, "the journal", readFile(path), markLine(1, "recovering"))
}

func TestStartForgetsWhatARecoveryHasAbandoned(t *testing.T) {
	text := lostLine(2, 2, "-") + confirmation(3) + markLine(2, "recovering") + markLine(2, "recovered")
	journal := journalOf(t, text)

	_, err := audit.Open(t.Context(), newMemoryStorage(3), audit.Options{Journal: journal, Shared: true})

	expect.ErrorIs(t, "Open", err, nil)
	expect.Equal(t, "the journal", readFile(journal.Path()), text)
}

func TestStartDisownsABatchThatWasNotCommitted(t *testing.T) {
	text := lostLine(2, 2, "-")
	path := writeFile(t, text)

	filefaults.EachFault(t, "Open", func() error {
		restoreFile(path, text)
		journal, err := audit.OpenJournal(path)
		if err != nil {
			return err
		}
		defer journal.Close()

		return errorOf(audit.Open(t.Context(), newMemoryStorage(3), audit.Options{Journal: journal, Shared: true}))
	}, "restoreFile", "audit.OpenJournal")

	expect.Equal(t, "the journal", readFile(path), text+confirmation(2))
}

func TestFindLossReadsOnlyWellFormedSerials(t *testing.T) {
	longest := bytes.Repeat([]byte{1}, 20)
	text := lostLine(2, 2, "/3") + lostLine(2, 3, "01zz") + lostLine(2, 4, fmt.Sprintf("%x", longest)) +
		lostLine(2, 5, fmt.Sprintf("%x01", longest)) + fmt.Sprintf("%s 6 %064x %064x 05\n", hugeNumber, 1, 2)

	loss := must(audit.FindLoss(t.Context(), newMemoryStorage(2), journalOf(t, text), audit.AnchorFile{}, 0, nil))

	expect.Equal(t, "the serial numbers", loss.Serials, []audit.LostSerial{{Issuer: [32]byte{31: 2}, Serial: longest}})
	expect.Equal(t, "the known size", loss.Known, 6)
}

func TestFindLossLeavesOutWhatIsSettledOrDisregarded(t *testing.T) {
	s := newMemoryStorage(4)
	answered := fmt.Sprintf("3 - %064x - -\n", 1)
	recovered := journalOf(t, lostLine(2, 2, "-")+answered+markLine(2, "recovering")+markLine(2, "recovered"))

	loss := must(audit.FindLoss(t.Context(), s, recovered, audit.AnchorFile{}, 0, nil))
	expect.Equal(t, "the common entries after a recovery", loss.Common, 4)
	expect.Equal(t, "the confirmed decisions after a recovery", len(loss.Answered), 0)

	disregarded := journalOf(t, lostLine(2, 2, "01")+lostLine(2, 3, "02"))
	disregarded.Disregard(3)
	anchor := audit.AnchorFile{Path: writeFile(t, anchorText(s.fork(2).signed()))}

	loss = must(audit.FindLoss(t.Context(), s, disregarded, anchor, 0, nil))
	expect.Equal(t, "the serial numbers", loss.Serials, []audit.LostSerial{{Issuer: [32]byte{31: 2}, Serial: []byte{2}}})
	expect.Equal(t, "the lost checkpoint", loss.Checkpoint, "")
}

func TestFindLossKeepsTheFirstLostDecisionAndCheckpoint(t *testing.T) {
	s := newMemoryStorage(2)
	first, second := s.fork(2).signed(), s.fork(2).signed()
	anchor := audit.AnchorFile{Path: writeFile(t, anchorText(first, second))}
	journal := journalOf(t, confirmation(3))
	restoreFile(journal.Path()+audit.DecisionsSuffix, decisionLine(1)+decisionLine(2))

	var loss audit.Loss
	filefaults.EachFault(t, "FindLoss", func() (err error) {
		loss, err = audit.FindLoss(t.Context(), s, journal, anchor, 2, nil)
		return err
	}, "audit.archivedBefore") // the passes before and after it read the same line

	expect.Equal(t, "the lost decisions", indexesOf(loss.Decided), []uint64{2})
	expect.Equal(t, "the lost checkpoint", loss.Checkpoint, first)
}

func TestOnlyAResumedRecoveryExcusesALaterAnchor(t *testing.T) {
	s, path := newRecoveredStorage(t)
	anchor := audit.AnchorFile{Path: path, AfterRecoveries: true}
	journal := journalOf(t, "")

	for at, isLost := range map[uint64]bool{3: false, 4: true} {
		var loss audit.Loss
		sweep(t, "FindLoss", func() (err error) {
			loss, err = audit.FindLoss(t.Context(), s, journal, anchor, at, nil)
			return err
		})
		expect.Equal(t, fmt.Sprintf("whether a checkpoint is lost at size %d", at), loss.Checkpoint != "", isLost)
	}
}

func TestFindLossNeedsTheArchivedLinesAfterTheDatabase(t *testing.T) {
	s := newMemoryStorage(3)
	find := func(journal *audit.Journal) error {
		return errorOf(audit.FindLoss(t.Context(), s, journal, audit.AnchorFile{}, 0, nil))
	}
	lostArchive := func([32]byte) ([]byte, error) { return nil, os.ErrNotExist }

	for mark, isNeeded := range map[string]bool{
		markLine(3, "archived"):                               false,
		markLine(4, "archived"):                               true,
		fmt.Sprintf("%s archived %064x - -\n", hugeNumber, 7): false,
		fmt.Sprintf("4 archived %064xzz - -\n", 7):            false,
	} {
		journal := journalOf(t, mark)
		expect.Equal(t, "whether FindLoss fails after "+mark, find(journal) != nil, isNeeded)
		expect.Equal(t, "whether Extend fetches after "+mark, errors.Is(journal.Extend(3, lostArchive), os.ErrNotExist), isNeeded)
	}
}

func TestFindLossIgnoresALineWithAMalformedIndex(t *testing.T) {
	journal := journalOf(t, fmt.Sprintf("2 %s %064x %064x 05\n", hugeNumber, 1, 2))

	loss := must(audit.FindLoss(t.Context(), newMemoryStorage(2), journal, audit.AnchorFile{}, 0, nil))

	expect.Equal(t, "the serial numbers", loss.Serials, nil)
	expect.Equal(t, "the known size", loss.Known, 2)
}

// expectClosed checks that this process has no file open whose name begins with a path, even if that file has been deleted.
func expectClosed(t *testing.T, path string) {
	t.Helper()

	for _, descriptor := range must(filepath.Glob("/proc/self/fd/*")) {
		if target, _ := os.Readlink(descriptor); strings.HasPrefix(target, path) {
			t.Errorf("%s is open, want it closed", target)
		}
	}
}

func TestJournalThatDoesNotOpenIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := writeFile(t, confirmation(2))
		inUse := must(audit.OpenJournal(path))
		expect.Error(t, "a journal that is in use", errorOf(audit.OpenJournal(path)), "stop the server first")
		expect.ErrorIs(t, "Close", inUse.Close(), nil)
		expectClosed(t, path)
	})

	path := writeFile(t, confirmation(2))
	filefaults.EachFault(t, "OpenJournal", func() error {
		defer expectClosed(t, path)

		journal, err := audit.OpenJournal(path)
		if err != nil {
			return err
		}
		return journal.Close()
	}, "safefile.IsAt", "expectClosed")
}

func TestLongRecoveryRepeatsItsMarkAfter512KiB(t *testing.T) {
	for size, want := range map[int]int{512 << 10: 1, 512<<10 + 1: 2} {
		journal := journalOf(t, "")
		s := newMemoryStorage(1)
		n := s.openNode(t, audit.Options{Journal: journal, Recover: true})
		expect.ErrorIs(t, "BeginRecovery", journal.BeginRecovery(1, [32]byte{31: 7}), nil)

		// Reopening the file lets the test pad it.
		text := readFile(journal.Path())
		restoreFile(journal.Path(), text+strings.Repeat("\n", size-len(text)))
		file := must(os.OpenFile(journal.Path(), os.O_RDWR|os.O_APPEND, 0))
		expect.ErrorIs(t, "reopening the journal", audit.ReplaceFileForTest(journal, file), nil)

		expect.ErrorIs(t, "Replay", n.Replay(func(r *audit.Replay) error { return errorOf(r.Append(s.dated(1), nil)) }), nil)
		expect.Equal(t, fmt.Sprint("the marks after ", size, " bytes"), strings.Count(readFile(journal.Path()), "recovering"), want)
	}
}

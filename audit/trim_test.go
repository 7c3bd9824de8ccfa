package audit_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
	"chancery/test/kit/tier"
)

// journalLines returns lines of 128 bytes for the entries from..to-1, which have four digits.
func journalLines(from, to int) string {
	var b strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&b, "%d %d %064x %050d -\n", i, i, 1, 0)
	}
	return b.String()
}

func TestJournalIsTrimmedOnceMostOf64KiBCanGo(t *testing.T) {
	for name, c := range map[string]struct {
		lines    int
		size     uint64
		archived int // lines
	}{
		"too short":      {511, 1400, 0},
		"half":           {512, 1256, 0},
		"more than half": {512, 1257, 257},
	} {
		journal := journalOf(t, journalLines(1000, 1000+c.lines))
		var archived string
		err := journal.Trim(c.size, func(piece []byte) error {
			archived += string(piece)
			return nil
		})

		expect.ErrorIs(t, name, err, nil)
		expect.Equal(t, name+": the archived lines", archived, journalLines(1000, 1000+c.archived))
	}
}

// expectTrimmed checks what the sweeper learns of a file that was trimmed.
func expectTrimmed(t *testing.T, journal *audit.Journal, path string) {
	t.Helper()

	isSettled := journal.Trims() > 0 && journal.Trims()%2 == 0
	expect.Equal(t, "whether the counter of trims is even", isSettled, true)
	expect.Equal(t, "whether the new file is known", os.SameFile(journal.Trimmed(path), must(os.Stat(path))), true)
}

func expectNoLeftover(t *testing.T, path string) {
	t.Helper()
	expect.Equal(t, "the temporary files", must(filepath.Glob(path+".*")), nil)
}

func TestTrimmingTheJournalReportsEachFault(t *testing.T) {
	tier.Long(t)
	text := journalLines(1000, 1512)
	path := writeFile(t, text)
	var journal *audit.Journal

	filefaults.EachFault(t, "Trim", func() error {
		restoreFile(path, text)
		journal = must(audit.OpenJournal(path))
		defer expectClosed(t, path)
		defer journal.Close()
		defer expectNoLeftover(t, path)

		return journal.Trim(1500, func([]byte) error { return nil })
	}, append(sparedFileCalls, "audit.OpenJournal", "expectNoLeftover", "expectClosed")...)

	mark := fmt.Sprintf("1500 archived %x - -\n", sha256.Sum256([]byte(journalLines(1000, 1500))))
	expect.Equal(t, "the journal", readFile(path), mark+journalLines(1500, 1512))
	expectTrimmed(t, journal, path)
}

func TestTrimmingKeepsLinesThatArriveMeanwhile(t *testing.T) {
	path := writeFile(t, journalLines(1000, 1512))

	filefaults.EachFault(t, "Trim", func() error {
		restoreFile(path, journalLines(1000, 1512))
		journal := must(audit.OpenJournal(path))
		defer journal.Close()

		return journal.Trim(1500, func([]byte) error { return journal.EndRecovery(1512, [32]byte{31: 7}) })
	}, append(sparedFileCalls, "audit.OpenJournal")...)

	expect.Contains(t, "the journal", readFile(path), journalLines(1500, 1512)+markLine(1512, "recovered"))
}

func TestTrimmingTheAnchorReportsEachFault(t *testing.T) {
	tier.Long(t)
	s := newMemoryStorage(1)
	notes := func(from, to int) (text string) {
		for size := from; size < to; size++ {
			text += fmt.Sprintf("%s\n%d\nroot\n\n— %01000d\n\n", s.origin(), size, 0)
		}
		return text
	}
	text := notes(1, 100)
	anchor := writeFile(t, text)
	journal := journalOf(t, "")
	c := audit.NewCheckpointer(s.openNode(t, audit.Options{Journal: journal}).Ledger, s, s.signer, anchor)

	var archived string
	filefaults.EachFault(t, "TrimAnchor", func() error {
		restoreFile(anchor, text)
		defer expectNoLeftover(t, anchor)

		return c.TrimAnchor(90, func(piece []byte) error {
			archived = string(piece)
			return nil
		})
	}, append(sparedFileCalls, "expectNoLeftover")...)

	expect.Equal(t, "the archived checkpoints", archived, notes(1, 90))
	expect.Equal(t, "the anchor", readFile(anchor), notes(90, 100))
	expectTrimmed(t, journal, anchor)
}

package journal_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/hsmstore/journal"
	"chancery/test/kit/expect"
)

// encodeJournal returns a journal with the records after its head.
func encodeJournal(records ...journal.Record) (text []byte) {
	var last journal.Record
	for i, r := range append([]journal.Record{journal.Head("serial")}, records...) {
		r.Seq = uint64(i)
		b := r.Encode(last.Chain)
		last = journal.Decode(b[:])
		text = append(text, b[:]...)
	}
	return text
}

func useOf(intent uint64, d journal.Details) []journal.Record {
	return append(d.Records(), journal.Record{Kind: journal.KindIntent, Number: intent})
}

func scan(t *testing.T, path string, after uint64) (uses []journal.Use, end uint64) {
	t.Helper()

	end, err := journal.Scan(path, after, journal.Visitor{Use: func(_ uint64, u journal.Use) { uses = append(uses, u) }})
	expect.ErrorIs(t, "Scan", err, nil)
	return uses, end
}

var details = journal.Details{
	Time: time.UnixMicro(2e15).UTC(), KeyName: "issuing", Kind: "certificate", Serial: "0a", Shard: 3, ByRoot: true,
	Names: []string{"CN=www", "dns:" + strings.Repeat("w", 300)}, Digests: []byte{1, 2}, Approval: []byte{3},
}

func TestScanContinuesBeforeAUseThatIsHalfWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "hsm-alpha.journal")
	whole := encodeJournal(append(useOf(7, details), useOf(8, details)...)...)

	expect.ErrorIs(t, "writing a part", os.WriteFile(path, whole[:len(whole)-2*journal.RecordSize+5], 0o600), nil)
	uses, end := scan(t, path, 0)
	expect.Equal(t, "the first use", uses, []journal.Use{{Details: details, Intent: 7, Count: 1}})

	expect.ErrorIs(t, "writing the rest", os.WriteFile(path, whole, 0o600), nil)
	uses, _ = scan(t, path, end)
	expect.Equal(t, "the second use", uses, []journal.Use{{Details: details, Intent: 8, Count: 1}})
	expect.ErrorIs(t, "Check", journal.Check(path), nil)
}

func TestScanReadsClosedParts(t *testing.T) {
	path := filepath.Join(t.TempDir(), "hsm-alpha.journal")
	first := append(useOf(1, details), useOf(2, details)...)
	continues := journal.Record{Kind: journal.KindContinues, Number: uint64(len(first))}
	expect.ErrorIs(t, "the part", os.WriteFile(journal.PartName(path, 0), encodeJournal(first...), 0o600), nil)
	second := append([]journal.Record{continues}, useOf(3, details)...)
	expect.ErrorIs(t, "the journal", os.WriteFile(path, encodeJournal(second...), 0o600), nil)

	uses, end := scan(t, path, uint64(len(first)/2))
	expect.Equal(t, "the uses", uses, []journal.Use{{Details: details, Intent: 2, Count: 1}, {Details: details, Intent: 3, Count: 1}})

	position, err := journal.Position(path)
	expect.ErrorIs(t, "Position", err, nil)
	expect.Equal(t, "the end", end, position)
}

func FuzzScan(f *testing.F) {
	f.Add(encodeJournal(useOf(1, details)...))
	path := filepath.Join(f.TempDir(), "hsm-alpha.journal")

	f.Fuzz(func(t *testing.T, text []byte) {
		expect.ErrorIs(t, "writing", os.WriteFile(path, text, 0o600), nil)
		uses, end := scan(t, path, 0)
		again, _ := scan(t, path, end)
		if len(uses) > len(text)/journal.RecordSize || len(again) > 0 {
			t.Errorf("a journal of %d bytes has %d uses, and %d more in a second scan", len(text), len(uses), len(again))
		}
	})
}

package journal_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"chancery/hsmstore/journal"
	"chancery/test/kit/expect"
)

// A journal is read after crashes and from other machines. What is accepted is an unbroken sequence.
func FuzzRead(f *testing.F) {
	head := journal.Head("5e71a1").Encode([32]byte{})
	first := journal.Record{Seq: 1}.Encode(journal.Decode(head[:]).Chain)
	f.Add(slices.Concat(head[:], first[:]))
	f.Add(slices.Concat(head[:], first[:50]))
	f.Add(slices.Concat(head[:], make([]byte, 2*journal.RecordSize)))

	path := filepath.Join(f.TempDir(), "hsm.journal")
	f.Fuzz(func(t *testing.T, content []byte) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}

		records, err := journal.Read(path)
		if err != nil {
			expect.ErrorIs(t, "Read", err, journal.ErrDamaged)
		}
		for i, r := range records {
			expect.Equal(t, "the number of a record", r.Seq, uint64(i+1))
		}
	})
}

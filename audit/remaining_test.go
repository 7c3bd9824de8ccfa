package audit_test

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/test/kit/expect"
)

// withTwoSegments returns a CA's ledger whose archive is lost.
func withTwoSegments(t *testing.T) *bench {
	b := newLedger(t)
	store := b.withArchive()
	newHouse(b)
	for range 2 {
		b.fill(150)
		b.archiveAll()
	}

	expect.Equal(t, "the number of stretches", b.rows("archive_stretch"), 2)
	must(0, os.RemoveAll(string(store.Folder)))
	b.restart()
	return b
}

func (b *bench) remainingRevocations() (n int, err error) {
	err = b.db.EachRemainingLeaf(b.Context(), b.ledger.Head(), 0, func(_ uint64, raw []byte, _ tlog.Hash) {
		if must(audit.DecodeLeaf(raw)).Op == audit.OpRevoke {
			n++
		}
	})
	return n, err
}

func TestArchivedEventsAreProvedWithoutTheArchive(t *testing.T) {
	t.Parallel()
	n, err := withTwoSegments(t).remainingRevocations()
	if err != nil || n == 0 {
		t.Errorf("EachRemainingLeaf finds %d revocations, %v; want those of the first stretch", n, err)
	}
}

func TestNoSegmentHidesItsEvents(t *testing.T) {
	onlySQLite(t)
	for name, statements := range map[string]func(*bench) string{
		"its summary keeps nothing": func(b *bench) string {
			r := must(b.db.History().SegmentAt(b.Context(), 0)).Record
			r.Summary.Kept = nil
			r.Summary.KeptHash = new(archive.KeptHasher).Sum()
			return fmt.Sprintf("UPDATE archive_stretch SET record = x'%x' WHERE begins = 0", must(json.Marshal(r)))
		},
		"the second sorts before the first entry": func(*bench) string {
			return `PRAGMA legacy_alter_table = ON; ALTER TABLE archive_stretch RENAME TO earlier;
				CREATE VIEW archive_stretch AS SELECT CAST('+' || begins AS TEXT) AS begins, ends, entry, record, cleared, place, until,
				revision, tag, key_tag FROM earlier WHERE begins > 0`
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := withTwoSegments(t)
			b.exec(statements(b))

			_, err := b.remainingRevocations()
			expect.Error(t, "EachRemainingLeaf", err, "does not record as archived")
		})
	}
}

package audit_test

import (
	"fmt"
	"testing"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/test/kit/expect"
)

// replaceEntry overwrites an entry with the one before it, which is well-formed.
func (b *bench) replaceEntry(index uint64) {
	b.exec(fmt.Sprintf(`DROP TRIGGER IF EXISTS ledger_leaf_keep_u;
		UPDATE ledger_leaf SET leaf = (SELECT leaf FROM ledger_leaf WHERE idx = %d) WHERE idx = %d`, index-1, index))
}

func TestLeafRefusesAChangedEntry(t *testing.T) {
	onlySQLite(t)
	b := newLedger(t)
	behind := must(audit.Open(t.Context(), b.db, audit.Options{Node: "other"}))
	b.fill(140)

	for _, c := range []struct {
		where  string
		ledger *audit.Ledger
		index  uint64
	}{
		{"beyond what the node knows", behind, 5},
		{"in a full tile", b.ledger, 100},
		{"at the edge", b.ledger, 270},
	} {
		must(c.ledger.Leaf(t.Context(), c.index))
		b.replaceEntry(c.index)
		_, err := c.ledger.Leaf(t.Context(), c.index)
		expect.ErrorIs(t, "a changed entry "+c.where, err, audit.ErrTampered)
	}

	b.exec("DROP TRIGGER ledger_tile_keep_d; DELETE FROM ledger_tile")
	_, err := b.ledger.Leaf(t.Context(), 50)
	expect.ErrorIs(t, "an entry without its tile", err, audit.ErrTampered)
}

func TestLeafProvesAKeptEntryWithoutTheArchive(t *testing.T) {
	onlySQLite(t)
	b := withOneSegment(t)
	b.db.SetArchive(archive.New(nil))
	b.exec("DROP TRIGGER ledger_tile_keep_d; DELETE FROM ledger_tile") // as when its block is full
	must(b.ledger.Leaf(t.Context(), 1))

	b.replaceEntry(1)
	_, err := b.ledger.Leaf(t.Context(), 1)
	expect.ErrorIs(t, "a changed entry", err, audit.ErrTampered)
	_, err = b.db.KeptHashes(t.Context(), 1)
	expect.ErrorIs(t, "the hashes of its stretch", err, audit.ErrTampered)
}

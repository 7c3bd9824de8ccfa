package audit_test

import (
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/logformat"
	"chancery/test/kit/expect"
)

func TestNextContinuesATreeUpToTheHead(t *testing.T) {
	b := newLedger(t)
	b.fill(150)
	head := b.ledger.Head()

	for _, from := range []uint64{0, 1, 255, 256, 299, head.Size} {
		tree := must(audit.TreeAt(t.Context(), b.db, head.Size, from))
		for tree.Size < head.Size {
			leaves, _, err := b.ledger.Next(t.Context(), tree, 100)
			expect.ErrorIs(t, "Next", err, nil)
			for _, leaf := range leaves {
				tree.Add(audit.LeafHash(leaf))
			}
		}
		expect.Equal(t, "the root", tree.Root(), head.Root())
	}
}

func TestNextTellsAnotherHistoryFromAChangedEntry(t *testing.T) {
	onlySQLite(t)
	b := newLedger(t)
	b.fill(150)
	head := b.ledger.Head()
	next := func(tree logformat.Tree) error {
		_, _, err := b.ledger.Next(t.Context(), tree, 100)
		return err
	}

	forked := must(audit.TreeAt(t.Context(), b.db, head.Size, 8))
	forked.Add(audit.LeafHash([]byte("another entry")))
	expect.ErrorIs(t, "a fork", next(forked), audit.ErrOtherHistory)

	longer := logformat.Tree(b.ledger.Head())
	longer.Range = append(longer.Range[:0:0], longer.Range...)
	longer.Add(audit.LeafHash([]byte("a lost entry")))
	expect.ErrorIs(t, "a longer tree", next(longer), audit.ErrOtherHistory)

	b.replaceEntry(20)
	expect.Error(t, "a changed entry", next(must(audit.TreeAt(t.Context(), b.db, head.Size, 8))), "in the table ledger_leaf was changed")
}

func TestNextNeedsNoDatabaseForNewEntries(t *testing.T) {
	onlySQLite(t)
	b := newLedger(t)
	ledger := must(audit.Open(t.Context(), b.db, audit.Options{Node: "other", KeepRecent: true}))
	before := logformat.Tree(ledger.Head())

	expect.ErrorIs(t, "appending", ledger.Replay(func(r *audit.Replay) error {
		entry := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpConfig, Ledger: ledger.ID(), Time: time.Now(), Closes: audit.NoIndex}
		_, err := r.Append(entry, nil)
		return err
	}), nil)
	b.replaceEntry(before.Size)

	leaves, _, err := ledger.Next(t.Context(), before, 100)
	expect.ErrorIs(t, "Next", err, nil)
	expect.Equal(t, "the new entries", len(leaves), 1)
}

func TestDecidedUpToCoversTheLastGrant(t *testing.T) {
	onlySQLite(t)
	ledger := must(audit.Open(t.Context(), newLedger(t).db, audit.Options{Node: "other", KeepRecent: true}))
	record := func(op audit.Op) uint64 {
		expect.ErrorIs(t, "appending", ledger.Replay(func(r *audit.Replay) error {
			_, err := r.Append(audit.Leaf{Kind: audit.KindEvent, Op: op, Ledger: ledger.ID(), Time: time.Now(), Closes: audit.NoIndex}, nil)
			return err
		}), nil)
		return ledger.Head().Size
	}

	record(audit.OpConfig)
	expect.Equal(t, "without a decision", ledger.DecidedUpTo(), 0)
	size := record(audit.OpGrant)
	record(audit.OpConfig)
	expect.Equal(t, "after a grant and another entry", ledger.DecidedUpTo(), size)
}

package audit_test

import (
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/logformat"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// A tree of more than 65,536 entries has a full tile on the second level.
func TestTallTreeReportsEachFault(t *testing.T) {
	const size = audit.TileWidth*audit.TileWidth + audit.TileWidth + 1
	s := newMemoryStorage(size)
	s.checkpoint = s.signed()
	n := s.openNode(t, audit.Options{})
	c := audit.NewCheckpointer(n.Ledger, s, s.signer, "")
	ctx := t.Context()

	sweep(t, "Leaf", func() error { return errorOf(n.Leaf(ctx, 300)) })
	sweep(t, "UnprovedLeaf", func() error { return errorOf(n.UnprovedLeaf(ctx, 300)) })
	sweep(t, "PublishedTile", func() error { return errorOf(c.PublishedTile(ctx, 1, 1, 1)) })
	sweep(t, "EachProvedLeaf", func() error {
		return audit.EachProvedLeaf(ctx, s, s.head, size-1, func(uint64, []byte, tlog.Hash) {})
	})

	s.fail("Tile", errStorage)
	expect.ErrorIs(t, "an entry that was proved before", errorOf(n.Leaf(ctx, 300)), nil)
	s.hooks.Delete("Tile")

	s.grow(size + 1)
	sweep(t, "Leaf of another node", func() error { return errorOf(n.Leaf(ctx, size)) })

	expect.Error(t, "a tile of the last level", errorOf(c.PublishedTile(ctx, 7, 0, 1)), "do not fill that tile")
	expect.Error(t, "a tile above it", errorOf(c.PublishedTile(ctx, 8, 0, 1)), "tiles have levels 0 to 7")

	s.tiles[[2]uint64{0, audit.TileWidth}] = []byte("short")
	expect.Error(t, "the root above a short tile", errorOf(audit.TileRoot(ctx, s, size, audit.TileWidth)), "tile has 5 bytes")
}

func TestNextProvesTheTreeThatItContinues(t *testing.T) {
	s := newMemoryStorage(audit.TileWidth + 9)
	n := s.openNode(t, audit.Options{})
	next := func(tree audit.Head) error {
		_, _, err := n.Next(t.Context(), logformat.Tree(tree), 2)
		return err
	}

	fork := s.fork(4).head
	expect.ErrorIs(t, "another tree", inject.EachFault(t, "Next", func() error { return next(fork) }), audit.ErrOtherHistory)

	s.tiles[[2]uint64{0, 0}][0] ^= 1
	expect.Error(t, "a changed tile", next(fork), "does not produce the root of head")

	s.fail("Leaves", errStorage)
	expect.ErrorIs(t, "the head, without a database", next(s.head), nil)
}

func TestSearchShowsUndecodableEntriesUpToItsLimit(t *testing.T) {
	leaves := inMemory{[]byte("a"), []byte("b"), []byte("c")}

	page := must(audit.Find(t.Context(), leaves, 3, 3, audit.Filter{Op: audit.OpCMS}, 2, time.Minute))

	expect.Equal(t, "the page", page, audit.FoundPage{
		Found:  []audit.Found{{Index: 2, Raw: []byte("c"), End: audit.NoIndex}, {Index: 1, Raw: []byte("b"), End: audit.NoIndex}},
		Next:   1,
		Looked: 2,
	})
}

func TestSearchOfEventsContinuesAfterAFullChunk(t *testing.T) {
	s := newMemoryStorage(600)

	page := must(audit.Find(t.Context(), inMemory(s.leaves), 600, 600, audit.Filter{Events: true}, 1000, time.Minute))

	expect.Equal(t, "the events", len(page.Found), 599)
}

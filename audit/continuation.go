package audit

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/mod/sumdb/tlog"
)

// ProveContinuation returns the root of the first old entries, and the consistency proof from there to the tree of the given size (RFC 6962
// §2.1.2). Every checkpoint needs such a proof, so the right edge of the tree comes from memory, and no tile is read twice. Only a proof
// from a size that is archived reads the archive.
func (l *Ledger) ProveContinuation(ctx context.Context, old, size uint64) (oldRoot tlog.Hash, proof tlog.TreeProof, err error) {
	l.mu.RLock()
	edge := l.edge
	l.mu.RUnlock()

	tiles := &tileCache{Reader: l.st, edge: edge, read: map[tilePlace][]byte{}}
	hashes := hashReader(ctx, tiles, edge.Size())
	if oldRoot, err = tlog.TreeHash(int64(old), hashes); err != nil {
		return oldRoot, nil, err
	}

	proof, err = tlog.ProveTree(int64(size), int64(old), hashes)
	return oldRoot, proof, err
}

// tileCache reads the tiles of one proof. Unlike the database, it also has the tiles that are not full.
type tileCache struct {
	Reader
	edge *Edge // committed; later edges only append to the arrays that they share with it
	read map[tilePlace][]byte
}

type tilePlace struct {
	level int
	n     uint64
}

// Tile implements [Reader].
func (c *tileCache) Tile(ctx context.Context, level int, n uint64) (data []byte, err error) {
	place := tilePlace{level, n}
	if data, known := c.read[place]; known {
		return data, nil
	}

	atEdge := level < len(c.edge.tiles) && n == (c.edge.Size()>>(8*level))/TileWidth
	if atEdge {
		data = flatten(c.edge.tiles[level])
	} else if data, err = c.Reader.Tile(ctx, level, n); err != nil {
		return nil, err
	}

	c.read[place] = data
	return data, nil
}

// RecoveryOf returns the newest recovery that may have abandoned a checkpoint of this size, with the root of the tree from which the audit
// log continued. The officers' signatures are verified. found is false if there is none.
func (l *Ledger) RecoveryOf(ctx context.Context, size uint64) (r Recovered, root tlog.Hash, found bool, err error) {
	places, err := l.st.Recoveries(ctx)
	if err != nil {
		return r, root, false, fmt.Errorf("reading recoveries: %w", err)
	}
	all, err := ReadRecovered(ctx, l.st, slices.Sorted(slices.Values(places)))
	if err != nil {
		return r, root, false, err
	}

	covering := slices.DeleteFunc(all, func(r Recovered) bool { return !GaveUp([]Recovered{r}, size) })
	if len(covering) == 0 {
		return r, root, false, nil
	}
	r = covering[len(covering)-1]

	head := l.Head()
	if _, err := l.verifiedRecoveries(ctx, head, []uint64{r.From}); err != nil {
		return r, root, false, err
	}

	root, err = RootAt(ctx, l.st, head.Size, r.From)
	return r, root, err == nil, err
}

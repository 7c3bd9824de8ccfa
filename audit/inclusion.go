package audit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"sync"

	"golang.org/x/mod/sumdb/tlog"
)

// Leaf reads one committed entry, and proves it with [Ledger.CheckIncluded].
func (l *Ledger) Leaf(ctx context.Context, index uint64) (Leaf, error) {
	stored, err := l.storedLeaf(ctx, index)
	if err != nil {
		return Leaf{}, err
	}
	if err := l.CheckIncluded(ctx, index, LeafHash(stored)); err != nil {
		return Leaf{}, err
	}
	return DecodeLeaf(stored)
}

// UnprovedLeaf saves the reads of the proof, so anybody who can write to the database may have chosen its result. It is for a caller
// that has an authentic row already, and that the entry can only make refuse.
func (l *Ledger) UnprovedLeaf(ctx context.Context, index uint64) (Leaf, error) {
	stored, err := l.storedLeaf(ctx, index)
	if err != nil {
		return Leaf{}, err
	}
	return DecodeLeaf(stored)
}

func (l *Ledger) storedLeaf(ctx context.Context, index uint64) (stored []byte, err error) {
	err = l.st.Leaves(ctx, index, index+1, func(_ uint64, leaf []byte) error {
		stored = leaf
		return nil
	})
	return stored, err
}

// CheckIncluded checks that the audit log has a leaf at an index. The storage authenticates only the head, so an entry that was read from
// it needs this before anything is decided by it. An entry that stays in the database is proved without the archive. The error wraps
// [ErrTampered], unless something cannot be read.
func (l *Ledger) CheckIncluded(ctx context.Context, index uint64, leaf tlog.Hash) error {
	want, err := l.leafHash(ctx, index)
	if err != nil {
		return err
	}
	if leaf != want {
		return notIncluded(index)
	}
	return nil
}

func notIncluded(index uint64) error {
	return fmt.Errorf("%w: entry %d of the table ledger_leaf is not the one that the head commits to", ErrTampered, index)
}

// leafHash returns the hash that the head commits to at an index.
func (l *Ledger) leafHash(ctx context.Context, index uint64) (tlog.Hash, error) {
	l.mu.RLock()
	edge := l.edge
	l.mu.RUnlock()

	if index >= edge.Size() {
		return hashBeyond(ctx, l.st, edge, index)
	}
	if index/TileWidth == edge.Size()/TileWidth {
		return edge.tiles[0][index%TileWidth], nil
	}
	if hash, known := l.proved.get(index); known {
		return hash, nil
	}

	// Damage to an archive segment may concern only other entries, so the tiles then decide.
	hashes, err := l.st.KeptHashes(ctx, index)
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrTampered) {
		hashes = map[uint64]tlog.Hash{}
		hashes[index], err = hashInTile(ctx, l.st, edge, 0, index)
	}
	if err != nil {
		return tlog.Hash{}, err
	}

	l.proved.add(hashes)
	return hashes[index], nil
}

// hashInTile returns a hash of a level of tiles. Each full tile is checked by the tile above it, up to a partial tile, which is in memory.
func hashInTile(ctx context.Context, r Reader, edge *Edge, level int, index uint64) (tlog.Hash, error) {
	n := index / TileWidth
	if n == (edge.Size()>>(8*level))/TileWidth {
		return edge.tiles[level][index%TileWidth], nil
	}

	want, err := hashInTile(ctx, r, edge, level+1, n)
	if err != nil {
		return tlog.Hash{}, err
	}
	data, err := r.Tile(ctx, level, n)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return tlog.Hash{}, fmt.Errorf("reading tile %d/%d: %w", level, n, err)
	}

	hashes := unflatten(data)
	if len(hashes) != TileWidth || rootOf(hashes) != want {
		return tlog.Hash{}, fmt.Errorf("%w: tile %d/%d of the table ledger_tile is missing or was changed", ErrTampered, level, n)
	}
	return hashes[index%TileWidth], nil
}

// hashBeyond returns the hash of an entry that the sequencer has yet to learn of, such as an entry that another node has just written.
func hashBeyond(ctx context.Context, r Reader, edge *Edge, index uint64) (hash tlog.Hash, err error) {
	head, err := r.Head(ctx)
	if err != nil {
		return tlog.Hash{}, fmt.Errorf("reading the head: %w", err)
	}
	if index >= head.Size {
		return tlog.Hash{}, notIncluded(index)
	}

	err = eachLeafAfter(ctx, r, edge.Head(), head, func(i uint64, _ []byte, leafHash tlog.Hash) {
		if i == index {
			hash = leafHash
		}
	})
	return hash, err
}

// Includes reports whether the tree of a head has a leaf at an index. It is for a caller without a [Ledger]. Damage to the hashes or
// entries that the proof needs gives false too.
func Includes(ctx context.Context, r Reader, head Head, index uint64, leaf tlog.Hash) (bool, error) {
	proof, err := Proof(ctx, r, index, head.Size)
	if errors.Is(err, ErrTampered) || errors.Is(err, ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("proving entry %d: %w", index, err)
	}
	return tlog.CheckRecord(proof, int64(head.Size), head.Root(), int64(index), leaf) == nil, nil
}

// LeafFunc gets one leaf with its index and its hash.
type LeafFunc func(index uint64, leaf []byte, hash tlog.Hash)

// EachProvedLeaf calls fn for every leaf from an index up to a head. The leaves belong to that head only if EachProvedLeaf returns nil.
func EachProvedLeaf(ctx context.Context, r Reader, head Head, from uint64, fn LeafFunc) error {
	// The hashes before the index need no proof of their own, because false ones cannot lead to the head either.
	before := Head{Size: from}
	for level := bits.Len64(from) - 1; level >= 0; level-- {
		subtrees := from >> level
		if subtrees%2 == 0 {
			continue
		}

		root, err := nodeHash(ctx, r, head.Size, level, subtrees-1)
		if err != nil {
			return fmt.Errorf("computing the tree of %d entries: %w", from, err)
		}
		before.Range = append(before.Range, root)
	}

	return eachLeafAfter(ctx, r, before, head, fn)
}

// eachLeafAfter calls fn for the leaves between two heads, and then checks that they lead from the first head to the second.
func eachLeafAfter(ctx context.Context, r Reader, before, head Head, fn LeafFunc) error {
	rng := slices.Clone(before.Range)
	err := r.Leaves(ctx, before.Size, head.Size, func(i uint64, leaf []byte) error {
		hash := LeafHash(leaf)
		fn(i, leaf, hash)
		rng = appendRange(rng, i, hash)
		return nil
	})
	if err != nil {
		return err
	}

	if !slices.Equal(rng, head.Range) {
		return fmt.Errorf("%w: the entries from %d on in the table ledger_leaf are not those that the head commits to",
			ErrTampered, before.Size)
	}
	return nil
}

// provedLeaves caches leaf hashes by index, because the same few entries are read again and again: the entries of keys, policies and
// grants.
type provedLeaves struct {
	mu     sync.Mutex
	hashes map[uint64]tlog.Hash
}

// maxProved is the size beyond which the cache is emptied: some megabytes.
const maxProved = 1 << 16

func (p *provedLeaves) get(index uint64) (hash tlog.Hash, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	hash, known = p.hashes[index]
	return hash, known
}

func (p *provedLeaves) add(hashes map[uint64]tlog.Hash) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.hashes == nil || len(p.hashes) > maxProved {
		p.hashes = map[uint64]tlog.Hash{}
	}
	maps.Copy(p.hashes, hashes)
}

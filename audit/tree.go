package audit

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/logformat"
)

// TileWidth is the number of hashes in a full tile (C2SP tlog-tiles, height 8).
const TileWidth = 256

// Edge is the right edge of the tree, which is all that appending needs in memory. It has the compact range, which gives the
// root, and for each level of tiles the hashes of the tile that is not yet full.
type Edge struct {
	n     uint64
	rng   []tlog.Hash   // compact range: one hash per set bit of n, largest first
	tiles [][]tlog.Hash // tiles[L]: hashes of level L not yet in a full tile

	added [][]byte // the entries since the edge was cloned; see [recentEntries]
}

// Size returns the number of leaves.
func (e *Edge) Size() uint64 { return e.n }

// Head returns the present state of the tree.
func (e *Edge) Head() Head { return Head{Size: e.n, Range: append([]tlog.Hash(nil), e.rng...)} }

// Equal reports whether the edge matches the head.
func (e *Edge) Equal(h Head) bool {
	if h.Size != e.n || len(h.Range) != len(e.rng) {
		return false
	}
	for i := range e.rng {
		if e.rng[i] != h.Range[i] {
			return false
		}
	}
	return true
}

// clone returns an edge to append to, so that e stays as it is if the transaction fails. The two share the arrays of their tiles,
// so only one clone of e may be in use at a time.
func (e *Edge) clone() *Edge {
	return &Edge{n: e.n, rng: slices.Clone(e.rng), tiles: slices.Clone(e.tiles)}
}

// Add appends a leaf hash and returns the tiles that it filled.
func (e *Edge) Add(h tlog.Hash) []Tile { return e.add(0, h) }

// AddTile is Add for all leaves of a full tile, given the hash over them. The size must be a multiple of [TileWidth].
func (e *Edge) AddTile(root tlog.Hash) []Tile { return e.add(1, root) }

// add appends a hash at a level of tiles: a leaf hash at level 0, or the root of a full tile at level 1.
func (e *Edge) add(level int, h tlog.Hash) []Tile {
	index := e.n >> (8 * level)
	e.rng = appendRange(e.rng, index, h)
	e.n += 1 << (8 * level)

	// The root of a tile that becomes full is carried to the next level, which may fill a tile there too.
	var full []Tile
	for ; ; level++ {
		for len(e.tiles) <= level {
			e.tiles = append(e.tiles, nil)
		}

		e.tiles[level] = append(e.tiles[level], h)
		if len(e.tiles[level]) < TileWidth {
			return full
		}

		index /= TileWidth
		full = append(full, Tile{Level: level, N: index, Data: flatten(e.tiles[level])})
		h = rootOf(e.tiles[level])
		e.tiles[level] = nil
	}
}

// Root returns the tree hash of RFC 6962 §2.1.
func (h Head) Root() tlog.Hash { return logformat.Tree(h).Root() }

// appendRange adds a leaf to the compact range of n leaves.
func appendRange(rng []tlog.Hash, n uint64, h tlog.Hash) []tlog.Hash {
	tree := logformat.Tree{Size: n, Range: rng}
	tree.Add(h)
	return tree.Range
}

// rootOf returns the root of the tree whose lowest level is hs.
func rootOf(hs []tlog.Hash) tlog.Hash {
	var rng []tlog.Hash
	for i, h := range hs {
		rng = appendRange(rng, uint64(i), h)
	}
	return Head{Size: uint64(len(hs)), Range: rng}.Root()
}

func flatten(hs []tlog.Hash) []byte {
	b := make([]byte, 0, len(hs)*tlog.HashSize)
	for _, h := range hs {
		b = append(b, h[:]...)
	}
	return b
}

// loadEdge rebuilds the edge of head from the stored tiles and leaves, and checks
// that they give the head's own root.
func loadEdge(ctx context.Context, r Reader, head Head) (*Edge, error) {
	if bits.OnesCount64(head.Size) != len(head.Range) {
		return nil, fmt.Errorf("%w: the head of size %d in the table ledger_head holds %d hashes", ErrTampered, head.Size, len(head.Range))
	}

	e := &Edge{n: head.Size, rng: append([]tlog.Hash(nil), head.Range...)}

	// Only full tiles are stored. The partial tile of each level is computed from the level below it, or from the leaves.
	for level, count := 0, head.Size; count > 0; level, count = level+1, count/TileWidth {
		from := count - count%TileWidth
		part := make([]tlog.Hash, 0, TileWidth)
		for i := from; i < count && level > 0; i++ {
			data, err := r.Tile(ctx, level-1, i)
			if err != nil {
				return nil, fmt.Errorf("%w: tile %d/%d in the table ledger_tile: %v", ErrTampered, level-1, i, err)
			}
			h, err := tileRoot(data)
			if err != nil {
				return nil, err
			}
			part = append(part, h)
		}

		if level == 0 {
			err := r.Leaves(ctx, from, count, func(_ uint64, leaf []byte) error {
				part = append(part, LeafHash(leaf))
				return nil
			})
			if err != nil {
				return nil, fmt.Errorf("reading the newest leaves: %w", err)
			}
		}

		e.tiles = append(e.tiles, part)
	}

	root, err := e.rootOfTiles()
	consistent := err == nil && root == head.Root()
	if !consistent {
		return nil, fmt.Errorf("%w: the tables ledger_tile and ledger_leaf do not produce the root of head %d", ErrTampered, head.Size)
	}

	return e, nil
}

// rootOfTiles computes the root from the partial tiles alone. Their compact ranges, from the highest level down, together form the compact
// range of the whole tree.
func (e *Edge) rootOfTiles() (tlog.Hash, error) {
	var rng []tlog.Hash
	for _, v := range slices.Backward(e.tiles) {
		var part []tlog.Hash
		for i, h := range v {
			part = appendRange(part, uint64(i), h)
		}
		rng = append(rng, part...)
	}
	return Head{Size: e.n, Range: rng}.Root(), nil
}

func tileRoot(data []byte) (tlog.Hash, error) {
	if len(data) != TileWidth*tlog.HashSize {
		return tlog.Hash{}, fmt.Errorf("%w: tile has %d bytes, must have %d", ErrTampered, len(data), TileWidth*tlog.HashSize)
	}
	return rootOf(unflatten(data)), nil
}

func unflatten(data []byte) []tlog.Hash {
	hs := make([]tlog.Hash, len(data)/tlog.HashSize)
	for i := range hs {
		copy(hs[i][:], data[i*tlog.HashSize:])
	}
	return hs
}

// hashReader lets package tlog read the nodes of a stored tree of the given size.
func hashReader(ctx context.Context, r Reader, size uint64) tlog.HashReaderFunc {
	return func(indexes []int64) ([]tlog.Hash, error) {
		out := make([]tlog.Hash, len(indexes))
		for i, ix := range indexes {
			level, n := tlog.SplitStoredHashIndex(ix)
			h, err := nodeHash(ctx, r, size, level, uint64(n))
			if err != nil {
				return nil, err
			}
			out[i] = h
		}
		return out, nil
	}
}

// RootAt returns the root over the first n entries of an audit log that has size entries.
func RootAt(ctx context.Context, r Reader, size, n uint64) (tlog.Hash, error) {
	return tlog.TreeHash(int64(n), hashReader(ctx, r, size))
}

// TileRoot returns the root of the n-th tile of level 0, in an audit log that has size entries. It takes the hash from the tile above if
// that is full, so it also works where the tiles of level 0 have moved to the archive.
func TileRoot(ctx context.Context, r Reader, size, n uint64) (tlog.Hash, error) {
	return nodeHash(ctx, r, size, 8, n)
}

// Root returns the hash over a full tile.
func (t Tile) Root() tlog.Hash { return rootOf(unflatten(t.Data)) }

// Continues reports whether a checkpoint is an earlier state of an audit log that has size entries. It does not verify the checkpoint's
// signatures.
func Continues(ctx context.Context, r Reader, size uint64, origin, signed string) (bool, error) {
	body, _, _ := strings.Cut(signed, "\n\n")
	c, err := ParseCheckpoint(body + "\n")
	if err != nil {
		return false, err
	}
	if c.Origin != origin || c.Size > size {
		return false, nil
	}
	if c.Size == 0 {
		return true, nil
	}

	root, err := tlog.TreeHash(int64(c.Size), hashReader(ctx, r, size))
	if err != nil {
		return false, fmt.Errorf("the tree of the first %d entries: %w", c.Size, err)
	}

	return root == c.Root, nil
}

// nodeHash returns the hash over the leaves n<<level … (n+1)<<level - 1.
func nodeHash(ctx context.Context, r Reader, size uint64, level int, n uint64) (tlog.Hash, error) {
	if (n+1)<<level > size {
		return tlog.Hash{}, fmt.Errorf("%w: node %d/%d is not in a tree of %d", ErrNotFound, level, n, size)
	}

	// A tile spans eight levels of the tree and stores only the lowest of them. The node is computed from a run of its hashes.
	tileLevel := level / 8
	inner := level % 8
	first := n << inner // first hash of tileLevel below the node
	count := uint64(1) << inner
	data, err := r.Tile(ctx, tileLevel, first/TileWidth)
	if err == nil {
		hs := unflatten(data)
		at := first % TileWidth
		if uint64(len(hs)) < at+count {
			return tlog.Hash{}, fmt.Errorf("%w: tile %d/%d in the table ledger_tile is truncated", ErrTampered, tileLevel, first/TileWidth)
		}
		return rootOf(hs[at : at+count]), nil
	}
	if !errors.Is(err, ErrNotFound) {
		return tlog.Hash{}, err
	}

	// A tile at the right edge is not full, and so not stored. Its hashes come from the leaves, or from the tiles below it.
	var part []tlog.Hash
	if tileLevel == 0 {
		err := r.Leaves(ctx, first, first+count, func(_ uint64, leaf []byte) error {
			part = append(part, LeafHash(leaf))
			return nil
		})
		if err != nil {
			return tlog.Hash{}, err
		}
	} else {
		for i := first; i < first+count; i++ {
			data, err := r.Tile(ctx, tileLevel-1, i)
			if err != nil {
				return tlog.Hash{}, err
			}
			h, err := tileRoot(data)
			if err != nil {
				return tlog.Hash{}, err
			}
			part = append(part, h)
		}
	}

	return rootOf(part), nil
}

// Proof returns the inclusion proof of the leaf at index in the tree of the given size (RFC 6962 §2.1.1).
func Proof(ctx context.Context, r Reader, index, size uint64) (tlog.RecordProof, error) {
	return tlog.ProveRecord(int64(size), int64(index), hashReader(ctx, r, size))
}

// TreeProof returns the consistency proof between the trees of the sizes old and size (RFC 6962 §2.1.2).
func TreeProof(ctx context.Context, r Reader, old, size uint64) (tlog.TreeProof, error) {
	return tlog.ProveTree(int64(size), int64(old), hashReader(ctx, r, size))
}

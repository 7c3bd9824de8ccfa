package audit

import (
	"context"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"
)

// CheckIncluded checks that the ledger has a leaf at an index. The storage authenticates only the head, so an entry that was read from
// it needs this before it can stand for the absence of another. The error wraps [ErrTampered], unless a tile cannot be read.
func (l *Ledger) CheckIncluded(ctx context.Context, index uint64, leaf tlog.Hash) error {
	l.mu.RLock()
	edge := l.edge
	l.mu.RUnlock()

	foreign := fmt.Errorf("%w: entry %d of the table ledger_leaf is not the one that the head commits to", ErrTampered, index)
	if index >= edge.Size() {
		return foreign
	}

	// Each full tile is checked by the one above it, up to a partial tile, which is in memory.
	hash := leaf
	level := 0
	for count := edge.Size(); index/TileWidth < count/TileWidth; count /= TileWidth {
		data, err := l.st.Tile(ctx, level, index/TileWidth)
		if err != nil {
			return fmt.Errorf("reading tile %d/%d: %w", level, index/TileWidth, err)
		}
		root, err := tileRoot(data)
		if err != nil {
			return err
		}
		if unflatten(data)[index%TileWidth] != hash {
			return foreign
		}

		hash = root
		index /= TileWidth
		level++
	}

	if edge.tiles[level][index%TileWidth] != hash {
		return foreign
	}
	return nil
}

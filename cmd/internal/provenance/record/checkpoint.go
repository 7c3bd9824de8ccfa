package record

import (
	"context"
	"errors"
	"fmt"

	"chancery/api/whyapi"
	"chancery/audit"
)

// OpenCheckpoint verifies the signature of a tree's checkpoint with the keys that its entries name. Without a checkpoint, the result
// has only the origin.
func OpenCheckpoint(ctx context.Context, tree whyapi.Tree) (audit.Checkpoint, error) {
	entries := excerpt{0: tree.Genesis}
	var indexes []uint64
	for _, e := range tree.KeyEntries {
		if e.Index > 0 {
			entries[e.Index] = e.Leaf
			indexes = append(indexes, e.Index)
		}
	}

	_, origin, keys, err := audit.CheckpointKeys(ctx, entries, indexes)
	if err != nil {
		return audit.Checkpoint{}, err
	}
	if tree.Checkpoint == "" {
		return audit.Checkpoint{Origin: origin}, nil
	}

	checkpoint, err := audit.OpenCheckpoint(tree.Checkpoint, origin, keys)
	if err != nil {
		return audit.Checkpoint{}, fmt.Errorf("%w: the newest checkpoint: %v", audit.ErrTampered, err)
	}
	return checkpoint, nil
}

// excerpt is an [audit.Reader] of a few entries, by their indexes.
type excerpt map[uint64][]byte

func (e excerpt) Leaves(_ context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	for index := from; index < to; index++ {
		if err := fn(index, e[index]); err != nil {
			return err
		}
	}
	return nil
}

func (excerpt) Head(context.Context) (audit.Head, error) { return audit.Head{}, errors.ErrUnsupported }

func (excerpt) Tile(context.Context, int, uint64) ([]byte, error) { return nil, audit.ErrNotFound }

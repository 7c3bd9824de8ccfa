package audit

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"
)

// TilePath returns the path of the n-th tile of a level, or of "entries", with width w (C2SP tlog-tiles).
func TilePath(level string, n, w uint64) string {
	name := fmt.Sprintf("%03d", n%1000)
	for n /= 1000; n > 0; n /= 1000 {
		name = fmt.Sprintf("x%03d/%s", n%1000, name)
	}
	if w < TileWidth {
		name += fmt.Sprintf(".p/%d", w)
	}
	return "tile/" + level + "/" + name
}

// PublishedTile returns the first w hashes of the n-th tile of a level (C2SP tlog-tiles); a full tile has 256. It serves only
// what the newest signed checkpoint covers, and anything else is ErrNotFound. A tile never changes.
func (c *Checkpointer) PublishedTile(ctx context.Context, level int, n, w uint64) ([]byte, error) {
	if level < 0 || level > 7 { // 2^63 leaves have eight levels of tiles
		return nil, fmt.Errorf("%w: tiles have levels 0 to 7", ErrNotFound)
	}
	if err := c.checkPublished(ctx, level, n, w); err != nil {
		return nil, err
	}

	st := c.ledger.st
	if w == TileWidth {
		return st.Tile(ctx, level, n)
	}

	// Partial tiles are not stored, so they are computed from the level below.
	var hs []tlog.Hash
	if level == 0 {
		err := st.Leaves(ctx, n*TileWidth, n*TileWidth+w, func(_ uint64, leaf []byte) error { hs = append(hs, LeafHash(leaf)); return nil })
		return flatten(hs), err
	}

	for i := range w {
		below, err := st.Tile(ctx, level-1, n*TileWidth+i)
		wrongLength := err == nil && len(below) != TileWidth*tlog.HashSize
		if wrongLength || errors.Is(err, ErrNotFound) {
			return nil, fmt.Errorf("%w: hash tile %d/%d is missing from the table ledger_tile", ErrTampered, level-1, n*TileWidth+i)
		}
		if err != nil {
			return nil, err
		}
		hs = append(hs, rootOf(unflatten(below)))
	}

	return flatten(hs), nil
}

// PublishedEntries returns a bundle of entries, each prefixed with its u16 length (C2SP tlog-tiles), under the rules of
// [Checkpointer.PublishedTile].
func (c *Checkpointer) PublishedEntries(ctx context.Context, n, w uint64) (out []byte, err error) {
	if err := c.checkPublished(ctx, 0, n, w); err != nil {
		return nil, err
	}
	err = c.ledger.st.Leaves(ctx, n*TileWidth, n*TileWidth+w, func(_ uint64, leaf []byte) error {
		out = append(binary.BigEndian.AppendUint16(out, uint16(len(leaf))), leaf...)
		return nil
	})
	return out, err
}

// checkPublished returns ErrNotFound unless the newest signed checkpoint covers the first w hashes of a tile.
func (c *Checkpointer) checkPublished(ctx context.Context, level int, n, w uint64) error {
	signed, err := c.Latest(ctx)
	if err != nil {
		return err
	}

	size, err := noteSize(signed)
	if err != nil {
		return err
	}

	// n comes from the client, so it is bounded before it is multiplied.
	have := size >> (8 * level)
	validWidth := w >= 1 && w <= TileWidth
	covered := n <= have/TileWidth && n*TileWidth+w <= have
	if !validWidth || !covered {
		return fmt.Errorf("%w: the newest checkpoint has %d entries, which do not fill that tile", ErrNotFound, size)
	}

	return nil
}

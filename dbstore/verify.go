package dbstore

import (
	"cmp"
	"context"
	"database/sql"

	"chancery/audit"
)

// StoredLeaves implements [integrity.LedgerReader].
func (s LedgerReader) StoredLeaves(ctx context.Context, from, to uint64, fn func(audit.StoredLeaf) error) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		var l audit.StoredLeaf
		var closes sql.NullInt64
		if err := r.Scan(&l.Index, &l.Kind, &closes, &l.Bytes); err != nil {
			return err
		}

		l.Closes = audit.NoIndex
		if closes.Valid {
			l.Closes = uint64(closes.Int64)
		}

		return fn(l)
	}, "SELECT idx, kind, closes, leaf FROM ledger_leaf WHERE idx >= ? AND idx < ? ORDER BY idx", int64(from), int64(to))
}

// OpenRows implements [integrity.LedgerReader].
func (s LedgerReader) OpenRows(ctx context.Context, fn func(uint64, string) error) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		var index int64
		var node string
		if err := r.Scan(&index, &node); err != nil {
			return err
		}
		return fn(uint64(index), node)
	}, "SELECT idx, node FROM ledger_open ORDER BY idx")
}

// Checkpoints implements [integrity.LedgerReader]. After an error for which [archive.IsLost] is true, fn has had all other checkpoints.
func (s LedgerReader) Checkpoints(ctx context.Context, fn func(size uint64, body, note string) error) error {
	archived, lost, err := s.db.Segments().EachCheckpoint(ctx, fn)
	if err != nil {
		return err
	}

	const query = "SELECT size, body, note FROM ledger_checkpoint WHERE size > ? OR size <= 0 ORDER BY size"
	return cmp.Or(s.eachCheckpoint(ctx, fn, query, int64(archived)), lost)
}

func (s LedgerReader) eachCheckpoint(ctx context.Context, fn func(size uint64, body, note string) error, query string, args ...any) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		var size int64
		var body, note string
		if err := r.Scan(&size, &body, &note); err != nil {
			return err
		}
		return fn(uint64(size), body, note)
	}, query, args...)
}

// CheckpointsBetween implements [integrity.RangeReader].
func (s LedgerReader) CheckpointsBetween(ctx context.Context, from, to uint64, fn func(size uint64, body, note string) error) error {
	return s.eachCheckpoint(ctx, fn, "SELECT size, body, note FROM ledger_checkpoint WHERE size >= ? AND size <= ? ORDER BY size",
		int64(from), int64(to))
}

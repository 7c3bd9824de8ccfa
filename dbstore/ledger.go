package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore/internal/manyrows"
)

// LedgerReader reads the audit log: its entries, tiles, checkpoints and openings, in the database and in the archive.
type LedgerReader struct{ db *DB }

// Ledger returns the reader of the audit log.
func (db *DB) Ledger() LedgerReader { return LedgerReader{db} }

var insertLeaf = manyrows.New("ledger_leaf",
	[]string{"idx", "kind", "closes", "leaf"}, []string{"BIGINT", "SMALLINT", "BIGINT", "BLOB"}, "")

// Append implements [audit.Tx].
func (t *Tx) Append(l audit.StoredLeaf) error {
	return t.WithShortcut(func() error { return t.insertLeaf(l) }, func() error { return t.deferLeaf(l) })
}

// deferLeaf leaves an entry to [Tx.store].
func (t *Tx) deferLeaf(l audit.StoredLeaf) error {
	switch {
	case l.Closes == audit.NoIndex:
	case t.pipelined():
		t.closed = append(t.closed, int64(l.Closes))
	default:
		if err := t.closeIntent(l.Closes); err != nil {
			return err
		}
	}

	t.leaves = append(t.leaves, l)
	return nil
}

func (t *Tx) closeIntent(index uint64) error {
	n, err := t.Exec("DELETE FROM ledger_open WHERE idx = ?", int64(index))
	if err != nil {
		return err
	}
	if n != 1 {
		return fmt.Errorf("closing intent %d: %w", index, audit.ErrIntentClosed)
	}
	return nil
}

func (t *Tx) insertLeaf(l audit.StoredLeaf) error {
	var closes any
	if l.Closes != audit.NoIndex {
		if err := t.closeIntent(l.Closes); err != nil {
			return err
		}
		closes = int64(l.Closes)
	}

	if err := t.pipeline.putInBulk(insertLeaf, int64(l.Index), int64(l.Kind), closes, l.Bytes); err != nil {
		if errors.Is(err, audit.ErrExists) {
			return fmt.Errorf("%w: leaf %d already exists in the table ledger_leaf", audit.ErrTampered, l.Index)
		}
		return err
	}

	if l.Kind == audit.KindIntent {
		_, err := t.Exec("INSERT INTO ledger_open (idx, node) VALUES (?, ?)", int64(l.Index), l.Node)
		return err
	}

	return nil
}

// PutTiles implements [audit.Tx].
func (t *Tx) PutTiles(tiles []audit.Tile) error {
	for _, x := range tiles {
		if err := t.Put("INSERT INTO ledger_tile (level, n, data) VALUES (?, ?, ?)", x.Level, int64(x.N), x.Data); err != nil {
			if errors.Is(err, audit.ErrExists) {
				return fmt.Errorf("%w: tile %d/%d already exists in the table ledger_tile", audit.ErrTampered, x.Level, x.N)
			}
			return err
		}
	}
	return nil
}

// Head implements [audit.Reader]. A node with the database secret checks the MAC, so it takes no entry from anybody without it.
func (s LedgerReader) Head(ctx context.Context) (audit.Head, error) {
	p := s.db.protector
	var known *sighting
	if p != nil && p.secret != nil {
		known = p.newest.Load()
	}

	row, err := s.db.headRow(ctx)
	if err != nil {
		return audit.Head{}, err
	}

	// A node that has learnt of an entry must never again read the rows from before it. Lost entries are for the audit log to report.
	if known != nil {
		if _, err := p.accept(row, known); err != nil && !errors.Is(err, audit.ErrLost) {
			return audit.Head{}, err
		}
	}
	return parseHead(row.Size, row.Nodes)
}

// Leaves implements [audit.Reader]. Where the database has a gap, it reads on in the archive.
func (s LedgerReader) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) (err error) {
	for from != to {
		if from, err = s.liveLeaves(ctx, from, to, fn); err != nil {
			return err
		}
		if from == to {
			break
		}
		if from, err = s.db.Segments().Leaves(ctx, from, to, fn); err != nil {
			return err
		}
	}

	return nil
}

// liveLeaves calls fn for the leaves from an index on, and returns the first that the database does not have, or to.
func (s LedgerReader) liveLeaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) (next uint64, err error) {
	if from > to {
		return 0, fmt.Errorf("%w: leaf %d is missing from the table ledger_leaf", audit.ErrTampered, from)
	}

	rows, err := s.db.Query(ctx, "SELECT idx, leaf FROM ledger_leaf WHERE idx >= ? AND idx < ? ORDER BY idx",
		int64(from), int64(to))
	if err != nil {
		return 0, MapError(err)
	}
	defer rows.Close()

	for next = from; rows.Next(); next++ {
		var idx int64
		var leaf sql.RawBytes
		if err := rows.Scan(&idx, &leaf); err != nil {
			return 0, MapError(err)
		}
		if uint64(idx) != next {
			break
		}
		if err := fn(next, append([]byte(nil), leaf...)); err != nil {
			return 0, err
		}
	}

	return next, MapError(rows.Err())
}

// Events implements [audit.FindStorage].
func (s LedgerReader) Events(ctx context.Context, below uint64, limit int) (out []audit.StoredLeaf, err error) {
	// 5: audit.KindEvent, written as in the index
	rows, err := s.db.Query(ctx, "SELECT idx, leaf FROM ledger_leaf WHERE kind = 5 AND idx < ? ORDER BY idx DESC LIMIT ?",
		int64(below), limit)
	if err != nil {
		return nil, MapError(err)
	}
	defer rows.Close()

	for rows.Next() {
		var idx int64
		l := audit.StoredLeaf{Kind: audit.KindEvent, Closes: audit.NoIndex}
		if err := rows.Scan(&idx, &l.Bytes); err != nil {
			return nil, MapError(err)
		}
		l.Index = uint64(idx)
		out = append(out, l)
	}

	return out, MapError(rows.Err())
}

// Tile implements [audit.Reader].
func (s LedgerReader) Tile(ctx context.Context, level int, n uint64) ([]byte, error) {
	var data []byte
	err := s.db.QueryRow(ctx, "SELECT data FROM ledger_tile WHERE level = ? AND n = ?", level, int64(n)).Scan(&data)
	if level == 0 && errors.Is(err, sql.ErrNoRows) {
		return s.db.Segments().Tile(ctx, n)
	}
	return data, MapError(err)
}

// KeptHashes implements [audit.Storage]. The archive segment's tag vouches for its summary, and the summary for the entries.
func (s LedgerReader) KeptHashes(ctx context.Context, index uint64) (map[uint64]tlog.Hash, error) {
	segment, err := s.db.Segments().SegmentAt(ctx, index)
	if err != nil {
		return nil, err
	}
	if !segment.Summary.Keeps(index) {
		return nil, audit.ErrNotFound
	}

	hashes := map[uint64]tlog.Hash{}
	err = s.eachKeptLeaf(ctx, segment, func(index uint64, _ []byte, hash tlog.Hash) { hashes[index] = hash })
	if err != nil {
		return nil, err
	}
	return hashes, nil
}

// eachKeptLeaf calls fn for the entries of an archive segment that stay in the database. They are whole and authentic only if it returns
// nil.
func (s LedgerReader) eachKeptLeaf(ctx context.Context, segment archive.Segment, fn audit.LeafFunc) error {
	var all archive.KeptHasher
	err := s.StoredLeaves(ctx, segment.From, segment.To, func(l audit.StoredLeaf) error {
		if segment.Summary.Keeps(l.Index) {
			all.Add(l.Index, l.Bytes)
			fn(l.Index, l.Bytes, audit.LeafHash(l.Bytes))
		}
		return nil
	})
	if err != nil {
		return err
	}

	if all.Sum() != segment.Summary.KeptHash {
		return fmt.Errorf("%w: of the archived %s, one that stays in the table ledger_leaf was changed", audit.ErrTampered, segment)
	}
	return nil
}

// openNodes returns the nodes that have open intents.
func (s LedgerReader) openNodes(ctx context.Context) (out []string, err error) {
	rows, err := s.db.Query(ctx, "SELECT DISTINCT node FROM ledger_open ORDER BY node")
	if err != nil {
		return nil, MapError(err)
	}
	defer rows.Close()

	for rows.Next() {
		var node string
		if err := rows.Scan(&node); err != nil {
			return nil, MapError(err)
		}
		out = append(out, node)
	}

	return out, MapError(rows.Err())
}

// OpenIntents implements [audit.Storage].
func (s LedgerReader) OpenIntents(ctx context.Context, node string) ([]audit.StoredLeaf, error) {
	rows, err := s.db.Query(ctx,
		"SELECT o.idx, l.leaf FROM ledger_open o JOIN ledger_leaf l ON l.idx = o.idx WHERE o.node = ? ORDER BY o.idx", node)
	if err != nil {
		return nil, MapError(err)
	}
	defer rows.Close()

	var out []audit.StoredLeaf
	for rows.Next() {
		l := audit.StoredLeaf{Kind: audit.KindIntent, Closes: audit.NoIndex, Node: node}
		if err := rows.Scan(&l.Index, &l.Bytes); err != nil {
			return nil, MapError(err)
		}
		out = append(out, l)
	}

	return out, MapError(rows.Err())
}

// PutCheckpoint implements [audit.CheckpointStorage].
func (s *Store) PutCheckpoint(ctx context.Context, size uint64, body, note string) error {
	err := s.Update(ctx, func(tx audit.Tx) error { return putCheckpoint(tx.(*Tx), size, body, note) })
	if !errors.Is(err, audit.ErrTogether) {
		return err
	}

	return s.Update(ctx, func(tx audit.Tx) error {
		tx.Apart()
		return putCheckpoint(tx.(*Tx), size, body, note)
	})
}

func putCheckpoint(t *Tx, size uint64, body, note string) error {
	var entries, needs int64
	checkHead := func() error {
		if !t.s.schema.knows(needs) {
			return newerSchema(needs)
		}
		if uint64(entries) < size { // a failover between two transactions: its checkpoint must not stay behind
			return fmt.Errorf("checkpoint: %w", audit.Lost(uint64(entries), size))
		}
		return nil
	}
	doubtfulHead := "SELECT size, needs FROM ledger_head WHERE id = 1 AND (size < ? OR needs NOT IN (" + t.s.schema.list() + "))"
	if err := t.Forbid([]any{&entries, &needs}, checkHead, doubtfulHead, int64(size)); err != nil {
		return err
	}

	const insert = "INSERT INTO ledger_checkpoint (size, body, note) VALUES (?, ?, '') ON CONFLICT (size) DO NOTHING"
	if err := t.Put(insert, int64(size), body); err != nil {
		return err
	}

	otherBody := fmt.Errorf("%w: checkpoint %d has a different body in the table ledger_checkpoint", audit.ErrTampered, size)
	if err := t.Require(otherBody, "SELECT 1 FROM ledger_checkpoint WHERE size = ? AND body = ?", int64(size), body); err != nil {
		return err
	}
	if note == "" {
		return nil
	}

	return t.Swap("UPDATE ledger_checkpoint SET note = ? WHERE size = ?", note, int64(size))
}

// LastCheckpoint implements [audit.CheckpointStorage].
func (s LedgerReader) LastCheckpoint(ctx context.Context) (string, error) {
	var note string
	err := s.db.QueryRow(ctx, "SELECT note FROM ledger_checkpoint WHERE note <> '' ORDER BY size DESC LIMIT 1").Scan(&note)
	return note, MapError(err)
}

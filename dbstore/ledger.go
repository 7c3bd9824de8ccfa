package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/mattn/go-sqlite3"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore/internal/manyrows"
	"chancery/dbstore/protection"
	"chancery/internal/redolog"
)

// LedgerReader reads the audit log: its entries, tiles, checkpoints and openings, in the database and in the archive.
type LedgerReader struct{ db *DB }

// Ledger returns the reader of the audit log.
func (db *DB) Ledger() LedgerReader { return LedgerReader{db} }

// Update implements [audit.Storage]. The transaction begins as a write transaction, so that the head read in it cannot change
// before it commits. Once begun it runs to completion regardless of ctx: a COMMIT or ROLLBACK that is abandoned would leave
// the one write connection inside the transaction.
func (s *Store) Update(ctx context.Context, fn func(audit.Tx) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", audit.ErrUnavailable, err)
	}
	if s.wal != nil && s.wal.failed != nil {
		return s.wal.failed
	}

	// What other nodes have changed is best loaded before they have to wait for this one. If that fails, it fails again below.
	if p := s.db.protector; p.working != nil && s.db.Postgres() {
		_ = p.catchUp(ctx, s.db, p.working)
	}

	idle := s.conn != nil
	t, err := s.beginTx(ctx)
	if err != nil && idle && s.conn == nil { // the connection broke while it was idle; the database may be back
		t, err = s.beginTx(ctx)
	}
	if err != nil {
		return err
	}

	err = fn(t)
	if err == nil { // what belongs to no entry
		err = t.store()
	}
	if err == nil {
		err = t.protected.finish()
	}
	if err == nil {
		err = t.writeRedo()
	}
	if err == nil {
		err = t.pipeline.flush()
	}
	if err != nil {
		err = errors.Join(err, t.rollback(), t.protected.rollback())
		if errors.Is(err, audit.ErrUnavailable) {
			s.dropConnection()
		}
		return err
	}

	_, err = t.Exec("COMMIT")
	unsettled := t.protected.settle(err)
	t.updateCaches()
	if unsettled != nil {
		return fmt.Errorf("%w: keeping the protected tables: %v", audit.ErrDisk, unsettled)
	}
	if err != nil {
		return t.commitFailed(err)
	}

	if s.wal != nil {
		s.wal.afterCommit()
	}
	return nil
}

// beginTx begins a write transaction, and connects first if there is no connection.
func (s *Store) beginTx(ctx context.Context) (*Tx, error) {
	if s.conn == nil {
		if err := s.connect(ctx); err != nil {
			return nil, unavailable(err)
		}
	}

	t := &Tx{ctx: context.WithoutCancel(ctx), s: s, deferred: deferred{fast: true}}
	t.pipeline.tx = t
	t.protected.tx = t

	if _, err := t.Exec(s.db.begin); err != nil {
		s.dropConnection()
		return nil, fmt.Errorf("%w: beginning: %v", audit.ErrUnavailable, err)
	}

	return t, nil
}

// dropConnection discards a connection that may be broken; the next Update makes a new connection.
func (s *Store) dropConnection() {
	if s.db.Postgres() {
		s.disconnect()
	}
}

// commitFailed reports what a failed COMMIT means, see [audit.Storage].
func (t *Tx) commitFailed(err error) error {
	var se sqlite3.Error
	var pe *pgconn.PgError
	is := audit.ErrUncertain
	switch {
	case errors.As(err, &se):
		is = commitErrorSQLite(se)
	case errors.As(err, &pe) && !connectionLost(err): // a terminated session reports this even if it has committed
		is = audit.ErrUnavailable // the server itself says that it was rolled back
	case t.Postgres():
		t.s.disconnect()
		t.s.reconnect()
		return fmt.Errorf("%w: COMMIT: %v", is, err)
	}

	return errors.Join(fmt.Errorf("%w: COMMIT: %v", is, err), t.rollback())
}

func (t *Tx) rollback() error {
	t.deferred = deferred{}
	t.pipeline = pipeline{tx: t}
	if _, err := t.Exec("ROLLBACK"); err != nil {
		if t.Postgres() {
			t.s.disconnect() // the end of its session rolls back the transaction
			return nil
		}

		// SQLite itself rolls back on some errors (full disk); there is then nothing left to undo.
		var one int
		if t.s.conn.QueryRowContext(t.ctx, "SELECT 1").Scan(&one) == nil {
			return nil
		}

		return fmt.Errorf("rolling back: %w", err)
	}

	return nil
}

// Item implements [audit.Tx].
func (t *Tx) Item(fn func() error) error {
	if t.fast {
		err := fn()
		if err != nil && !errors.Is(err, audit.ErrUnavailable) && !errors.Is(err, audit.ErrTampered) {
			err = fmt.Errorf("%w: %w", audit.ErrTogether, err)
		}
		return err
	}

	if _, err := t.Exec("SAVEPOINT item"); err != nil {
		return unavailable(err)
	}

	applied := len(t.applied)
	changes := len(t.protected.changes)
	state := t.protected.head.State
	recorded := len(t.redo.Calls)

	ferr := fn()
	if ferr != nil {
		t.protected.head.State = state
		t.applied = t.applied[:applied]
		t.redo.Calls = t.redo.Calls[:recorded]
		if err := t.protected.undoChanges(changes); err != nil {
			return unavailable(err)
		}
		if _, err := t.Exec("ROLLBACK TO item"); err != nil {
			return unavailable(err)
		}
	}

	if _, err := t.Exec("RELEASE item"); err != nil {
		return unavailable(err)
	}

	return ferr
}

func unavailable(err error) error { return fmt.Errorf("%w: %v", audit.ErrUnavailable, err) }

// Head implements [audit.Tx].
func (t *Tx) Head() (audit.Head, error) {
	known := t.s.db.protector.newest.Load()

	var row protection.Head
	var needs int64
	if err := t.Row([]any{&row.Size, &row.Nodes, &row.Protection, &needs}, t.s.db.head); err != nil {
		return audit.Head{}, unavailable(err)
	}
	if !t.s.schema.knows(needs) {
		return audit.Head{}, fmt.Errorf("%w: schema %d is from a newer version; run that one on this node too", audit.ErrSchema, needs)
	}

	if t.protected.began == nil {
		t.redo.Before = redolog.HeadOf(row.Nodes, row.Protection)
	}
	if err := t.protected.begin(row, known); err != nil {
		return audit.Head{}, err
	}
	return parseHead(row.Size, row.Nodes)
}

func parseHead(size int64, nodes []byte) (audit.Head, error) {
	if size < 0 || len(nodes)%tlog.HashSize != 0 {
		return audit.Head{}, fmt.Errorf("%w: the row of the table ledger_head is malformed", audit.ErrTampered)
	}
	h := audit.Head{Size: uint64(size)}
	for ; len(nodes) > 0; nodes = nodes[tlog.HashSize:] {
		h.Range = append(h.Range, tlog.Hash(nodes[:tlog.HashSize]))
	}
	return h, nil
}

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
		if _, err := t.Exec("INSERT INTO ledger_tile (level, n, data) VALUES (?, ?, ?)", x.Level, int64(x.N), x.Data); err != nil {
			if errors.Is(err, audit.ErrExists) {
				return fmt.Errorf("%w: tile %d/%d already exists in the table ledger_tile", audit.ErrTampered, x.Level, x.N)
			}
			return err
		}
	}
	return nil
}

// SetHead implements [audit.Tx].
func (t *Tx) SetHead(h audit.Head) error {
	if err := t.store(); err != nil {
		return err
	}

	nodes := make([]byte, 0, len(h.Range)*tlog.HashSize)
	for _, n := range h.Range {
		nodes = append(nodes, n[:]...)
	}

	t.protected.head.size = h.Size
	t.protected.nodes = nodes
	if err := t.protected.writeHead(); err != nil {
		return err
	}

	// Here the record shares a round trip with the head row.
	if err := t.writeRedo(); err != nil {
		return err
	}
	return t.pipeline.flush() // the journal is written next, and only for a batch that was stored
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
	return s.Update(ctx, func(atx audit.Tx) error {
		t := atx.(*Tx)
		var entries, needs int64
		if err := t.Row([]any{&entries, &needs}, "SELECT size, needs FROM ledger_head WHERE id = 1"); err != nil {
			return err
		}
		if !t.s.schema.knows(needs) {
			return fmt.Errorf("%w: schema %d is from a newer version; run that one on this node too", audit.ErrSchema, needs)
		}
		if uint64(entries) < size { // a failover between two transactions: its checkpoint must not stay behind
			return fmt.Errorf("checkpoint: %w", audit.Lost(uint64(entries), size))
		}

		if _, err := t.Exec("INSERT INTO ledger_checkpoint (size, body, note) VALUES (?, ?, '') ON CONFLICT (size) DO NOTHING",
			int64(size), body); err != nil {
			return err
		}

		var have string
		if err := t.Row([]any{&have}, "SELECT body FROM ledger_checkpoint WHERE size = ?", int64(size)); err != nil {
			return err
		}
		if have != body {
			return fmt.Errorf("%w: checkpoint %d has a different body in the table ledger_checkpoint", audit.ErrTampered, size)
		}
		if note == "" {
			return nil
		}

		return t.CAS("UPDATE ledger_checkpoint SET note = ? WHERE size = ?", note, int64(size))
	})
}

// LastCheckpoint implements [audit.CheckpointStorage].
func (s LedgerReader) LastCheckpoint(ctx context.Context) (string, error) {
	var note string
	err := s.db.QueryRow(ctx, "SELECT note FROM ledger_checkpoint WHERE note <> '' ORDER BY size DESC LIMIT 1").Scan(&note)
	return note, MapError(err)
}

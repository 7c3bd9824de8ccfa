package dbstore

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/dbstore/protection"
	"chancery/internal/redolog"
)

// Each transaction of the audit log locks the head row. On PostgreSQL there are two ways to do that:
//
//   - Optimistically. The node builds on the newest head row that it has seen. The transaction's first statement locks the row, and fails
//     if it has changed. So the whole transaction takes one round trip, and no lock is held while the node is waited for.
//   - By asking. One round trip locks the row, and brings what other nodes have written. A second round trip commits.
//
// A node asks if it knows that another node has written, and for a while after it was wrong. Two busy nodes would otherwise fail each other
// again and again, whereas the lock serves them in turn.

// contentionTime is how long a node asks for the head row after it has found that another node is busy too.
const contentionTime = time.Second

// mostPrefetched limits the entries, and the records of changes, that come with the lock.
const mostPrefetched = 2048

// prefetched is what other nodes have appended to a table, from a key on.
type prefetched struct {
	first uint64
	rows  [][]byte
}

// Optimistic implements [audit.Tx].
func (t *Tx) Optimistic(known audit.Head) {
	if t.Postgres() {
		t.assumed = &known
	}
}

// Head implements [audit.Tx].
func (t *Tx) Head() (audit.Head, error) {
	known := t.s.db.protector.newest.Load()

	row := known.row
	var needs int64
	if t.canAssume(known) {
		t.assumeHead(row)
	} else if err := t.askForHead(&row, &needs, known); err != nil {
		return audit.Head{}, audit.Unavailable(err)
	}
	if !t.s.schema.knows(needs) {
		return audit.Head{}, newerSchema(needs)
	}

	if t.protected.began == nil {
		t.redo.Before = redolog.HeadOf(row.Nodes, row.Protection)
	}
	if err := t.protected.begin(row, known); err != nil {
		return audit.Head{}, err
	}
	return parseHead(row.Size, row.Nodes)
}

func newerSchema(needs int64) error {
	return fmt.Errorf("%w: schema %d is from a newer version; run that one on this node too", audit.ErrSchema, needs)
}

// canAssume reports whether the caller and the working copy are both at the newest head row that this node has seen.
func (t *Tx) canAssume(known *sighting) bool {
	p := t.s.db.protector
	if t.assumed == nil || t.protected.began != nil || known.size == 0 {
		return false
	}

	doubtful := p.unsure.Load() || time.Now().Before(t.s.contendedUntil)
	sameTree := known.size == t.assumed.Size && bytes.Equal(known.row.Nodes, encodeNodes(*t.assumed))
	sameRows := !known.Protected() || p.working.at == known.Position
	return !doubtful && sameTree && sameRows
}

// assumeHead has the transaction fail with audit.ErrStale unless the head row is the given one, needs no newer version, and commits
// are still durable.
func (t *Tx) assumeHead(row protection.Head) {
	unchanged := `SELECT 1 FROM ledger_head WHERE id = 1 AND size = ? AND nodes = ? AND protection IS NOT DISTINCT FROM ?
		AND (needs = 0 OR needs = ANY(?)) AND ` + t.s.durable + " FOR UPDATE"

	read := func(results pgx.BatchResults) error {
		_, err := results.Exec()
		if !isFailedCondition(err) {
			return err
		}
		t.s.contendedUntil = time.Now().Add(contentionTime)
		return fmt.Errorf("%w: %w", audit.ErrStale, err)
	}

	args := []any{row.Size, row.Nodes, row.Protection, []int64(t.s.schema)}
	t.pipeline.queue(queuedStatement{form: findsRow, query: unchanged, args: args, read: read})
}

// askForHead locks the head row and reads it.
func (t *Tx) askForHead(row *protection.Head, needs *int64, known *sighting) error {
	const columns, from = "SELECT size, nodes, protection, needs", " FROM ledger_head WHERE id = 1"
	dest := []any{&row.Size, &row.Nodes, &row.Protection, needs}
	if !t.Postgres() {
		return t.Row(dest, columns+from)
	}

	var isDurable bool
	read := func(results pgx.BatchResults) error { return results.QueryRow().Scan(append(dest, &isDurable)...) }
	t.pipeline.queue(queuedStatement{form: asItIs, query: columns + ", " + t.s.durable + from + " FOR UPDATE", read: read})

	// Each statement has its own snapshot, so these see all that was committed before the lock was granted.
	if t.assumed != nil {
		t.prefetch(&t.newLeaves, "SELECT idx, leaf FROM ledger_leaf WHERE idx >= ? ORDER BY idx LIMIT ?", t.assumed.Size)
	}
	if t.assumed != nil && known.Protected() {
		next := t.s.db.protector.working.at.Next
		t.prefetch(&t.newRecords, "SELECT seq, data FROM protected_change WHERE seq >= ? ORDER BY seq LIMIT ?", next)
	}
	if err := t.pipeline.flush(); err != nil {
		return err
	}
	if !isDurable {
		if _, err := checkDurable(t.ctx, t.s.conn, t.s.without); err != nil {
			return err
		}
	}

	stillContended := time.Now().Before(t.s.contendedUntil) && len(t.newLeaves.rows) > 0
	if stillContended {
		t.s.contendedUntil = time.Now().Add(contentionTime)
	}
	return nil
}

// prefetch queues a query for keys and values, and keeps the values up to the first gap.
func (t *Tx) prefetch(into *prefetched, query string, first uint64) {
	*into = prefetched{first: first}
	read := func(results pgx.BatchResults) error {
		rows, _ := results.Query() // ForEachRow returns the error
		var key int64
		var value []byte
		_, err := pgx.ForEachRow(rows, []any{&key, &value}, func() error {
			if uint64(key) == first+uint64(len(into.rows)) {
				into.rows = append(into.rows, value)
			}
			return nil
		})
		return err
	}
	t.pipeline.queue(queuedStatement{form: asItIs, query: query, args: []any{int64(first), mostPrefetched}, read: read})
}

// orElse returns a reader that uses the rows if they cover its range.
func (p prefetched) orElse(stored readRange) readRange {
	return func(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
		covered := p.first <= from && from <= to && to <= p.first+uint64(len(p.rows))
		if !covered {
			return stored(ctx, from, to, fn)
		}

		for key := from; key < to; key++ {
			if err := fn(key, p.rows[key-p.first]); err != nil {
				return err
			}
		}
		return nil
	}
}

// Leaves implements [audit.Tx].
func (t *Tx) Leaves(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	return t.newLeaves.orElse(t.s.Leaves)(ctx, from, to, fn)
}

// SetHead implements [audit.Tx].
func (t *Tx) SetHead(h audit.Head) error {
	if err := t.store(); err != nil {
		return err
	}

	t.protected.head.size = h.Size
	t.protected.head.row.Size = int64(h.Size)
	t.protected.head.row.Nodes = encodeNodes(h)
	if err := t.protected.writeHead(); err != nil {
		return err
	}

	// Here the record shares a round trip with the head row.
	if err := t.writeRedo(); err != nil {
		return err
	}
	if t.assumed != nil {
		return nil
	}
	return t.pipeline.flush()
}

func encodeNodes(h audit.Head) []byte {
	nodes := make([]byte, 0, len(h.Range)*tlog.HashSize)
	for _, n := range h.Range {
		nodes = append(nodes, n[:]...)
	}
	return nodes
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

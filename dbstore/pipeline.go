package dbstore

import (
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"chancery/audit"
)

// The statements here decide nothing but whether their item fails. While the items of a batch are stored together on
// PostgreSQL, they are queued and sent in one round trip, before any other statement. Their failure then arrives late, as
// audit.ErrTogether, and the batch is repeated with each statement sent at once.

// pipelined reports whether statements are queued.
func (t *Tx) pipelined() bool { return t.fast && t.Postgres() }

func (t *Tx) queue(query string, args []any) *pgx.QueuedQuery {
	if t.waitsForBulk(query) {
		t.queueBulk()
	}

	AtStatement()
	return t.queued.Queue(t.s.db.rebind(query), args...)
}

// Put is [Tx.Exec] for a statement whose number of rows does not matter.
func (t *Tx) Put(query string, args ...any) error {
	if !t.inMemory(query) {
		return t.putStored(query, args...)
	}
	_, err := t.Exec(query, args...)
	return err
}

// putStored is [Tx.Put] on the database's own tables.
func (t *Tx) putStored(query string, args ...any) error {
	if t.pipelined() {
		t.queue(query, args)
		return nil
	}
	_, err := t.execStored(query, args...)
	return err
}

// Swap is [Tx.CAS] for a caller that fails when it fails.
func (t *Tx) Swap(query string, args ...any) error {
	if !t.pipelined() || t.inMemory(query) {
		return t.CAS(query, args...)
	}
	t.Expect(1, query, args...)
	return nil
}

// Expect queues a statement that must change that many rows. Only a writer of [WriteTogether] can be sure that there is a queue.
func (t *Tx) Expect(rows int, query string, args ...any) {
	t.queue(query, args).Exec(func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() != int64(rows) {
			return audit.ErrConflict
		}
		return nil
	})
}

// Require reads one row into dest, and fails if judge does. It sees the rows of bulk.go only in the tables that it names, and not what
// their triggers change.
func (t *Tx) Require(dest []any, judge func(found bool) error, query string, args ...any) error {
	verdict := func(err error) error {
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return err
		}
		return judge(err == nil)
	}

	if t.inMemory(query) {
		return verdict(t.Row(dest, query, args...))
	}

	if !t.pipelined() {
		// Any statement stores the rows that wait. They are set aside here, or a check before each of them would store them one by one.
		if !t.waitsForBulk(query) {
			waiting := t.takeBulk()
			defer func() { t.bulk = waiting }()
		}
		return verdict(t.Row(dest, query, args...))
	}

	t.queue(query, args).QueryRow(func(r pgx.Row) error { return verdict(MapError(r.Scan(dest...))) })
	return nil
}

// flush sends what is queued, and the rows that wait. After a failure it fails for the rest of the transaction. The cause is not wrapped:
// it belongs to an earlier statement, and the caller must not take it for the result of its own.
func (t *Tx) flush() error {
	if t.failed != nil {
		return t.failed
	}

	if t.Postgres() {
		t.failed = t.sendQueued()
	} else {
		t.failed = t.storeBulk()
	}

	if t.failed != nil && !errors.Is(t.failed, audit.ErrUnavailable) {
		t.failed = fmt.Errorf("%w: %v", audit.ErrTogether, t.failed)
	}
	return t.failed
}

func (t *Tx) sendQueued() error {
	t.queueBulk()
	if t.queued.Len() == 0 {
		return nil
	}

	batch := t.queued
	t.queued = pgx.Batch{}
	return MapError(t.s.conn.Raw(func(c any) error { return c.(*stdlib.Conn).Conn().SendBatch(t.ctx, &batch).Close() }))
}

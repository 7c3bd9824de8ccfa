package dbstore

import (
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"chancery/audit"
)

// pipeline holds the statements and rows of a transaction that have not been sent to the database yet.
type pipeline struct {
	tx     *Tx
	queued pgx.Batch
	failed error // of a queued statement
	bulk   []bulkRows
}

// The statements here decide nothing but whether their item fails. While the items of a batch are stored together on
// PostgreSQL, they are queued and sent in one round trip, before any other statement. Their failure then arrives late, as
// audit.ErrTogether, and the batch is repeated with each statement sent at once.

// pipelined reports whether statements are queued.
func (t *Tx) pipelined() bool { return t.fast && t.Postgres() && t.redo.mode != recordOnly }

func (pl *pipeline) queue(query string, args []any) *pgx.QueuedQuery {
	if pl.waitsForBulk(query) {
		pl.queueBulk()
	}

	AtStatement()
	return pl.queued.Queue(pl.tx.s.db.rebind(query), args...)
}

// Put is [Tx.Exec] for a statement whose number of rows does not matter.
func (t *Tx) Put(query string, args ...any) error {
	if !t.protected.inMemory(query) {
		return t.putStored(query, args...)
	}
	_, err := t.Exec(query, args...)
	return err
}

// putStored is [Tx.Put] on the database's own tables.
func (t *Tx) putStored(query string, args ...any) error {
	if t.pipelined() {
		t.record(query, args...)
		t.pipeline.queue(query, args)
		return nil
	}
	_, err := t.execStored(query, args...)
	return err
}

// Swap is [Tx.CAS] for a caller that fails when it fails.
func (t *Tx) Swap(query string, args ...any) error {
	if !t.pipelined() || t.protected.inMemory(query) {
		return t.CAS(query, args...)
	}
	t.record(query, args...)
	t.Expect(1, query, args...)
	return nil
}

// Expect queues a statement that must change that many rows. Only a writer of [WriteTogether] can be sure that there is a queue.
// The statement is not recorded in the redo log.
func (t *Tx) Expect(rows int, query string, args ...any) {
	t.pipeline.queue(query, args).Exec(func(tag pgconn.CommandTag) error {
		if tag.RowsAffected() != int64(rows) {
			return audit.ErrConflict
		}
		return nil
	})
}

// Require reads one row into dest, and fails if judge does. It sees the rows of bulk.go only in the tables that it names, and not what
// their triggers change.
func (t *Tx) Require(dest []any, evaluate func(found bool) error, query string, args ...any) error {
	verdict := func(err error) error {
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return err
		}
		return evaluate(err == nil)
	}

	if t.protected.inMemory(query) {
		return verdict(t.Row(dest, query, args...))
	}

	if !t.pipelined() {
		// Any statement stores the rows that wait. They are set aside here, or a check before each of them would store them one by one.
		if !t.pipeline.waitsForBulk(query) {
			waiting := t.pipeline.takeBulk()
			defer func() { t.pipeline.bulk = waiting }()
		}
		return verdict(t.Row(dest, query, args...))
	}

	t.pipeline.queue(query, args).QueryRow(func(r pgx.Row) error { return verdict(MapError(r.Scan(dest...))) })
	return nil
}

// flush sends what is queued, and the rows that wait. After a failure it fails for the rest of the transaction. The cause is not wrapped:
// it belongs to an earlier statement, and the caller must not take it for the result of its own.
func (pl *pipeline) flush() error {
	if pl.failed != nil {
		return pl.failed
	}

	if pl.tx.Postgres() {
		pl.failed = pl.sendQueued()
	} else {
		pl.failed = pl.storeBulk()
	}

	if pl.failed != nil && !errors.Is(pl.failed, audit.ErrUnavailable) {
		pl.failed = fmt.Errorf("%w: %v", audit.ErrTogether, pl.failed)
	}
	return pl.failed
}

func (pl *pipeline) sendQueued() error {
	pl.queueBulk()
	if pl.queued.Len() == 0 {
		return nil
	}

	batch := pl.queued
	pl.queued = pgx.Batch{}
	return MapError(pl.tx.s.conn.Raw(func(c any) error { return c.(*stdlib.Conn).Conn().SendBatch(pl.tx.ctx, &batch).Close() }))
}

package dbstore

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"chancery/audit"
)

// The statements here decide nothing but whether their item fails. While the items of a batch are stored together on PostgreSQL, they are
// queued, and sent in one round trip with the next statement whose result is needed, or with the commit. Nobody reads a result before that
// commit, so PostgreSQL itself checks their conditions, and raises an error. The failure arrives late, as audit.ErrTogether, and the
// caller repeats the work with each statement sent at once.

// pipeline holds the statements and rows of a transaction that have not been sent to the database yet.
type pipeline struct {
	tx     *Tx
	queued []queuedStatement
	bulk   []bulkRows

	begun  bool  // BEGIN was sent
	failed error // of a queued statement
}

// queuedStatement is a statement for PostgreSQL.
type queuedStatement struct {
	form  statementForm
	query string
	args  []any
	read  func(pgx.BatchResults) error // nil: the result does not matter
}

// statementForm is a format for fmt that makes a statement from a query. A condition that does not hold casts a text to a number, which is
// the only way for plain SQL to raise an error. PostgreSQL's log shows that text.
type statementForm string

const (
	failure = "'a condition did not hold, and Chancery will retry'"

	asItIs      statementForm = "%s"
	findsRow    statementForm = "SELECT CAST(CASE WHEN EXISTS (%s) THEN '0' ELSE " + failure + " END AS int)"
	findsNoRow  statementForm = "SELECT CAST(CASE WHEN EXISTS (%s) THEN " + failure + " ELSE '0' END AS int)"
	changesRows statementForm = "WITH changed AS (%s RETURNING 1) " +
		"SELECT CAST(CASE WHEN count(*) = ? THEN '0' ELSE " + failure + " END AS int) FROM changed"
)

// pipelined reports whether statements are queued.
func (t *Tx) pipelined() bool { return t.fast && t.Postgres() && t.redo.mode != recordOnly }

func (pl *pipeline) queue(statement queuedStatement) {
	if pl.waitsForBulk(statement.query) {
		pl.queueBulk()
	}
	pl.queued = append(pl.queued, statement)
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
		t.pipeline.queue(queuedStatement{form: asItIs, query: query, args: args})
		return nil
	}
	_, err := t.execStored(query, args...)
	return err
}

// Swap is [Tx.CAS] for a caller that fails when it fails. The statement must not have a RETURNING clause.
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
	t.pipeline.queue(queuedStatement{form: changesRows, query: query, args: append(slices.Clip(args), int64(rows))})
}

// Require returns missing unless a query of the form SELECT 1 finds a row. It sees the rows of bulk.go only in the tables that it names,
// and not what their triggers change.
func (t *Tx) Require(missing error, query string, args ...any) error {
	if t.pipelined() && !t.protected.inMemory(query) {
		t.pipeline.queue(queuedStatement{form: findsRow, query: query, args: args})
		return nil
	}

	err := t.check([]any{new(int)}, query, args)
	if errors.Is(err, audit.ErrNotFound) {
		return missing
	}
	return err
}

// Forbid is the opposite of [Tx.Require]. If the query finds a row, it reads the row into dest, and returns the result of refusal.
func (t *Tx) Forbid(dest []any, refusal func() error, query string, args ...any) error {
	if t.pipelined() && !t.protected.inMemory(query) {
		t.pipeline.queue(queuedStatement{form: findsNoRow, query: query, args: args})
		return nil
	}

	err := t.check(dest, query, args)
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return refusal()
}

// check is [Tx.Row] for a condition. Any statement stores the rows that wait. They are set aside here, or a check before each of them would
// store them one by one.
func (t *Tx) check(dest []any, query string, args []any) error {
	if !t.protected.inMemory(query) && !t.pipeline.waitsForBulk(query) {
		waiting := t.pipeline.takeBulk()
		defer func() { t.pipeline.bulk = waiting }()
	}
	return t.Row(dest, query, args...)
}

// flush sends what is queued, and the rows that wait. After a failure it fails for the rest of the transaction.
func (pl *pipeline) flush() error {
	if pl.failed != nil {
		return pl.failed
	}
	if !pl.tx.Postgres() {
		return pl.fail(pl.storeBulk())
	}

	if !pl.begun {
		pl.begun = true
		pl.queued = slices.Insert(pl.queued, 0, queuedStatement{form: asItIs, query: "BEGIN"})
	}

	batch, err := pl.takeBatch()
	if err == nil {
		err = pl.send(batch)
	}
	return pl.fail(MapError(err))
}

// commit sends what is queued to PostgreSQL, and commits, in one round trip. If the outcome is unknown, the error wraps
// audit.ErrUncertain.
//
// Without BEGIN, the statements of a round trip are a transaction by themselves, which an error rolls back at once (PostgreSQL,
// "Frontend/Backend Protocol", §Pipelining).
func (pl *pipeline) commit() error {
	if pl.failed != nil {
		return pl.failed
	}
	if pl.begun {
		pl.queueBulk()
		pl.queue(queuedStatement{form: asItIs, query: "COMMIT"})
	}

	batch, err := pl.takeBatch()
	if err != nil {
		return pl.fail(err)
	}

	err = pl.send(batch)
	if err != nil && mayHaveCommitted(err) {
		return fmt.Errorf("%w: COMMIT: %v", audit.ErrUncertain, err)
	}
	return pl.fail(MapError(err))
}

// mayHaveCommitted reports whether an error leaves the outcome of a commit open. A session that is terminated reports that even if it has
// committed.
func mayHaveCommitted(err error) bool {
	_, fromServer := errors.AsType[*pgconn.PgError](err)
	refused := fromServer && !connectionLost(err)
	unsent := errors.As(err, new(pgx.ErrPreprocessingBatch))
	return !refused && !unsent
}

// fail remembers a failure. The cause is not wrapped: it belongs to an earlier statement, and the caller must not take it for the result of
// its own.
func (pl *pipeline) fail(err error) error {
	switch {
	case err == nil, errors.Is(err, audit.ErrUnavailable):
		pl.failed = err
	case errors.Is(err, audit.ErrStale):
		pl.failed = audit.ErrStale
	default:
		pl.failed = fmt.Errorf("%w: %v", audit.ErrTogether, err)
	}
	return pl.failed
}

// takeBatch empties the queue.
func (pl *pipeline) takeBatch() (*pgx.Batch, error) {
	pl.queueBulk()
	queued := pl.queued
	pl.queued = nil

	batch := &pgx.Batch{}
	for _, statement := range queued {
		prepared, err := pl.tx.prepare(statement.form, statement.query)
		if err != nil {
			return nil, err
		}

		AtStatement()
		batch.Queue(prepared.text, statement.args...).Fn = statement.read
	}
	return batch, nil
}

func (pl *pipeline) send(batch *pgx.Batch) error {
	if batch.Len() == 0 {
		return nil
	}
	return pl.tx.s.sendBatch(pl.tx.ctx, batch)
}

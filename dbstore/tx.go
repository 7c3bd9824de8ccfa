package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"chancery/audit"
)

// Tx is one write transaction on the writing connection. The audit log uses it as an [audit.Tx], and the writers of the stores run their
// statements on it. Errors are translated by [MapError].
//
// A statement whose first table is protected runs on this node's own copy, and can name only protected tables. Any other statement
// sees what the database has, so its conditions prove nothing.
type Tx struct {
	ctx context.Context
	s   *Store
	deferred
	pipeline  pipeline
	protected protectedTx
	redo      redoTx

	assumed    *audit.Head // see [Tx.Optimistic]; nil without it
	newLeaves  prefetched
	newRecords prefetched // of the table protected_change

	// What the caches must learn of after COMMIT.
	applied     []audit.RowChange
	afterCommit []func()
}

// Postgres is [DB.Postgres].
func (t *Tx) Postgres() bool { return t.s.db.Postgres() }

// HasTextIndex is [DB.HasTextIndex].
func (t *Tx) HasTextIndex() bool { return t.s.db.HasTextIndex() }

// stmt sends what is queued, and returns the next statement.
func (t *Tx) stmt(query string) (*sql.Stmt, error) {
	if err := t.pipeline.flush(); err != nil {
		return nil, err
	}

	AtStatement()
	prepared, err := t.prepare(asItIs, query)
	return prepared.Stmt, err
}

// statementKey identifies a [preparedStatement].
type statementKey struct {
	form  statementForm
	query string
}

type preparedStatement struct {
	*sql.Stmt
	text string // as the driver knows it
}

// prepare prepares a statement once for the lifetime of the writing connection. pgx would forget the statements that it prepares by
// itself whenever a batch fails.
func (t *Tx) prepare(form statementForm, query string) (preparedStatement, error) {
	key := statementKey{form, query}
	if prepared, ok := t.s.stmts[key]; ok {
		return prepared, nil
	}

	text := t.s.db.rebind(fmt.Sprintf(string(form), query))
	st, err := t.s.conn.PrepareContext(t.ctx, text)
	if err != nil {
		return preparedStatement{}, fmt.Errorf("preparing %q: %w", query, t.mapStored(err))
	}

	t.s.stmts[key] = preparedStatement{st, text}
	return t.s.stmts[key], nil
}

// Exec runs a statement and returns the number of rows that it changed. A row that already exists is audit.ErrExists.
func (t *Tx) Exec(query string, args ...any) (int64, error) {
	if !t.protected.inMemory(query) {
		return t.execStored(query, args...)
	}

	before := len(t.protected.changes)
	err := t.protected.runInMemory(query, func(working *follower) error { return working.Exec(hideValues(query), args...) })
	return int64(len(t.protected.changes) - before), err
}

// execStored is [Tx.Exec] on the database's own tables.
func (t *Tx) execStored(query string, args ...any) (int64, error) {
	if t.redo.mode == recordOnly {
		t.record(query, args...)
		return 1, nil
	}

	changed, err := t.run(query, args...)
	if err == nil {
		t.record(query, args...)
	}
	return changed, err
}

// run is [Tx.execStored] for a statement that the redo log has already, or does not need.
func (t *Tx) run(query string, args ...any) (int64, error) {
	st, err := t.stmt(query)
	if err != nil {
		return 0, err
	}
	res, err := st.ExecContext(t.ctx, args...)
	if err != nil {
		return 0, t.mapStored(err)
	}
	return res.RowsAffected()
}

// mapStored is [MapError] for a statement on the database's own tables. It adds audit.ErrFromDatabase where that applies.
func (t *Tx) mapStored(err error) error {
	mapped := MapError(err)
	isResult := mapped == nil || errors.Is(mapped, audit.ErrNotFound)
	if isResult || t.RowKey() == nil {
		return mapped
	}
	return fromDatabase{mapped}
}

// fromDatabase wraps audit.ErrFromDatabase, and leaves the text of an error as it is.
type fromDatabase struct{ error }

func (e fromDatabase) Unwrap() []error { return []error{e.error, audit.ErrFromDatabase} }

// Row runs a query for one row; no row is audit.ErrNotFound.
func (t *Tx) Row(dest []any, query string, args ...any) error {
	if t.protected.inMemory(query) {
		return t.protected.runInMemory(query, func(working *follower) error { return working.db.One(t.ctx, dest, query, args...) })
	}

	st, err := t.stmt(query)
	if err != nil {
		return err
	}
	if err := st.QueryRowContext(t.ctx, args...).Scan(dest...); err != nil {
		return t.mapStored(err)
	}

	t.record(query, args...) // it may be a write with RETURNING
	return nil
}

// Each calls fn for every row of a query; fn scans it, and must run no statement.
func (t *Tx) Each(fn func(*sql.Rows) error, query string, args ...any) error {
	if t.protected.inMemory(query) {
		return t.protected.runInMemory(query, func(working *follower) error { return working.db.Each(t.ctx, fn, query, args...) })
	}
	return t.eachStored(t.ctx, fn, query, args...)
}

// eachStored is [Tx.Each] on the database's own tables.
func (t *Tx) eachStored(ctx context.Context, fn func(*sql.Rows) error, query string, args ...any) error {
	st, err := t.stmt(query)
	if err != nil {
		return err
	}
	rows, err := st.QueryContext(ctx, args...)
	if err != nil {
		return t.mapStored(err)
	}
	return forRows(rows, fn)
}

// CAS runs a compare-and-swap: a statement that must change exactly one row. Otherwise it returns audit.ErrConflict.
func (t *Tx) CAS(query string, args ...any) error {
	n, err := t.Exec(query, args...)
	if err == nil && n != 1 {
		err = audit.ErrConflict
	}
	return err
}

package dbstore

import (
	"context"
	"database/sql"
	"fmt"

	"chancery/audit"
)

// tx is one write transaction on the writing connection.
type tx struct {
	ctx context.Context
	s   *Store
	deferred
	changes
}

// stmt prepares a statement once for the life of the writing connection.
func (t *tx) stmt(query string) (*sql.Stmt, error) {
	if err := t.flush(); err != nil {
		return nil, err
	}
	if st, ok := t.s.stmts[query]; ok {
		return st, nil
	}
	st, err := t.s.conn.PrepareContext(t.ctx, t.s.rebind(query))
	if err != nil {
		return nil, fmt.Errorf("preparing %q: %w", query, mapError(err))
	}
	t.s.stmts[query] = st
	return st, nil
}

// exec runs a statement and returns the number of rows that it changed. A row that already exists is audit.ErrExists.
func (t *tx) exec(query string, args ...any) (int64, error) {
	st, err := t.stmt(query)
	if err != nil {
		return 0, err
	}
	res, err := st.ExecContext(t.ctx, args...)
	if err != nil {
		return 0, mapError(err)
	}
	return res.RowsAffected()
}

// row runs a query for one row; no row is audit.ErrNotFound.
func (t *tx) row(dest []any, query string, args ...any) error {
	st, err := t.stmt(query)
	if err != nil {
		return err
	}
	return mapError(st.QueryRowContext(t.ctx, args...).Scan(dest...))
}

// cas runs an update that must change exactly one row.
func (t *tx) cas(query string, args ...any) error {
	n, err := t.exec(query, args...)
	if err == nil && n != 1 {
		err = audit.ErrConflict
	}
	return err
}

// Writers store the projections of one group of tables within a transaction.
type (
	caWriter    struct{ tx *tx }
	acmeWriter  struct{ tx *tx }
	adminWriter struct{ tx *tx }
	keyWriter   struct{ tx *tx }
)

func (t *tx) ca() *caWriter       { return &caWriter{t} }
func (t *tx) acme() *acmeWriter   { return &acmeWriter{t} }
func (t *tx) admin() *adminWriter { return &adminWriter{t} }
func (t *tx) keys() *keyWriter    { return &keyWriter{t} }

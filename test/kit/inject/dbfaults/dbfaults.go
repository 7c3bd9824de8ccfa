// Package dbfaults makes each statement and each row that dbstore reads a point of package inject, on SQLite, on PostgreSQL and in the
// protected tables in memory. A failing statement does not reach the database.
package dbfaults

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"

	"chancery/dbstore"
	"chancery/test/kit/inject"
)

// Enable affects the connections that are opened afterwards.
func Enable() {
	dbstore.WrapConnectionsForTest(func(c driver.Conn) driver.Conn { return conn{c.(driverConn)} })
}

// driverConn is what both drivers implement.
type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.Pinger
}

type conn struct{ driverConn }

func (c conn) Unwrap() driver.Conn { return c.driverConn }

func (c conn) CheckNamedValue(value *driver.NamedValue) error {
	if checker, ok := c.driverConn.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(value)
	}
	return driver.ErrSkip
}

func (c conn) ResetSession(ctx context.Context) error {
	if resetter, ok := c.driverConn.(driver.SessionResetter); ok {
		return resetter.ResetSession(ctx)
	}
	return nil
}

func (c conn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	if err := inject.Point("BEGIN"); err != nil {
		return nil, err
	}
	return c.driverConn.BeginTx(ctx, options)
}

func (c conn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	if err := statementPoint("preparing", query); err != nil {
		return nil, err
	}

	prepared, err := c.driverConn.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	return stmt{prepared.(driverStmt), query}, nil
}

func (c conn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if err := statementPoint("running", query); err != nil {
		return nil, err
	}
	return c.driverConn.ExecContext(ctx, query, args)
}

func (c conn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if err := statementPoint("running", query); err != nil {
		return nil, err
	}
	return wrapRows(c.driverConn.QueryContext(ctx, query, args))
}

// statementPoint spares the statements that end a transaction. If the database never saw them, the transaction would stay open, which
// no real failure leaves it.
func statementPoint(step, query string) error {
	if strings.HasPrefix(query, "COMMIT") || strings.HasPrefix(query, "ROLLBACK") {
		return nil
	}
	return inject.Point(step + " a statement")
}

type driverStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

type stmt struct {
	driverStmt
	query string
}

func (s stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	if err := statementPoint("running", s.query); err != nil {
		return nil, err
	}
	return s.driverStmt.ExecContext(ctx, args)
}

func (s stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	if err := statementPoint("running", s.query); err != nil {
		return nil, err
	}
	return wrapRows(s.driverStmt.QueryContext(ctx, args))
}

type driverRows = driver.RowsColumnTypeDatabaseTypeName

// rows implements [driver.RowsColumnScanner], so that Scan can fail whatever its destinations are.
type rows struct {
	driverRows
	current []driver.Value
}

func wrapRows(found driver.Rows, err error) (driver.Rows, error) {
	if err != nil {
		return nil, err
	}
	return rows{found.(driverRows), make([]driver.Value, len(found.Columns()))}, nil
}

func (r rows) NextRow() error {
	if err := inject.Point("fetching a row"); err != nil {
		return err
	}
	return r.Next(r.current)
}

func (r rows) ScanColumn(ctx driver.ScanContext, index int, dest any) error {
	if index == 0 {
		if err := inject.Point("scanning a row"); err != nil {
			return err
		}
	}
	return sql.ConvertAssign(ctx, dest, r.current[index])
}

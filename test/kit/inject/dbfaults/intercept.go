package dbfaults

import (
	"context"
	"database/sql/driver"
	"strings"
	"sync/atomic"
	"testing"

	"chancery/dbstore"
)

// Interceptor changes chosen statements on their way to the database. It is for a failure with a particular cause, and for the statements
// that [Enable] spares. It sees a prepared statement only when it is prepared, and does not see PostgreSQL's pipelines.
type Interceptor struct {
	change atomic.Pointer[func(query string) (string, error)]
}

// Intercept affects the connections that are opened until the test ends, so the test must not be parallel.
func Intercept(t testing.TB) *Interceptor {
	i := &Interceptor{}
	dbstore.WrapConnectionsForTest(func(c driver.Conn) driver.Conn { return intercepted{conn{c.(driverConn)}, i} })
	t.Cleanup(Enable)
	return i
}

// Replace passes each statement that begins with a prefix to a function, which returns another statement or an error. It ends any earlier
// replacement.
func (i *Interceptor) Replace(prefix string, with func(query string) (string, error)) {
	i.change.Store(new(func(query string) (string, error) {
		if strings.HasPrefix(query, prefix) {
			return with(query)
		}
		return query, nil
	}))
}

// Refuse is [Interceptor.Replace] for statements that fail.
func (i *Interceptor) Refuse(prefix string, cause error) {
	i.Replace(prefix, func(string) (string, error) { return "", cause })
}

// Stop lets all statements pass again.
func (i *Interceptor) Stop() { i.change.Store(nil) }

func (i *Interceptor) pass(query string) (string, error) {
	if change := i.change.Load(); change != nil {
		return (*change)(query)
	}
	return query, nil
}

type intercepted struct {
	conn
	interceptor *Interceptor
}

func (c intercepted) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	query, err := c.interceptor.pass(query)
	if err != nil {
		return nil, err
	}
	return c.conn.PrepareContext(ctx, query)
}

func (c intercepted) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	query, err := c.interceptor.pass(query)
	if err != nil {
		return nil, err
	}
	return c.conn.ExecContext(ctx, query, args)
}

func (c intercepted) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	query, err := c.interceptor.pass(query)
	if err != nil {
		return nil, err
	}
	return c.conn.QueryContext(ctx, query, args)
}

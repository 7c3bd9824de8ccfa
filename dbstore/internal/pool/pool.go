// Package pool opens the pools of database connections. All connections are made here, so that tests can make any statement fail.
package pool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync/atomic"

	"github.com/mattn/go-sqlite3"
)

// Open returns a pool, which connects when it is first used.
func Open(c driver.Connector) *sql.DB { return sql.OpenDB(connector{c}) }

// SQLite returns a pool for a data source name of go-sqlite3. Each connection begins with the statements of setup.
func SQLite(dsn string, setup ...string) *sql.DB {
	begin := func(conn *sqlite3.SQLiteConn) error {
		for _, statement := range setup {
			if _, err := conn.Exec(statement, nil); err != nil {
				return err
			}
		}
		return nil
	}
	return Open(sqliteConnector{dsn, &sqlite3.SQLiteDriver{ConnectHook: begin}})
}

// Raw is [sql.Conn.Raw] for a driver whose connections have the type C.
func Raw[C driver.Conn](conn *sql.Conn, fn func(C) error) error {
	return conn.Raw(func(raw any) error {
		if wrapper, ok := raw.(interface{ Unwrap() driver.Conn }); ok {
			raw = wrapper.Unwrap()
		}
		return fn(raw.(C))
	})
}

// wrap is nil outside tests.
var wrap atomic.Pointer[func(driver.Conn) driver.Conn]

type connector struct{ driver.Connector }

func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}

	if wrap := wrap.Load(); wrap != nil {
		return (*wrap)(conn), nil
	}
	return conn, nil
}

type sqliteConnector struct {
	dsn    string
	driver *sqlite3.SQLiteDriver
}

func (c sqliteConnector) Connect(context.Context) (driver.Conn, error) { return c.driver.Open(c.dsn) }
func (c sqliteConnector) Driver() driver.Driver                        { return c.driver }

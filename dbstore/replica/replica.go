// Package replica keeps some tables in an SQLite database in this process's memory, where nobody else can change them. The stores run their
// ordinary SQL on it. It reports which rows a statement has changed, and repeats such changes: row-based replication.
package replica

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/mattn/go-sqlite3"

	"chancery/dbstore/internal/pool"
)

// Replica is one copy of the tables of a schema. It is not safe for concurrent use.
type Replica struct {
	schema Schema
	pool   *sql.DB
	conn   *sql.Conn // the data lasts as long as this connection

	capturing bool
	captured  []Change
}

// New returns a replica with empty tables.
func New(schema Schema) (*Replica, error) { return open(schema, (*Replica).createTables) }

func open(schema Schema, fill func(*Replica) error) (*Replica, error) {
	db := pool.SQLite(":memory:?_mutex=no&_stmt_cache_size=256")
	conn, err := db.Conn(context.Background())
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	r := &Replica{schema: schema, pool: db, conn: conn}
	if err := r.Exec("PRAGMA temp_store = MEMORY"); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	if err := fill(r); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func (r *Replica) createTables() error {
	var statements []string
	for _, l := range r.schema {
		statements = append(statements, l.create...)
	}
	return r.execAll(statements)
}

// WorkingCopy returns a replica with the same rows, in which [Replica.Capture] works. Copying pages is much faster than inserting rows.
func (r *Replica) WorkingCopy() (*Replica, error) {
	return open(r.schema, func(working *Replica) error {
		err := pool.Raw(working.conn, func(to *sqlite3.SQLiteConn) error {
			return pool.Raw(r.conn, func(from *sqlite3.SQLiteConn) error { return copyPages(to, from) })
		})
		if err != nil {
			return err
		}
		return working.createTriggers()
	})
}

// copyPages copies a database in one step (sqlite.org/backup.html).
func copyPages(to, from *sqlite3.SQLiteConn) error {
	backup, err := to.Backup("main", from, "main")
	if err != nil {
		return err
	}

	done, err := backup.Step(-1)
	if err == nil && !done {
		err = errors.New("the replica is locked")
	}
	return errors.Join(err, backup.Finish())
}

func (r *Replica) createTriggers() error {
	err := pool.Raw(r.conn, func(conn *sqlite3.SQLiteConn) error {
		isCapturing := func() bool { return r.capturing }
		return errors.Join(conn.RegisterFunc("capturing", isCapturing, false), conn.RegisterFunc("capture", r.capture, false))
	})
	if err != nil {
		return err
	}

	var statements []string
	for _, l := range r.schema {
		const trigger = "CREATE TRIGGER %[1]s_%[2]s AFTER %[2]s ON %[1]s WHEN capturing() " +
			"BEGIN SELECT capture('%[1]s', '%[2]s', %[3]s); END"
		before := joinEach(l.Columns, `OLD."%s"`, ", ")
		after := joinEach(l.Columns, `NEW."%s"`, ", ")
		statements = append(statements,
			fmt.Sprintf(trigger, l.Name, "INSERT", after),
			fmt.Sprintf(trigger, l.Name, "UPDATE", before+", "+after),
			fmt.Sprintf(trigger, l.Name, "DELETE", before))
	}
	return r.execAll(statements)
}

func (r *Replica) execAll(statements []string) error {
	for _, statement := range statements {
		if err := r.Exec(statement); err != nil {
			return err
		}
	}
	return nil
}

// capture is called by the triggers, with the old values of a row and then the new values. A function of SQL must return something.
func (r *Replica) capture(table, operation string, values ...any) bool {
	for i, value := range values {
		if b, isBytes := value.([]byte); isBytes && b == nil { // how the driver passes NULL to a function
			values[i] = nil
		}
	}

	c := Change{Table: r.schema.Named(table)}
	width := len(c.Table.Columns)
	if operation != "INSERT" {
		c.Old = values[:width]
	}
	if operation != "DELETE" {
		c.New = values[len(values)-width:]
	}
	c.Table.normalize(c.Old)
	c.Table.normalize(c.New)

	r.captured = append(r.captured, c)
	return true
}

// Capture returns the changes that the one statement of run has made in a [Replica.WorkingCopy]. After an error there are none, as SQLite
// undoes the statement.
func (r *Replica) Capture(run func() error) ([]Change, error) {
	r.captured = nil
	r.capturing = true
	defer func() { r.capturing = false }()

	if err := run(); err != nil {
		return nil, err
	}
	return r.captured, nil
}

// Apply repeats a change.
func (r *Replica) Apply(c Change) error { return c.Run(r.Exec) }

// Clear deletes all rows.
func (r *Replica) Clear() error {
	for _, l := range r.schema {
		if err := r.Exec("DELETE FROM " + l.Name); err != nil {
			return err
		}
	}
	return nil
}

// Atomically runs fn in a transaction.
func (r *Replica) Atomically(fn func() error) error {
	if err := r.Exec("BEGIN"); err != nil {
		return err
	}
	if err := fn(); err != nil {
		return errors.Join(err, r.Exec("ROLLBACK"))
	}
	return r.Exec("COMMIT")
}

// Exec runs a statement.
func (r *Replica) Exec(statement string, args ...any) error {
	_, err := r.ExecContext(context.Background(), statement, args...)
	return err
}

// The methods below implement a pool of connections. They ignore the context: nothing here waits, and an interruption could cost the
// connection, and so the data.

// ExecContext is [sql.Conn.ExecContext].
func (r *Replica) ExecContext(_ context.Context, statement string, args ...any) (sql.Result, error) {
	return r.conn.ExecContext(context.Background(), statement, args...)
}

// QueryContext is [sql.Conn.QueryContext].
func (r *Replica) QueryContext(_ context.Context, query string, args ...any) (*sql.Rows, error) {
	return r.conn.QueryContext(context.Background(), query, args...)
}

// QueryRowContext is [sql.Conn.QueryRowContext].
func (r *Replica) QueryRowContext(_ context.Context, query string, args ...any) *sql.Row {
	return r.conn.QueryRowContext(context.Background(), query, args...)
}

// PrepareContext is [sql.Conn.PrepareContext].
func (r *Replica) PrepareContext(_ context.Context, query string) (*sql.Stmt, error) {
	return r.conn.PrepareContext(context.Background(), query)
}

// Close frees the memory.
func (r *Replica) Close() error { return errors.Join(r.conn.Close(), r.pool.Close()) }

// Package rawdb reads and writes the tables of a test's database as its administrator could, past all triggers and checks. It takes the
// schema from the database's catalog, so it needs no change for a new table.
package rawdb

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver pgx
	_ "github.com/mattn/go-sqlite3"    // the driver sqlite3
)

// Tx is a transaction, beside which nobody else writes. Any error fails the test.
type Tx struct {
	t        testing.TB
	tx       *sql.Tx
	postgres bool
}

// Row has the values of a table's columns.
type Row []any

// Table is a copy of a table.
type Table struct {
	Name    string
	Columns []*sql.ColumnType
	Rows    []Row
}

// Dump is a copy of all tables, by name.
type Dump map[string]Table

func (x *Tx) check(what string, err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatalf("%s: %v", what, err)
	}
}

func transact(t testing.TB, database string, fn func(*Tx)) {
	t.Helper()
	file, isSQLite := strings.CutPrefix(database, "sqlite:")
	x := &Tx{t: t, postgres: !isSQLite}
	driver := "pgx"
	if isSQLite {
		driver = "sqlite3"
		database = file + "?_busy_timeout=300000&_txlock=immediate&_ignore_check_constraints=1"
	}

	db, err := sql.Open(driver, database)
	x.check("opening the database", err)
	defer db.Close()

	x.tx, err = db.BeginTx(context.Background(), nil)
	x.check("beginning", err)
	defer func() { _ = x.tx.Rollback() }()

	// Every transaction of a server that writes begins with one of these tables.
	if x.postgres {
		x.Exec("LOCK TABLE ledger_head, ledger_checkpoint IN EXCLUSIVE MODE")
	}
	fn(x)
	x.check("committing", x.tx.Commit())
}

// Read copies all tables. database is the value of the setting of that name.
func Read(t testing.TB, database string) Dump {
	t.Helper()
	dump := Dump{}
	transact(t, database, func(x *Tx) {
		names := "SELECT name FROM sqlite_master WHERE type = 'table' AND rootpage > 0" // a virtual table keeps its rows in real ones
		if x.postgres {
			names = "SELECT tablename::text FROM pg_tables WHERE schemaname = current_schema()"
		}
		for _, name := range x.texts(names) {
			dump[name] = x.Table(name)
		}
	})
	return dump
}

// Write runs fn with the triggers off. PostgreSQL loses its checks and foreign keys for good, so the first call needs a stopped server.
func Write(t testing.TB, database string, fn func(*Tx)) {
	t.Helper()
	transact(t, database, func(x *Tx) {
		before := "SELECT 'DROP TRIGGER ' || name FROM sqlite_master WHERE type = 'trigger'"
		after := "SELECT sql FROM sqlite_master WHERE type = 'trigger'"
		if x.postgres {
			const triggers = "SELECT 'ALTER TABLE ' || tgrelid::regclass || ' %s TRIGGER USER' FROM pg_trigger WHERE NOT tgisinternal"
			before = fmt.Sprintf(triggers, "DISABLE") + `
				UNION SELECT 'ALTER TABLE ' || conrelid::regclass || ' DROP CONSTRAINT ' || conname
				FROM pg_constraint WHERE contype IN ('c', 'f') AND connamespace = current_schema()::regnamespace`
			after = fmt.Sprintf(triggers, "ENABLE")
		}

		restore := strings.Join(x.texts(after), ";")
		x.Exec(strings.Join(x.texts(before), ";"))

		// The owner has given up these rights, and a server refuses to start with them.
		if x.postgres {
			x.Exec("GRANT UPDATE, DELETE ON ledger_leaf, ledger_tile TO CURRENT_USER")
			restore += "; REVOKE UPDATE, DELETE ON ledger_leaf, ledger_tile FROM CURRENT_USER"
		}

		fn(x)
		x.Exec(restore)
	})
}

// Exec returns how many rows a statement has changed. Its parameters are $1, $2 and so on, in this order.
func (x *Tx) Exec(statement string, args ...any) int64 {
	x.t.Helper()
	result, err := x.tx.ExecContext(context.Background(), statement, args...)
	x.check(statement, err)
	changed, err := result.RowsAffected()
	x.check(statement, err)
	return changed
}

func (x *Tx) query(query string) (result Table) {
	rows, err := x.tx.QueryContext(context.Background(), query)
	x.check(query, err)
	defer rows.Close()

	result.Columns, err = rows.ColumnTypes()
	x.check(query, err)
	for rows.Next() {
		row := make(Row, len(result.Columns))
		into := make([]any, len(row))
		for i := range row {
			into[i] = &row[i]
		}
		x.check(query, rows.Scan(into...))
		result.Rows = append(result.Rows, row)
	}
	x.check(query, rows.Err())
	return result
}

func (x *Tx) texts(query string) (texts []string) {
	for _, row := range x.query(query).Rows {
		texts = append(texts, fmt.Sprint(row[0]))
	}
	return texts
}

// Table copies a table, in the order of its first column.
func (x *Tx) Table(name string) Table {
	table := x.query("SELECT * FROM " + name + " ORDER BY 1")
	table.Name = name
	return table
}

// Insert adds a row, and reports whether the unique indexes have allowed that.
func (x *Tx) Insert(into Table, row Row) bool {
	var places []string
	for i := range row {
		places = append(places, fmt.Sprint("$", i+1))
	}
	return x.Exec("INSERT INTO "+into.Name+" VALUES ("+strings.Join(places, ", ")+") ON CONFLICT DO NOTHING", row...) > 0
}

// Delete removes a row, which must be there.
func (x *Tx) Delete(from Table, row Row) {
	var conditions []string
	var values []any
	for i, column := range from.Columns {
		if column.DatabaseTypeName() == "TIMESTAMP" { // SQLite's driver would spell it differently
			continue
		}
		values = append(values, row[i])
		conditions = append(conditions, fmt.Sprintf("%q IS NOT DISTINCT FROM $%d", column.Name(), len(values)))
	}

	if x.Exec("DELETE FROM "+from.Name+" WHERE "+strings.Join(conditions, " AND "), values...) == 0 {
		x.t.Fatalf("the table %s has no row %v", from.Name, row)
	}
}

// PutBack makes a table equal to its copy, and reports whether they differed.
func (x *Tx) PutBack(old Table) bool {
	now := x.Table(old.Name)
	added := now.Without(old)
	for _, row := range added {
		x.Delete(now, row)
	}

	removed := old.Without(now)
	for _, row := range removed {
		x.Insert(now, row)
	}
	return len(added)+len(removed) > 0
}

// Without returns the rows that another copy lacks.
func (tb Table) Without(other Table) []Row {
	known := map[string]bool{}
	for _, row := range other.Rows {
		known[fmt.Sprintf("%x", row)] = true
	}
	return slices.DeleteFunc(slices.Clone(tb.Rows), func(row Row) bool { return known[fmt.Sprintf("%x", row)] })
}

// Index returns the place of a column, or -1.
func (tb Table) Index(column string) int {
	return slices.IndexFunc(tb.Columns, func(c *sql.ColumnType) bool { return c.Name() == column })
}

// Altered returns a row with other values in the columns from..to-1. These are never NULL.
func (tb Table) Altered(row Row, from, to int) Row {
	row = slices.Clone(row)
	for i := from; i < to; i++ {
		row[i] = otherValue(tb.Columns[i].DatabaseTypeName(), row[i])
	}
	return row
}

func otherValue(kind string, value any) any {
	number, _ := value.(int64)
	text, _ := value.(string)
	data, _ := value.([]byte)

	switch strings.ToUpper(kind) {
	case "SMALLINT", "INT2":
		return number + 1
	case "INTEGER", "BIGINT", "INT4", "INT8":
		return number + 100_000 // beyond the indexes that a test's ledger reaches
	case "TEXT", "":
		return text + "x"
	case "BLOB", "BYTEA":
		if len(data) == 0 {
			return bytes.Repeat([]byte{1}, 32)
		}
		data = bytes.Clone(data)
		data[len(data)-1]++
		return data
	}
	return value
}

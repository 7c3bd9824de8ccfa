package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"

	"chancery/dbstore/internal/pool"
)

// ownTables lists the tables of a PostgreSQL database that the migrations made. Tables with foreign keys come last, which is an order in
// which they can be filled, because no table both refers to another table and is referred to.
const ownTables = `SELECT relname FROM pg_class c
	WHERE relkind = 'r' AND relnamespace = current_schema()::regnamespace AND pg_has_role(relowner, 'USAGE')
	AND relname <> '` + goose.DefaultTablename + `'
	ORDER BY EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'f'), relname`

// querier is a database, a connection or a transaction.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// texts returns the one column of a query.
func texts(ctx context.Context, db querier, query string, args ...any) (out []string, err error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			return nil, err
		}
		out = append(out, text)
	}
	return out, rows.Err()
}

// quoted returns the name of a table or column as both databases read it.
func quoted(name string) string { return pgx.Identifier{name}.Sanitize() }

// copyPostgres writes the rows of one snapshot into a new SQLite database.
func copyPostgres(ctx context.Context, dsn, file string) error {
	pool, err := openPool(dsn, endlessLease)
	if err != nil {
		return err
	}
	defer pool.Close()

	snapshot, err := pool.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	if err != nil {
		return err
	}
	defer snapshot.Rollback()

	var size int64
	if err := snapshot.QueryRowContext(ctx, "SELECT pg_database_size(current_database())").Scan(&size); err != nil {
		return err
	}
	if err := checkRoom(file, size); err != nil {
		return err
	}

	if err := migrateFile(ctx, file); err != nil {
		return err
	}
	copied, err := openUnsynced(file)
	if err != nil {
		return err
	}
	defer copied.Close()

	tx, err := copied.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()

	if err := fillSQLite(ctx, snapshot, tx); err != nil {
		return err
	}
	return tx.Commit()
}

// migrateFile gives a SQLite file today's schema.
func migrateFile(ctx context.Context, file string) error {
	s, err := openSQLite(ctx, file)
	if err != nil {
		return err
	}
	return s.Close()
}

// fillSQLite copies all tables. The triggers are removed meanwhile, because the rows that they would write are copied too.
func fillSQLite(ctx context.Context, from, to *sql.Tx) error {
	drop, err := texts(ctx, to, "SELECT 'DROP TRIGGER ' || name FROM sqlite_master WHERE type = 'trigger'")
	if err != nil {
		return err
	}
	create, err := texts(ctx, to, "SELECT sql FROM sqlite_master WHERE type = 'trigger' ORDER BY rowid")
	if err != nil {
		return err
	}
	if _, err := to.ExecContext(ctx, strings.Join(drop, ";")); err != nil {
		return err
	}

	tables, err := texts(ctx, from, ownTables)
	if err != nil {
		return err
	}
	for _, table := range tables {
		if err := tableToSQLite(ctx, from, to, quoted(table)); err != nil {
			return fmt.Errorf("copying table %s: %w", table, err)
		}
	}

	// The redo log updates rows of this table, which only PostgreSQL has.
	const key = "CREATE UNIQUE INDEX inventory_part_key ON inventory_part (part, segment)"
	mark := fmt.Sprintf("PRAGMA user_version = %d", fromPostgres)
	_, err = to.ExecContext(ctx, strings.Join(append(create, key, mark), ";"))
	return err
}

func tableToSQLite(ctx context.Context, from, to *sql.Tx, table string) error {
	rows, err := readTable(ctx, from, table)
	if err != nil {
		return err
	}
	defer rows.Close()

	var names []string
	for _, column := range rows.columns {
		names = append(names, quoted(column))
	}
	columns := strings.Join(names, ", ")

	// A table that only PostgreSQL has is created, and a table that a migration has filled is emptied.
	if _, err := to.ExecContext(ctx, fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s); DELETE FROM %[1]s", table, columns)); err != nil {
		return err
	}

	placeholders := "?" + strings.Repeat(", ?", len(names)-1)
	insert, err := to.PrepareContext(ctx, fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", table, columns, placeholders))
	if err != nil {
		return err
	}
	defer insert.Close()

	for rows.Next() {
		values, err := rows.Values()
		if err != nil {
			return err
		}
		if _, err := insert.ExecContext(ctx, values...); err != nil {
			return err
		}
	}
	return rows.Err()
}

// tableRows are all rows of a table, whatever its columns. It implements [pgx.CopyFromSource].
type tableRows struct {
	*sql.Rows
	columns []string
}

func readTable(ctx context.Context, db querier, table string) (tableRows, error) {
	rows, err := db.QueryContext(ctx, "SELECT * FROM "+table) //nolint:rowserrcheck // the callers check it
	if err != nil {
		return tableRows{}, err
	}
	columns, err := rows.Columns()
	if err != nil {
		return tableRows{}, errors.Join(err, rows.Close())
	}
	return tableRows{rows, columns}, nil
}

// Values returns the current row.
func (r tableRows) Values() ([]any, error) {
	values := make([]any, len(r.columns))
	places := make([]any, len(values))
	for i := range values {
		places[i] = &values[i]
	}
	return values, r.Scan(places...)
}

// ErrNotEmpty means that a database which was to be loaded has an audit log.
var ErrNotEmpty = errors.New("the database is not empty")

// Conversion builds the rows that PostgreSQL has in another form than SQLite. It runs in the transaction of [LoadPostgres], after the
// tables are loaded.
type Conversion func(ctx context.Context, from *sql.DB, to pgx.Tx) error

// notConverted lists the tables that are not loaded from a SQLite database: the index of names, which only PostgreSQL has in this form,
// and the redo log, so that no backup of the SQLite database is continued with PostgreSQL's transactions.
var notConverted = []string{"inventory_part", "redo_log", "redo_reader"}

// LoadPostgres fills a PostgreSQL database that has no audit log, completely or not at all. The file is a [Copy] of either kind of
// database, or a SQLite database that nobody writes to. Both schemas are brought up to date first. without is as in [Open].
func LoadPostgres(ctx context.Context, dsn, file string, convert Conversion, without ...string) error {
	if err := migrateFile(ctx, file); err != nil {
		return err
	}
	sameKind, err := CopiedFromPostgres(ctx, file)
	if err != nil {
		return err
	}

	migrated, err := openPostgres(ctx, dsn, without)
	if err != nil {
		return err
	}
	if err := migrated.Close(); err != nil {
		return err
	}

	copied := pool.SQLite(sqliteFile(file) + "?mode=ro")
	defer copied.Close()

	target, err := openPool(dsn, endlessLease)
	if err != nil {
		return withoutSecret(err)
	}
	defer target.Close()
	tables, err := texts(ctx, target, ownTables)
	if err != nil {
		return err
	}
	if !sameKind {
		tables = slices.DeleteFunc(tables, func(table string) bool { return slices.Contains(notConverted, table) })
	}

	load := func(tx pgx.Tx) error {
		if err := fillPostgres(ctx, copied, tx, tables); err != nil {
			return err
		}
		if sameKind {
			return nil
		}
		return convert(ctx, copied, tx)
	}

	conn, err := target.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	return pool.Raw(conn, func(c *stdlib.Conn) error { return pgx.BeginFunc(ctx, c.Conn(), load) })
}

func fillPostgres(ctx context.Context, from *sql.DB, to pgx.Tx, tables []string) error {
	var size int64
	if err := to.QueryRow(ctx, "SELECT size FROM ledger_head WHERE id = 1 FOR UPDATE").Scan(&size); err != nil {
		return err
	}
	if size > 0 {
		return ErrNotEmpty
	}

	for _, table := range tables {
		if err := tableToPostgres(ctx, from, to, table); err != nil {
			return fmt.Errorf("loading table %s: %w", table, err)
		}
	}
	return nil
}

func tableToPostgres(ctx context.Context, from *sql.DB, to pgx.Tx, name string) error {
	table := quoted(name)
	rows, err := readTable(ctx, from, table)
	if err != nil {
		return err
	}
	defer rows.Close()

	// Only tables that a migration has filled are emptied. The role may not delete from the audit log's tables, even if they have no rows.
	var filled bool
	if err := to.QueryRow(ctx, "SELECT EXISTS (SELECT FROM "+table+")").Scan(&filled); err != nil {
		return err
	}
	prepare := "ALTER TABLE " + table + " DISABLE TRIGGER USER"
	if filled {
		prepare += "; DELETE FROM " + table
	}
	if _, err := to.Exec(ctx, prepare); err != nil {
		return err
	}

	if _, err := to.CopyFrom(ctx, pgx.Identifier{name}, rows.columns, rows); err != nil {
		return err
	}

	// Without statistics, the planner would take the table for empty until autovacuum comes by.
	_, err = to.Exec(ctx, "ALTER TABLE "+table+" ENABLE TRIGGER USER; ANALYZE "+table)
	return err
}

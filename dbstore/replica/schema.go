package replica

import (
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"chancery/dbstore/internal/manyrows"
	"chancery/dbstore/internal/pool"
)

// Table declares a protected table.
type Table struct {
	Name string
	// Key names the columns of a unique index, for a table without a primary key.
	Key []string
	// Review is what users call the rows, if an administrator should look through them after they were taken as they are.
	Review string
	// Derived says that the table must agree with tagged ones, and so changes whenever these are taken as they are.
	Derived bool
	// InBulk says that rows come by the thousand, so that the rows of a transaction share a statement. No other table may refer to such a
	// table.
	InBulk bool
	// Redact removes the secrets from a row before it goes into the database's own table, or keeps the row out. It may be nil. It
	// must be idempotent and leave the key alone, and what it leaves must give no access.
	Redact func(Row) (keep bool)
}

// Row has the value of each column: nil, int64, string or []byte.
type Row map[string]any

// Layout is a table with its columns.
type Layout struct {
	Table
	Columns []string
	Parents []string // the tables to which its foreign keys refer

	Upsert *manyrows.Insert // replaces a row with the same key

	types  []string // as SQLite's migrations declare them
	create []string // the table and its indexes

	selectAll, remove string // the same on both databases
}

// Schema lists the protected tables. A table that refers to another table comes after it.
type Schema []*Layout

// NewSchema takes the layout of the tables from the statements that create them in SQLite.
func NewSchema(create string, tables []Table) (Schema, error) {
	db := pool.SQLite(":memory:")
	defer db.Close()

	db.SetMaxOpenConns(1) // each connection would have a database of its own
	if _, err := db.Exec(create); err != nil {
		return nil, err
	}

	var s Schema
	for _, table := range tables {
		l, err := readLayout(db, table)
		if err != nil {
			return nil, fmt.Errorf("protected table %s: %w", table.Name, err)
		}
		s = append(s, l)
	}
	return s, nil
}

func readLayout(db *sql.DB, table Table) (*Layout, error) {
	l := &Layout{Table: table}
	var primary []string
	lists := map[*[]string]string{
		&l.Columns: "SELECT name FROM pragma_table_info(?) ORDER BY cid",
		&l.types:   "SELECT upper(type) FROM pragma_table_info(?) ORDER BY cid",
		&l.Parents: `SELECT DISTINCT "table" FROM pragma_foreign_key_list(?)`,
		&primary:   "SELECT name FROM pragma_table_info(?) WHERE pk > 0 ORDER BY pk",
		&l.create:  "SELECT sql FROM sqlite_master WHERE tbl_name = ? AND type <> 'trigger' AND sql NOT NULL ORDER BY type DESC",
	}
	for list, query := range lists {
		if err := appendTexts(list, db, query, table.Name); err != nil {
			return nil, err
		}
	}

	if l.Key == nil {
		l.Key = primary
	}
	if len(l.Key) == 0 {
		return nil, fmt.Errorf("there is no key among the columns %q", l.Columns)
	}

	columns := joinEach(l.Columns, `"%s"`, ", ")
	l.selectAll = fmt.Sprintf("SELECT %s FROM %s", columns, l.Name)
	l.remove = fmt.Sprintf("DELETE FROM %s WHERE %s", l.Name, joinEach(l.Key, `"%s" = ?`, " AND "))

	key := joinEach(l.Key, `"%s"`, ", ")
	assignments := joinEach(l.Columns, `"%s" = excluded."%s"`, ", ")
	l.Upsert = manyrows.New(l.Name, l.Columns, l.types, fmt.Sprintf("ON CONFLICT (%s) DO UPDATE SET %s", key, assignments))
	return l, nil
}

func appendTexts(list *[]string, db *sql.DB, query string, args ...any) error {
	rows, err := db.Query(query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			return err
		}
		*list = append(*list, text)
	}
	return rows.Err()
}

// joinEach puts each name in the places of %s in a pattern, and joins the results.
func joinEach(names []string, pattern, separator string) string {
	parts := make([]string, len(names))
	for i, name := range names {
		parts[i] = strings.ReplaceAll(pattern, "%s", name)
	}
	return strings.Join(parts, separator)
}

// Named returns the table of a name, or nil.
func (s Schema) Named(name string) *Layout {
	i := slices.IndexFunc(s, func(l *Layout) bool { return l.Name == name })
	if i < 0 {
		return nil
	}
	return s[i]
}

var firstTable = regexp.MustCompile(`\b(?:INTO|UPDATE|FROM)\s+(\w+)`)

// Covers reports whether the first table that one of our statements names is protected. For a write, that is the table which it changes.
func (s Schema) Covers(statement string) bool {
	match := firstTable.FindStringSubmatch(statement)
	return match != nil && s.Named(match[1]) != nil
}

// SelectAll returns the query for all rows, which [Layout.Scan] reads.
func (l *Layout) SelectAll() string { return l.selectAll }

// Scan returns the values of a row, the same from both databases.
func (l *Layout) Scan(rows *sql.Rows) ([]any, error) {
	values := make([]any, len(l.Columns))
	places := make([]any, len(values))
	for i := range values {
		places[i] = &values[i]
	}
	if err := rows.Scan(places...); err != nil {
		return nil, err
	}

	l.normalize(values)
	return values, nil
}

// normalize gives each value the type that [Row] has for its column. SQLite lets a column hold any type.
func (l *Layout) normalize(values []any) {
	for i, value := range values {
		isBlob := l.types[i] == "BLOB"
		switch v := value.(type) {
		case nil, int64:
		case bool:
			values[i] = int64(0)
			if v {
				values[i] = int64(1)
			}
		case string:
			if isBlob {
				values[i] = []byte(v)
			}
		case []byte:
			if !isBlob {
				values[i] = string(v)
			}
		default:
			values[i] = fmt.Sprint(v)
		}
	}
}

// ByColumn gives the values of a row their names.
func (l *Layout) ByColumn(values []any) Row {
	row := Row{}
	for i, column := range l.Columns {
		row[column] = values[i]
	}
	return row
}

// Redacted returns a row as the database's own table has it, or nil if that table lacks the row.
func (l *Layout) Redacted(values []any) []any {
	if l.Redact == nil || values == nil {
		return values
	}

	row := l.ByColumn(values)
	if !l.Redact(row) {
		return nil
	}

	redacted := make([]any, len(values))
	for i, column := range l.Columns {
		redacted[i] = row[column]
	}
	return redacted
}

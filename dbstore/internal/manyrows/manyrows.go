// Package manyrows writes the statements that insert many rows at once. PostgreSQL takes an array for each column, so that one prepared
// statement serves any number of rows. SQLite has no arrays, and takes lists of values in a few fixed lengths.
package manyrows

import (
	"iter"
	"slices"
	"strings"
)

// Insert is an INSERT for any number of rows.
type Insert struct {
	Table string

	width  int
	arrays string
	values map[int]string // by the number of rows
}

// lengths are the numbers of rows that SQLite gets at once. Each is a statement that stays prepared, so there are few.
var lengths = []int{64, 8, 1}

// New returns the statement for some columns of a table. Their types are written as in SQLite's migrations. onConflict is the clause of
// that name, or empty.
func New(table string, columns, types []string, onConflict string) *Insert {
	statement := func(rows string) string {
		return "INSERT INTO " + table + ` ("` + strings.Join(columns, `", "`) + `") ` + rows + " " + onConflict
	}

	var arrays []string
	for _, name := range types {
		arrays = append(arrays, "?::"+strings.ReplaceAll(name, "BLOB", "BYTEA")+"[]")
	}

	in := &Insert{Table: table, width: len(columns), values: map[int]string{}}
	in.arrays = statement("SELECT * FROM unnest(" + strings.Join(arrays, ", ") + ")")

	row := "(" + list("?", len(columns)) + ")"
	for _, n := range lengths {
		in.values[n] = statement("VALUES " + list(row, n))
	}
	return in
}

func list(item string, n int) string { return strings.Join(slices.Repeat([]string{item}, n), ", ") }

// One returns the statement for a single row, which both databases understand.
func (in *Insert) One() string { return in.values[1] }

// Arrays returns the statement for PostgreSQL, and its arguments.
func (in *Insert) Arrays(rows [][]any) (statement string, arrays []any) {
	for column := range in.width {
		array := make([]any, len(rows))
		for i, row := range rows {
			array[i] = row[column]
		}
		arrays = append(arrays, array)
	}
	return in.arrays, arrays
}

// Chunks yields the statements for SQLite with their arguments, in the order of the rows.
func (in *Insert) Chunks(rows [][]any) iter.Seq2[string, []any] {
	return func(yield func(string, []any) bool) {
		rest := rows
		for _, n := range lengths {
			for len(rest) >= n {
				if !yield(in.values[n], slices.Concat(rest[:n]...)) {
					return
				}
				rest = rest[n:]
			}
		}
	}
}

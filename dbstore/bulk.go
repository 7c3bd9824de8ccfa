package dbstore

import (
	"slices"
	"strings"

	"chancery/dbstore/internal/manyrows"
)

// Some rows come by the thousand, as when many certificates are revoked. A statement costs more than such a row does, so while the items
// of a batch are stored together, these rows wait and then share a statement. That runs before any other that could see them. As with
// the statements of pipeline.go, a failure arrives late, and the batch is then repeated with each row stored at once.

// bulkRows are the rows that wait for one statement.
type bulkRows struct {
	insert *manyrows.Insert
	rows   [][]any
}

// putInBulk stores a row in one of the database's own tables. Two rows of a transaction must not have the same key.
func (pl *pipeline) putInBulk(insert *manyrows.Insert, row ...any) error {
	if !pl.tx.fast || pl.tx.redo.mode == recordOnly {
		return pl.tx.putStored(insert.One(), row...)
	}
	pl.tx.record(insert.One(), row...)

	i := slices.IndexFunc(pl.bulk, func(b bulkRows) bool { return b.insert == insert })
	if i < 0 {
		i = len(pl.bulk)
		pl.bulk = append(pl.bulk, bulkRows{insert: insert})
	}
	pl.bulk[i].rows = append(pl.bulk[i].rows, row)
	return nil
}

// waitsForBulk reports whether a statement names a table for which rows are waiting.
func (pl *pipeline) waitsForBulk(statement string) bool {
	return slices.ContainsFunc(pl.bulk, func(b bulkRows) bool { return strings.Contains(statement, b.insert.Table) })
}

// takeBulk returns the rows that wait, which the caller must store.
func (pl *pipeline) takeBulk() []bulkRows {
	waiting := pl.bulk
	pl.bulk = nil
	return waiting
}

// queueBulk adds the rows that wait to the statements for PostgreSQL.
func (pl *pipeline) queueBulk() {
	for _, b := range pl.takeBulk() {
		statement, arrays := b.insert.Arrays(b.rows)
		pl.queue(queuedStatement{form: asItIs, query: statement, args: arrays})
	}
}

// storeBulk stores the rows that wait in SQLite.
func (pl *pipeline) storeBulk() error {
	for _, b := range pl.takeBulk() {
		for statement, values := range b.insert.Chunks(b.rows) {
			if _, err := pl.tx.run(statement, values...); err != nil {
				return err
			}
		}
	}
	return nil
}

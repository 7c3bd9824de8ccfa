// Package tagged describes tables whose rows are written once, with a MAC in the column "tag". From one list of columns it derives the
// tag of a row, the adoption of existing rows, and the check of the whole table.
//
// A tag shows that a node wrote the row. It does not show that the row is the row that a query asked for, since a table can be replaced by
// a view: a reader that decides must compare the row with its question.
package tagged

import (
	"context"
	"database/sql"
	"fmt"

	"chancery/dbstore"
	"chancery/dbstore/dbkey"
)

// Table is a table with tags.
type Table struct {
	Name    string
	Columns string // the columns that the tag covers, separated by commas; values are given in this order
}

// Column returns what a query selects for a tag. A database that is not protected may be too old to have the column.
func Column(key *dbkey.Key, name string) string {
	if key == nil {
		return "NULL"
	}
	return name
}

// Tag returns the tag of a row, or nil without a key.
func (tb Table) Tag(key *dbkey.Key, values ...any) []byte {
	return key.Tag(tb.Name, emptyAsNull(values)...)
}

// Authentic reports whether a row has its tag. Without a key every row is trusted.
func (tb Table) Authentic(key *dbkey.Key, tag []byte, values ...any) bool {
	return key.Authentic(tag, tb.Name, emptyAsNull(values)...)
}

// emptyAsNull evens out that the drivers do not all tell empty bytes from none.
func emptyAsNull(values []any) []any {
	out := make([]any, len(values))
	for i, v := range values {
		if b, isBytes := v.([]byte); !isBytes || len(b) > 0 {
			out[i] = v
		}
	}
	return out
}

// Restorable declares that a repair takes the rows from a backup. keys are the columns of the unique indexes.
func (tb Table) Restorable(keys ...string) dbstore.Restorable {
	return dbstore.Restorable{Table: tb.Name, Columns: "tag, " + tb.Columns, Keys: keys, Tag: tb.Tag}
}

// Check returns the check that every row has its tag.
func (tb Table) Check() dbstore.TableCheck {
	return dbstore.TableCheck{Table: tb.Name, Intact: func(ctx context.Context, snap *dbstore.DB) (bool, error) {
		key := snap.RowKey()
		intact := true
		err := snap.Each(ctx, func(rows *sql.Rows) error {
			var tag []byte
			values, err := dbstore.ScanValues(rows, &tag)
			if err != nil {
				return err
			}

			intact = intact && tb.Authentic(key, tag, values...)
			return nil
		}, "SELECT tag, "+tb.Columns+" FROM "+tb.Name)
		return intact, err
	}}
}

// pageSize is how many rows are adopted at a time.
const pageSize = "2000"

// TagAll is a [dbstore.TableSet.Tag]. It takes the rows in the order of the disk, because the order of their keys is random.
func (tb Table) TagAll(t *dbstore.Tx, previous *dbkey.Key) error {
	adopt := tb.adoptSQLite
	if t.Postgres() {
		adopt = tb.adoptPostgres
	}

	if err := adopt(t, previous); err != nil {
		return fmt.Errorf("tagging the table %s: %w", tb.Name, err)
	}
	return nil
}

// tagPage returns the places of some rows, which a query selects before the tag and the table's columns, and their new tags.
func tagPage[Place any](
	t *dbstore.Tx, tb Table, previous *dbkey.Key, query string, args ...any,
) (places []Place, tags [][]byte, err error) {
	key := t.RowKey()
	err = t.Each(func(rows *sql.Rows) error {
		var place Place
		var oldTag []byte
		values, err := dbstore.ScanValues(rows, &place, &oldTag)
		if err != nil {
			return err
		}
		if !tb.Authentic(previous, oldTag, values...) {
			return dbstore.NotAdopted(tb.Name)
		}

		places = append(places, place)
		tags = append(tags, tb.Tag(key, values...))
		return nil
	}, query, args...)
	return places, tags, err
}

func (tb Table) adoptSQLite(t *dbstore.Tx, previous *dbkey.Key) error {
	next := "SELECT rowid, tag, " + tb.Columns + " FROM " + tb.Name + " WHERE rowid > ? ORDER BY rowid LIMIT " + pageSize
	update := "UPDATE " + tb.Name + " SET tag = ? WHERE rowid = ?"

	for after := int64(0); ; {
		places, tags, err := tagPage[int64](t, tb, previous, next, after)
		if err != nil {
			return err
		}
		if len(places) == 0 {
			return nil
		}

		for i, place := range places {
			if _, err := t.Exec(update, tags[i], place); err != nil {
				return err
			}
		}
		after = places[len(places)-1]
	}
}

// adoptPostgres reads with a cursor, which does not see the versions of rows that the updates make.
func (tb Table) adoptPostgres(t *dbstore.Tx, previous *dbkey.Key) error {
	cursor := "adopt_" + tb.Name
	update := "UPDATE " + tb.Name + " r SET tag = n.tag FROM unnest(?::text[], ?::bytea[]) AS n (place, tag) WHERE r.ctid = n.place::tid"
	declare := "DECLARE " + cursor + " NO SCROLL CURSOR FOR SELECT ctid::text, tag, " + tb.Columns + " FROM " + tb.Name
	if _, err := t.Exec(declare); err != nil {
		return err
	}

	for {
		places, tags, err := tagPage[string](t, tb, previous, "FETCH "+pageSize+" FROM "+cursor)
		if err != nil {
			return err
		}
		if len(places) == 0 {
			break
		}

		if _, err := t.Exec(update, places, tags); err != nil {
			return err
		}
	}

	_, err := t.Exec("CLOSE " + cursor)
	return err
}

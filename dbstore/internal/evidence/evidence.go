// Package evidence stores the evidence of certificates without repeating what they have in common.
//
// A record ends with the profile, the linter and its result. That is most of its length, and the same for thousands of certificates. The
// table evidence_ending has each such ending once. The row of a serial has the rest of the record, a zero byte, and the ID of the
// ending. The ID is a hash, so the tag of that row also vouches for the ending.
//
// A record is text without zero bytes, so a record that was stored whole is read as it is.
package evidence

import (
	"bytes"
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"slices"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/dbkey"
)

const (
	table        = "evidence_ending"
	endingBegins = "\nprofile "
	idSize       = 16
)

func idOf(ending []byte) []byte {
	sum := sha256.Sum256(ending)
	return sum[:idSize]
}

// cut separates a column into the beginning of its record and the ID of the ending, unless it has the whole record.
func cut(column []byte) (beginning, id []byte, split bool) {
	at := len(column) - idSize - 1
	if at < 0 || column[at] != 0 {
		return nil, nil, false
	}
	return column[:at], column[at+1:], true
}

// Beginning returns a record with all the facts of a column that come before the ending.
func Beginning(column []byte) []byte {
	if beginning, _, split := cut(column); split {
		return slices.Concat(beginning, []byte("\n"))
	}
	return column
}

// Put stores the ending of a record, and returns what belongs into the row of its serial.
func Put(t *dbstore.Tx, record []byte) (column []byte, err error) {
	at := bytes.LastIndex(record, []byte(endingBegins))
	if at < 0 {
		return record, nil
	}

	// An ending that is there is not written again, unless it was damaged.
	const put = `INSERT INTO evidence_ending (id, text) VALUES (?, ?)
		ON CONFLICT (id) DO UPDATE SET text = excluded.text WHERE evidence_ending.text <> excluded.text`
	ending := record[at:]
	id := idOf(ending)
	return slices.Concat(record[:at], []byte{0}, id), t.Put(put, id, ending)
}

// Stored is a record as the database has it.
type Stored struct {
	Column []byte // of the table serial
	Ending []byte
}

// Columns returns what a query of the table serial selects for a [Stored], in the order of its fields.
func Columns(db *dbstore.DB) string {
	if !db.HasEndings() {
		return "evidence, NULL"
	}
	return "evidence, (SELECT text FROM evidence_ending WHERE id = substr(evidence, length(evidence) - 15))"
}

// Record returns the whole record. If its ending is missing or changed, it returns false and the beginning, which matches no digest.
func (s Stored) Record() (record []byte, whole bool) {
	beginning, id, split := cut(s.Column)
	if !split {
		return s.Column, true
	}
	if !bytes.Equal(id, idOf(s.Ending)) {
		return beginning, false
	}
	return slices.Concat(beginning, s.Ending), true
}

// ErrNoEnding means that the ending of a record is missing or changed.
var ErrNoEnding = errors.New("the evidence lacks its ending")

// Complete returns the record for the column of a row that has been read. Errors: ErrNoEnding, or the errors of the database.
func Complete(ctx context.Context, db *dbstore.DB, column []byte) ([]byte, error) {
	s := Stored{Column: column}
	if _, id, split := cut(column); split {
		err := db.One(ctx, []any{&s.Ending}, "SELECT text FROM evidence_ending WHERE id = ?", id)
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return nil, err
		}
	}

	record, whole := s.Record()
	if !whole {
		_ = db.Forged(table) // this reports it
		return nil, ErrNoEnding
	}
	return record, nil
}

// Restorable declares that a repair takes endings from a backup. The ID serves as the tag.
func Restorable() dbstore.Restorable {
	tag := func(_ *dbkey.Key, values ...any) []byte {
		ending, _ := values[0].([]byte)
		return idOf(ending)
	}
	return dbstore.Restorable{Table: table, Columns: "id, text", Keys: []string{"id"}, Tag: tag}
}

// Check returns the check that no record lacks its ending.
func Check() dbstore.TableCheck {
	return dbstore.TableCheck{Table: table, Intact: func(ctx context.Context, snap *dbstore.DB) (bool, error) {
		intact := true
		err := snap.Each(ctx, func(rows *sql.Rows) error {
			var s Stored
			if err := rows.Scan(&s.Column, &s.Ending); err != nil {
				return err
			}

			_, whole := s.Record()
			intact = intact && whole
			return nil
		}, "SELECT "+Columns(snap)+" FROM serial")
		return intact, err
	}}
}

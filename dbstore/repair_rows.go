package dbstore

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"chancery/audit"
	"chancery/dbstore/dbkey"
)

// Restorable declares a tagged table whose rows can be taken from a backup. Its rows must never change, and whatever revokes them must be
// in a protected table. Then an old row grants nothing that the database did not grant before it was damaged.
type Restorable struct {
	Table   string
	Columns string   // the tag, and then the columns that it covers, separated by ", "
	Keys    []string // the columns of each unique index in the same form, the primary key first
	Tag     func(key *dbkey.Key, values ...any) []byte
	// Belongs reports whether a missing row should be in the database. It is nil if the server never deletes rows.
	Belongs func(ctx context.Context, db *DB, row Row) (bool, error)
}

// errOtherHistory refuses a backup that is ahead of the database, or has entries that a recovery has abandoned.
var errOtherHistory = errors.New("it is not an earlier state of this database")

// RestoreRows takes the missing and modified rows of tagged tables from a backup, and returns the tables that it has changed. It never
// replaces an authentic row.
func (s *Store) RestoreRows(ctx context.Context, backup *DB) (restored []string, err error) {
	backupKey, err := s.rowKeyOf(ctx, backup)
	if err != nil {
		return nil, err
	}

	for _, tableSet := range s.declared.tableSets {
		for _, table := range tableSet.Restorable {
			var changed bool
			err := s.updateLocked(ctx, func(t *Tx) (err error) {
				changed, err = table.restore(ctx, t, backup, backupKey)
				return err
			})
			if err != nil {
				return restored, fmt.Errorf("restoring the table %s: %w", table.Table, err)
			}
			if changed {
				restored = append(restored, table.Table)
			}
		}
	}
	return restored, nil
}

// rowKeyOf returns the key of a backup's tags, if the backup is an earlier state of this database. An adoption has changed the key since
// an older backup, but not the secret.
func (s *Store) rowKeyOf(ctx context.Context, backup *DB) (*dbkey.Key, error) {
	row, err := backup.headRow(ctx)
	if err != nil {
		return nil, err
	}

	secret := s.db.protector.secret
	state, err := secret.Open(row)
	if err != nil {
		return nil, err
	}
	if !state.Protected() || !s.Protection().Protected() {
		return nil, ErrUnprotected
	}

	earlier, err := parseHead(row.Size, row.Nodes)
	if err != nil {
		return nil, err
	}
	head, err := s.Head(ctx)
	if err != nil {
		return nil, err
	}
	if earlier.Size > head.Size {
		return nil, errOtherHistory
	}

	root, err := audit.RootAt(ctx, s, head.Size, earlier.Size)
	if err != nil {
		return nil, err
	}
	if root != earlier.Root() {
		return nil, errOtherHistory
	}
	return secret.EpochKey(state.Position), nil
}

func (r Restorable) restore(ctx context.Context, t *Tx, backup *DB, backupKey *dbkey.Key) (changed bool, err error) {
	db := t.s.db
	intact := rowSet{}
	err = r.eachAuthentic(ctx, db, t.RowKey(), func(row Row) error {
		intact[fingerprint(valuesOf(row, r.Keys[0]))] = true
		return nil
	})
	if err != nil {
		return false, err
	}

	err = r.eachAuthentic(ctx, backup, backupKey, func(row Row) error {
		if intact[fingerprint(valuesOf(row, r.Keys[0]))] {
			return nil
		}
		if r.Belongs != nil {
			belongs, err := r.Belongs(ctx, db, row)
			if err != nil {
				return err
			}
			if !belongs {
				return nil
			}
		}

		changed = true
		return r.replace(t, row)
	})
	return changed, err
}

func (r Restorable) eachAuthentic(ctx context.Context, db *DB, key *dbkey.Key, fn func(Row) error) error {
	columns := strings.Split(r.Columns, ", ")
	return db.eachValues(ctx, func(values []any) error {
		if tag, _ := values[0].([]byte); !hmac.Equal(tag, r.Tag(key, values[1:]...)) {
			return nil
		}

		row := Row{}
		for i, column := range columns {
			row[column] = values[i]
		}
		return fn(row)
	}, "SELECT "+r.Columns+" FROM "+r.Table)
}

// replace deletes the modified rows that are in the way of a row, and inserts it with a tag under the current key.
func (r Restorable) replace(t *Tx, row Row) error {
	for _, key := range r.Keys {
		condition := strings.ReplaceAll(key, ", ", " = ? AND ") + " = ?"
		if err := t.Put("DELETE FROM "+r.Table+" WHERE "+condition, valuesOf(row, key)...); err != nil {
			return err
		}
	}

	values := valuesOf(row, r.Columns)
	values[0] = r.Tag(t.RowKey(), values[1:]...)
	return t.Put("INSERT INTO "+r.Table+" ("+r.Columns+") VALUES (?"+strings.Repeat(", ?", len(values)-1)+")", values...)
}

func valuesOf(row Row, columns string) (values []any) {
	for column := range strings.SplitSeq(columns, ", ") {
		values = append(values, row[column])
	}
	return values
}

// rowSet has the fingerprints of rows, because the rows themselves may not fit into memory.
type rowSet map[[16]byte]bool

func fingerprint(values []any) [16]byte {
	sum := sha256.Sum256(dbkey.AppendValues(nil, values))
	return [16]byte(sum[:16])
}

// eachValues is [DB.Each] for rows of any types.
func (db *DB) eachValues(ctx context.Context, fn func([]any) error, query string, args ...any) error {
	return db.Each(ctx, func(rows *sql.Rows) error {
		values, err := ScanValues(rows)
		if err != nil {
			return err
		}
		return fn(values)
	}, query, args...)
}

// restorableDecisions leaves out the records that an adoption has taken out of the linked list.
var restorableDecisions = Restorable{
	Table: "ledger_lasting", Columns: "tag, idx, previous, leaf_hash, data", Keys: []string{"idx"},
	Tag: func(key *dbkey.Key, values ...any) []byte { return key.Tag("ledger_lasting", values...) },
	Belongs: func(ctx context.Context, db *DB, row Row) (bool, error) {
		index, _ := row["idx"].(int64)
		skipping, err := db.Numbers(ctx, "SELECT 1 FROM ledger_lasting WHERE idx > ? AND previous < ?", index, index)
		return err == nil && len(skipping) == 0 && index <= db.protector.newest.Load().LastDecision, err
	},
}

// ScanValues scans the first columns into first, and returns the others.
func ScanValues(rows *sql.Rows, first ...any) ([]any, error) {
	names, err := rows.Columns()
	if err != nil {
		return nil, err
	}

	values := make([]any, len(names)-len(first))
	dest := append(make([]any, 0, len(names)), first...)
	for i := range values {
		dest = append(dest, &values[i])
	}
	return values, rows.Scan(dest...)
}

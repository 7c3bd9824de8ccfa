// Package witnesses has the SQL of the checkpoints that witnesses have cosigned. They are kept apart from the audit log's own checkpoints,
// which never change.
package witnesses

import (
	"context"
	"database/sql"

	"chancery/audit/witness"
	"chancery/dbstore"
)

// TableSet declares the row change that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{Writers: []dbstore.Writer{dbstore.Write(putCosigned).KeepsCache()}}
}

func putCosigned(t *dbstore.Tx, p witness.PutCosigned) error {
	const upsert = "INSERT INTO witness_note (witness, note) VALUES (?, ?) ON CONFLICT (witness) DO UPDATE SET note = excluded.note"
	for _, name := range p.Witnesses {
		if err := t.Put(upsert, name, p.Note); err != nil {
			return err
		}
	}
	return nil
}

// Reader implements [witness.Storage].
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

// CosignedNotes implements [witness.Storage].
func (r *Reader) CosignedNotes(ctx context.Context) (map[string]string, error) {
	notes := map[string]string{}
	err := r.db.Each(ctx, func(rows *sql.Rows) error {
		var name, note string
		if err := rows.Scan(&name, &note); err != nil {
			return err
		}
		notes[name] = note
		return nil
	}, "SELECT witness, note FROM witness_note")
	return notes, err
}

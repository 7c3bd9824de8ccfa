package cluster

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/hsmstore"
	"chancery/hsmstore/record"
)

var _ hsmstore.BackupStore = (*Reader)(nil)

func removeRecipient(t *dbstore.Tx, p record.RecipientRemoved) error {
	return t.CAS("UPDATE hsm_recipient SET removed = 1 WHERE name = ? AND removed = 0", p.Name)
}

// putRecipient also re-designates a removed recipient, keeping its backups.
func putRecipient(t *dbstore.Tx, p record.PutRecipient, at *audit.StoredLeaf) error {
	err := t.CAS("UPDATE hsm_recipient SET label = ?, removed = ?, leaf = ? WHERE name = ? AND serial = ?",
		p.Label, column.Flag(p.Removed), int64(at.Index), p.Name, p.Serial)
	if !errors.Is(err, audit.ErrConflict) {
		return err
	}
	_, err = t.Exec("INSERT INTO hsm_recipient (name, serial, label, removed, leaf) VALUES (?, ?, ?, ?, ?)",
		p.Name, p.Serial, p.Label, column.Flag(p.Removed), int64(at.Index))
	return err
}

func putBackup(t *dbstore.Tx, p record.PutBackup, at *audit.StoredLeaf) error {
	kek, err := json.Marshal(p.KEK)
	if err != nil {
		return err
	}
	if p.Replaces {
		return t.CAS("UPDATE hsm_backup SET way = ?, kek = ?, blob = ?, leaf = ? WHERE key_id = ? AND recipient = ?",
			p.Way, string(kek), p.Blob, int64(at.Index), p.Key[:], p.Recipient)
	}
	_, err = t.Exec("INSERT INTO hsm_backup (key_id, recipient, way, kek, blob, leaf) VALUES (?, ?, ?, ?, ?, ?)",
		p.Key[:], p.Recipient, p.Way, string(kek), p.Blob, int64(at.Index))
	return err
}

// Recipients implements [hsmstore.BackupStore].
func (s *Reader) Recipients(ctx context.Context) (out []hsmstore.RecipientRecord, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var r hsmstore.RecipientRecord
		var removed int
		if err := rows.Scan(&r.Name, &r.Serial, &r.Label, &removed, &r.Leaf); err != nil {
			return err
		}
		r.Removed = removed == 1
		out = append(out, r)
		return nil
	}, "SELECT name, serial, label, removed, leaf FROM hsm_recipient ORDER BY name")

	return out, err
}

// Backups implements [hsmstore.BackupStore].
func (s *Reader) Backups(ctx context.Context, recipient string) (out []record.BackupRecord, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		b := record.BackupRecord{Recipient: recipient}
		var id []byte
		var kek string
		if err := rows.Scan(&id, &b.Way, &kek, &b.Blob, &b.Leaf); err != nil {
			return err
		}
		if err := json.Unmarshal([]byte(kek), &b.KEK); err != nil {
			return fmt.Errorf("a backup of recipient %s: its KEK: %w", recipient, err)
		}

		copy(b.Key[:], id)
		out = append(out, b)
		return nil
	}, "SELECT key_id, way, kek, blob, leaf FROM hsm_backup WHERE recipient = ? ORDER BY leaf", recipient)

	return out, err
}

// BackupHolders names the recipients that have a key, removed ones included.
func (s *Reader) BackupHolders(ctx context.Context, key hsmstore.KeyID) (out []string, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var name string
		err := rows.Scan(&name)
		out = append(out, name)
		return err
	}, "SELECT recipient FROM hsm_backup WHERE key_id = ? ORDER BY recipient", key[:])
	return out, err
}

package cluster

import (
	"context"
	"crypto/sha256"
	"database/sql"

	"chancery/audit/integrity"
	"chancery/dbstore/internal/column"
)

// KeyRows implements [integrity.ClusterReader].
func (s *Reader) KeyRows(ctx context.Context, fn func(integrity.KeyRow) error) error {
	keys, err := s.Keys(ctx)
	if err != nil {
		return err
	}

	for _, k := range keys {
		if err := fn(integrity.KeyRow{Name: k.Name, Purpose: k.Purpose, SPKI: k.SPKI, State: string(k.State)}); err != nil {
			return err
		}
	}
	return nil
}

// HSMRows implements [integrity.ClusterReader].
func (s *Reader) HSMRows(ctx context.Context, fn func(integrity.HSMRow) error) error {
	hsms, err := s.HSMs(ctx)
	if err != nil {
		return err
	}

	for _, m := range hsms {
		if err := fn(integrity.HSMRow{Name: m.Name, Serial: m.Serial, Role: string(m.Role), Standing: string(m.Standing)}); err != nil {
			return err
		}
	}
	return nil
}

// RecipientRows implements [integrity.ClusterReader].
func (s *Reader) RecipientRows(ctx context.Context, fn func(integrity.RecipientRow) error) error {
	all, err := s.Recipients(ctx)
	if err != nil {
		return err
	}

	for _, r := range all {
		if err := fn(integrity.RecipientRow{Name: r.Name, Serial: r.Serial, Leaf: r.Leaf, Removed: r.Removed}); err != nil {
			return err
		}
	}
	return nil
}

// BackupRows implements [integrity.ClusterReader].
func (s *Reader) BackupRows(ctx context.Context, fn func(integrity.BackupRow) error) error {
	return s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var b integrity.BackupRow
		var hash, blob []byte
		if err := rows.Scan(&hash, &b.Recipient, &blob, &b.Leaf); err != nil {
			return err
		}
		b.Key, b.Blob = column.Hash32(hash), sha256.Sum256(blob)
		return fn(b)
	}, "SELECT k.spki_hash, b.recipient, b.blob, b.leaf FROM hsm_backup b LEFT JOIN hsm_key k ON k.id = b.key_id ORDER BY b.leaf")
}

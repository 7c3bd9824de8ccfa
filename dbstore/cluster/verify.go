package cluster

import (
	"context"
	"crypto/sha256"
	"database/sql"

	"chancery/audit/verify"
	"chancery/dbstore/internal/column"
)

// KeyRows implements [verify.ClusterReader].
func (s *Reader) KeyRows(ctx context.Context, fn func(verify.KeyRow) error) error {
	keys, err := s.Keys(ctx)
	for _, k := range keys {
		if err := fn(verify.KeyRow{Name: k.Name, Purpose: k.Purpose, SPKI: k.SPKI, State: string(k.State)}); err != nil {
			return err
		}
	}
	return err
}

// HSMRows implements [verify.ClusterReader].
func (s *Reader) HSMRows(ctx context.Context, fn func(verify.HSMRow) error) error {
	hsms, err := s.HSMs(ctx)
	for _, m := range hsms {
		if err := fn(verify.HSMRow{Name: m.Name, Serial: m.Serial, Role: string(m.Role), Standing: string(m.Standing)}); err != nil {
			return err
		}
	}
	return err
}

// RecipientRows implements [verify.ClusterReader].
func (s *Reader) RecipientRows(ctx context.Context, fn func(verify.RecipientRow) error) error {
	all, err := s.Recipients(ctx)
	for _, r := range all {
		if err := fn(verify.RecipientRow{Name: r.Name, Serial: r.Serial, Leaf: r.Leaf, Removed: r.Removed}); err != nil {
			return err
		}
	}
	return err
}

// BackupRows implements [verify.ClusterReader].
func (s *Reader) BackupRows(ctx context.Context, fn func(verify.BackupRow) error) error {
	return s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var b verify.BackupRow
		var hash, blob []byte
		if err := rows.Scan(&hash, &b.Recipient, &blob, &b.Leaf); err != nil {
			return err
		}
		b.Key, b.Blob = column.Hash32(hash), sha256.Sum256(blob)
		return fn(b)
	}, "SELECT k.spki_hash, b.recipient, b.blob, b.leaf FROM hsm_backup b LEFT JOIN hsm_key k ON k.id = b.key_id ORDER BY b.leaf")
}

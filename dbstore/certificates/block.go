package certificates

import (
	"context"
	"database/sql"
	"math"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/cache"
	"chancery/dbstore/internal/column"
)

// blockKey leaves an already blocked key unchanged, so the first reason is kept.
func blockKey(t *dbstore.Tx, p ca.BlockKey, at *audit.StoredLeaf) error {
	_, err := t.Exec(`INSERT INTO blocked_key (spki_hash, leaf, blocked, reason, at) VALUES (?, ?, 1, ?, ?)
		ON CONFLICT (spki_hash) DO UPDATE SET leaf = excluded.leaf, blocked = 1, reason = excluded.reason, at = excluded.at
		WHERE blocked_key.blocked = 0`,
		p.SPKI[:], int64(at.Index), p.Reason, p.At.Unix())
	return err
}

func unblockKey(t *dbstore.Tx, p ca.UnblockKey, at *audit.StoredLeaf) error {
	n, err := t.Exec("UPDATE blocked_key SET leaf = ?, blocked = 0, reason = ?, at = ? WHERE spki_hash = ? AND blocked = 1",
		int64(at.Index), p.Reason, p.At.Unix(), p.SPKI[:])
	if err == nil && n == 0 {
		err = audit.ErrNotFound
	}
	return err
}

func blockedKey(scan func(...any) error) (*ca.BlockedKey, error) {
	var k ca.BlockedKey
	var spki []byte
	var at int64
	if err := scan(&spki, &k.Reason, &at, &k.Leaf); err != nil {
		return nil, dbstore.MapError(err)
	}
	k.SPKI, k.At = column.Hash32(spki), time.Unix(at, 0).UTC()
	return &k, nil
}

// BlockedKey implements [ca.KeyRows].
func (s *Reader) BlockedKey(ctx context.Context, spki [32]byte) (*ca.BlockedKey, error) {
	if s.cache.blocked.Lacks(string(spki[:]), cache.Column(ctx, s.db.Protected().Each, "SELECT spki_hash FROM blocked_key")) {
		return nil, audit.ErrNotFound
	}

	const query = "SELECT spki_hash, reason, at, leaf FROM blocked_key WHERE spki_hash = ? AND blocked = 1"
	return blockedKey(func(dest ...any) error { return s.db.Protected().One(ctx, dest, query, spki[:]) })
}

// BlockedKeys implements [ca.KeyRows].
func (s *Reader) BlockedKeys(ctx context.Context, before uint64, limit int) (out []ca.BlockedKey, err error) {
	if before == 0 {
		before = math.MaxInt64
	}

	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		k, err := blockedKey(rows.Scan)
		if err == nil {
			out = append(out, *k)
		}
		return err
	}, "SELECT spki_hash, reason, at, leaf FROM blocked_key WHERE blocked = 1 AND leaf < ? ORDER BY leaf DESC LIMIT ?",
		int64(min(before, math.MaxInt64)), limit)

	return out, err
}

package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"time"

	"chancery/kms"
)

// IntentsOf implements [kms.Storage].
func (r UseReader) IntentsOf(ctx context.Context, subject int64, below uint64, limit int) (out []uint64, err error) {
	return History(r.s).IntentsOf(ctx, subject, below, limit)
}

// Closing implements [kms.Storage].
func (r UseReader) Closing(ctx context.Context, intent uint64) (index uint64, err error) {
	err = r.s.rodb.QueryRowContext(ctx, "SELECT idx FROM ledger_leaf WHERE idx > ? AND closes = ? ORDER BY idx LIMIT 1",
		int64(intent), int64(intent)).Scan(&index)
	if errors.Is(err, sql.ErrNoRows) {
		return History(r.s).Closing(ctx, intent)
	}
	return index, mapError(err)
}

// Usage implements [kms.Storage].
func (r UseReader) Usage(ctx context.Context, key [32]byte, limit int) (out []kms.Usage, err error) {
	err = r.s.each(ctx, func(rows *sql.Rows) error {
		var u kms.Usage
		var last int64
		err := rows.Scan(&u.Action, &u.Requester, &u.Count, &last)
		u.Last = time.Unix(last, 0).UTC()
		out = append(out, u)
		return err
	}, `SELECT action, requester, CAST(sum(n) AS BIGINT), max(last_at) FROM key_use_hour WHERE key_spki = ?
		GROUP BY action, requester ORDER BY max(last_intent) DESC LIMIT ?`, key[:], limit)
	return out, err
}

// LastCreating implements [kms.Storage].
func (r UseReader) LastCreating(ctx context.Context, key [32]byte, below uint64) (last uint64, err error) {
	args := []any{key[:], int64(below)}
	for _, action := range kms.CreatingActions {
		args = append(args, action)
	}
	err = r.s.rodb.QueryRowContext(ctx, "SELECT last_intent FROM key_use_hour WHERE key_spki = ? AND first_intent < ? AND action IN (?"+
		strings.Repeat(", ?", len(kms.CreatingActions)-1)+") ORDER BY last_intent DESC LIMIT 1", args...).Scan(&last)
	return min(last, below-1), mapError(err)
}

// KeyUsable implements [kms.Storage].
func (r UseReader) KeyUsable(ctx context.Context, name string) (bool, error) {
	var n int
	err := r.s.rodb.QueryRowContext(ctx, "SELECT count(*) FROM hsm_key WHERE name = ? AND state = 'usable'", name).Scan(&n)
	return n > 0, mapError(err)
}

package encryption

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"chancery/dbstore"
	"chancery/kms"
)

// Usage implements [kms.Storage].
func (r *Reader) Usage(ctx context.Context, key [32]byte, limit int) (out []kms.Usage, err error) {
	err = r.db.Each(ctx, func(rows *sql.Rows) error {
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
func (r *Reader) LastCreating(ctx context.Context, key [32]byte, below uint64) (last uint64, err error) {
	creating := "WHERE key_spki = ? AND action IN (?" + strings.Repeat(", ?", len(kms.CreatingActions)-1) + ")"
	args := []any{key[:]}
	for _, action := range kms.CreatingActions {
		args = append(args, action)
	}

	// A version that was in use counts as backed up and may be released, so that is not taken from the index.
	if r.db.RowKey() != nil {
		if err := r.db.Protected().One(ctx, []any{new(int)}, "SELECT 1 FROM key_action "+creating, args...); err != nil {
			return 0, err
		}
	}

	query := "SELECT last_intent FROM key_use_hour " + creating + " AND first_intent < ? ORDER BY last_intent DESC LIMIT 1"
	err = r.db.QueryRow(ctx, query, append(args, int64(below))...).Scan(&last)
	return min(last, below-1), dbstore.MapError(err)
}

// KeyUsable implements [kms.Storage].
func (r *Reader) KeyUsable(ctx context.Context, name string) (bool, error) {
	var n int
	err := r.db.Protected().One(ctx, []any{&n}, "SELECT count(*) FROM hsm_key WHERE name = ? AND state = 'usable'", name)
	return n > 0, err
}

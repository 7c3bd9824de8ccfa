package encryption

import (
	"context"
	"database/sql"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/audit/activity"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// TenantKey implements [tenant.Reader].
func (r *Reader) TenantKey(ctx context.Context, id blob.KeyID) (tenant.Key, error) {
	return r.tenantKey(ctx, "id = ?", id.String())
}

// TenantKeyNamed implements [tenant.Reader].
func (r *Reader) TenantKeyNamed(ctx context.Context, name string) (tenant.Key, error) {
	return r.tenantKey(ctx, "id = (SELECT tenant FROM tenant_name WHERE name = ?)", name)
}

// TenantKeys implements [tenant.Reader].
func (r *Reader) TenantKeys(ctx context.Context, family string) ([]tenant.Key, error) {
	if family == "" {
		return r.tenantKeys(ctx, "ORDER BY id")
	}
	return r.tenantKeys(ctx, "WHERE family = ? ORDER BY id", family)
}

// idsPerQuery is fixed, so that a list of any length uses one prepared statement.
const idsPerQuery = 32

var amongIDs = "WHERE id IN (?" + strings.Repeat(", ?", idsPerQuery-1) + ")"

// TenantKeysByID implements [tenant.Reader].
func (r *Reader) TenantKeysByID(ctx context.Context, ids []blob.KeyID) ([]tenant.Key, error) {
	byID := map[blob.KeyID]tenant.Key{}
	for chunk := range slices.Chunk(ids, idsPerQuery) {
		args := make([]any, idsPerQuery)
		for i := range args {
			args[i] = chunk[i%len(chunk)].String() // a short chunk is repeated
		}

		found, err := r.tenantKeys(ctx, amongIDs, args...)
		if err != nil {
			return nil, err
		}
		for _, k := range found {
			byID[k.ID] = k
		}
	}

	var keys []tenant.Key
	for _, id := range ids {
		if k, ok := byID[id]; ok {
			keys = append(keys, k)
		}
	}
	return keys, nil
}

func (r *Reader) tenantKey(ctx context.Context, condition, value string) (tenant.Key, error) {
	found, err := r.tenantKeys(ctx, "WHERE "+condition, value)
	if err != nil {
		return tenant.Key{}, err
	}
	if len(found) == 0 {
		return tenant.Key{}, audit.ErrNotFound
	}
	return found[0], nil
}

func (r *Reader) tenantKeys(ctx context.Context, clauses string, args ...any) (out []tenant.Key, err error) {
	err = r.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var id string
		var record []byte
		if err := rows.Scan(&id, &record); err != nil {
			return err
		}

		var k tenant.Key
		if json.Unmarshal(record, &k) != nil || !k.Sound() {
			return fmt.Errorf("%w: tenant key %s cannot be read", audit.ErrTampered, id)
		}
		out = append(out, k)
		return nil
	}, "SELECT id, record FROM tenant_key "+clauses, args...)

	return out, err
}

// TenantActivity implements [kms.Storage].
func (r *Reader) TenantActivity(ctx context.Context, id blob.KeyID, p activity.Period) (out []activity.Use, err error) {
	err = r.db.Each(ctx, func(rows *sql.Rows) error {
		var u activity.Use
		var first, last int64
		err := rows.Scan(&u.Requester, &u.Action, &u.Count, &first, &last)
		u.First = time.Unix(first, 0).UTC()
		u.Last = time.Unix(last, 0).UTC()
		out = append(out, u)
		return err
	}, `SELECT requester, action, CAST(sum(n) AS BIGINT), min(first_at), max(last_at) FROM tenant_use_day
		WHERE tenant = ? AND day >= ? AND day <= ? GROUP BY requester, action ORDER BY requester, action`,
		id.String(), int64(p.From), int64(p.To))

	return out, err
}

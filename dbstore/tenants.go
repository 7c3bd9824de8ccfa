package dbstore

import (
	"context"
	"database/sql"
	"encoding/json/v2"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/audit/activity"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

func (t *tx) putTenantKey(p tenant.Put) error {
	k, id := p.Key, p.Key.ID.String()
	record, err := json.Marshal(k, json.Deterministic(true))
	if err != nil {
		return err
	}
	ends := int64(math.MaxInt64)
	if !k.DestroyAt.IsZero() {
		ends = k.DestroyAt.Unix()
	}
	if p.Limit > 0 {
		var n int
		if err := t.row([]any{&n}, "SELECT count(*) FROM tenant_key WHERE family = ? AND ends > ?", k.Family, p.At.Unix()); err != nil {
			return err
		}
		if n >= p.Limit {
			return fmt.Errorf("%w: the family is full", audit.ErrConflict)
		}
	}
	if k.Revision == 1 {
		err = t.cas("INSERT INTO tenant_key (id, family, revision, ends, record) VALUES (?, ?, 1, ?, ?) ON CONFLICT DO NOTHING",
			id, k.Family, ends, string(record))
	} else {
		err = t.cas("UPDATE tenant_key SET revision = ?, ends = ?, record = ? WHERE id = ? AND family = ? AND revision = ?",
			int64(k.Revision), ends, string(record), id, k.Family, int64(k.Revision-1))
	}
	if err != nil {
		return err
	}
	if _, err := t.exec("DELETE FROM tenant_name WHERE tenant = ?", id); err != nil {
		return err
	}
	if ends <= p.At.Unix() { // a destroyed key that is restored
		return nil
	}
	for _, name := range k.Names {
		const free = "DELETE FROM tenant_name WHERE name = ? AND (SELECT ends FROM tenant_key WHERE id = tenant_name.tenant) <= ?"
		if _, err := t.exec(free, name, p.At.Unix()); err != nil {
			return err
		}
		if _, err := t.exec("INSERT INTO tenant_name (name, tenant) VALUES (?, ?)", name, id); err != nil {
			return err
		}
	}
	return nil
}

// countTenantUses counts the uses whose notes name a tenant key.
func countTenantUses(t *tx, p audit.IndexUses) error {
	counts := map[[3]string]int64{}
	for i := range p.List {
		if id := p.List[i].Note.Get(tenant.NoteName); id != "" {
			counts[[3]string{id, p.List[i].Action, p.List[i].Requester}]++
		}
	}
	for who, n := range counts {
		if _, err := t.exec(`INSERT INTO tenant_use_day (tenant, day, action, requester, n, first_at, last_at) VALUES (?, ?, ?, ?, ?, ?, ?)
			ON CONFLICT (tenant, day, action, requester) DO UPDATE SET n = tenant_use_day.n + excluded.n, last_at = excluded.last_at`,
			who[0], int64(activity.DayOf(p.At)), who[1], who[2], n, p.At.Unix(), p.At.Unix()); err != nil {
			return err
		}
	}
	return nil
}

// TenantKey implements [tenant.Reader].
func (r UseReader) TenantKey(ctx context.Context, id blob.KeyID) (tenant.Key, error) {
	return r.tenantKey(ctx, "id = ?", id.String())
}

// TenantKeyNamed implements [tenant.Reader].
func (r UseReader) TenantKeyNamed(ctx context.Context, name string) (tenant.Key, error) {
	return r.tenantKey(ctx, "id = (SELECT tenant FROM tenant_name WHERE name = ?)", name)
}

// TenantKeys implements [tenant.Reader].
func (r UseReader) TenantKeys(ctx context.Context, family string) ([]tenant.Key, error) {
	if family == "" {
		return r.tenantKeys(ctx, "ORDER BY id")
	}
	return r.tenantKeys(ctx, "WHERE family = ? ORDER BY id", family)
}

// idsPerQuery is fixed, so that a list of any length uses one prepared statement.
const idsPerQuery = 32

var amongIDs = "WHERE id IN (?" + strings.Repeat(", ?", idsPerQuery-1) + ")"

// TenantKeysByID implements [tenant.Reader].
func (r UseReader) TenantKeysByID(ctx context.Context, ids []blob.KeyID) ([]tenant.Key, error) {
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

func (r UseReader) tenantKey(ctx context.Context, condition, value string) (tenant.Key, error) {
	found, err := r.tenantKeys(ctx, "WHERE "+condition, value)
	if err != nil {
		return tenant.Key{}, err
	}
	if len(found) == 0 {
		return tenant.Key{}, audit.ErrNotFound
	}
	return found[0], nil
}

func (r UseReader) tenantKeys(ctx context.Context, clauses string, args ...any) (out []tenant.Key, err error) {
	err = r.s.each(ctx, func(rows *sql.Rows) error {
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
func (r UseReader) TenantActivity(ctx context.Context, id blob.KeyID, p activity.Period) (out []activity.Use, err error) {
	err = r.s.each(ctx, func(rows *sql.Rows) error {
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

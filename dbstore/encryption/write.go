package encryption

import (
	"encoding/json/v2"
	"fmt"
	"math"

	"chancery/audit"
	"chancery/audit/activity"
	"chancery/dbstore"
	"chancery/kms/tenant"
)

func putTenantKey(t *dbstore.Tx, p tenant.Put) error {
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
		if err := t.Row([]any{&n}, "SELECT count(*) FROM tenant_key WHERE family = ? AND ends > ?", k.Family, p.At.Unix()); err != nil {
			return err
		}
		if n >= p.Limit {
			return fmt.Errorf("%w: the family is full", audit.ErrConflict)
		}
	}

	if k.Revision == 1 {
		err = t.CAS("INSERT INTO tenant_key (id, family, revision, ends, record) VALUES (?, ?, 1, ?, ?) ON CONFLICT DO NOTHING",
			id, k.Family, ends, string(record))
	} else {
		err = t.CAS("UPDATE tenant_key SET revision = ?, ends = ?, record = ? WHERE id = ? AND family = ? AND revision = ?",
			int64(k.Revision), ends, string(record), id, k.Family, int64(k.Revision-1))
	}
	if err != nil {
		return err
	}

	if _, err := t.Exec("DELETE FROM tenant_name WHERE tenant = ?", id); err != nil {
		return err
	}
	if ends <= p.At.Unix() { // a destroyed key that is restored
		return nil
	}

	for _, name := range k.Names {
		const free = "DELETE FROM tenant_name WHERE name = ? AND (SELECT ends FROM tenant_key WHERE id = tenant_name.tenant) <= ?"
		if _, err := t.Exec(free, name, p.At.Unix()); err != nil {
			return err
		}
		if _, err := t.Exec("INSERT INTO tenant_name (name, tenant) VALUES (?, ?)", name, id); err != nil {
			return err
		}
	}

	return nil
}

// countTenantUses counts the uses whose notes name a tenant key.
func countTenantUses(t *dbstore.Tx, p audit.IndexUses) error {
	counts := map[[3]string]int64{}
	for i := range p.List {
		if id := p.List[i].Note.Get(tenant.NoteName); id != "" {
			counts[[3]string{id, p.List[i].Action, p.List[i].Requester}]++
		}
	}

	for who, n := range counts {
		if err := t.Put(`INSERT INTO tenant_use_day (tenant, day, action, requester, n, first_at, last_at) VALUES (?, ?, ?, ?, ?, ?, ?)
			ON CONFLICT (tenant, day, action, requester) DO UPDATE SET n = tenant_use_day.n + excluded.n, last_at = excluded.last_at`,
			who[0], int64(activity.DayOf(p.At)), who[1], who[2], n, p.At.Unix(), p.At.Unix()); err != nil {
			return err
		}
	}

	return nil
}

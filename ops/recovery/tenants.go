package recovery

import (
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/internal/p11object"
	"chancery/kms/tenant"
)

// tenantKeys repeats a change of tenant keys. No officer signed it, but they approved the family, and leaving a key out would lock
// its data away. A key that the database has never ends up with more access than it had there, except for names, which are listed.
func (r *run) tenantKeys(e *entry) (change, error) {
	var puts []tenant.Put
	for _, row := range e.rows {
		if p, ok := row.(tenant.Put); ok && p.Key.Sound() {
			puts = append(puts, p)
		}
	}
	if len(puts) == 0 || tenant.Digest(puts) != e.digest(audit.TagSubject) {
		return change{}, errMismatch
	}
	var c change
	for i := range puts {
		k := &puts[i].Key
		stored, err := r.db.Tenants.TenantKey(r.ctx, k.ID)
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return change{}, errors.Join(audit.ErrUnavailable, err)
		}
		previous, written := r.tenants[k.ID] // the pass may have cancelled the destruction that the database has
		if !written {
			previous = stored
		}
		if err == nil {
			if previous.State(e.Time) == tenant.Destroyed {
				return change{}, errMismatch
			}
			r.keepWithdrawals(k, stored)
		}
		k.Revision = previous.Revision + 1
		puts[i].At = e.Time
		c.rows = append(c.rows, puts[i])
		c.says = fmt.Sprintf("tenant key %s of %s: %s", k.Name(), k.Family, e.text(audit.TagState))
	}
	digest := tenant.Digest(puts)
	e.set(audit.TagSubject, digest[:])
	c.then = func(uint64) {
		for _, p := range puts {
			r.tenants[p.Key.ID] = p.Key
		}
	}
	return c, nil
}

// keepWithdrawals narrows a record of the journal to what the database allows. A cancelled destruction is repeated, because the key
// would otherwise end; it stays disabled.
func (r *run) keepWithdrawals(k *tenant.Key, stored tenant.Key) {
	if stored.Disabled && !k.Disabled {
		r.notBack("that tenant key %s was enabled; it stays disabled: chancery encryption tenant enable %s", k.Name(), k.ID)
	}
	if stored.Oldest > max(1, k.Oldest) {
		r.notBack("that min_decryption_version of tenant key %s was lowered; it stays %d", k.Name(), stored.Oldest)
	}
	k.Disabled = k.Disabled || stored.Disabled
	k.Held = k.Held || stored.Held
	k.Oldest = max(k.Oldest, stored.Oldest)
	k.Creator = stored.Creator
	k.MACOnly = stored.MACOnly
	if stored.Object == nil || stored.Object.Kind != p11object.Data { // only a data object changes
		k.Object = stored.Object
	}
	k.Versions = append(stored.Versions, k.Versions[min(stored.Latest(), k.Latest()):]...)
}

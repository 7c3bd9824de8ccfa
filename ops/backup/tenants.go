package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/audit"
	"chancery/kms"
	"chancery/kms/tenant"
)

func (m *Manifest) checkTenants() error {
	for _, k := range m.Tenants {
		if !k.Sound() {
			return fmt.Errorf("tenant key %s is incomplete", k.ID)
		}
	}
	return nil
}

// dropDestroyedValues keeps manifests from growing with the data objects that programs have destroyed, whose records stay for good.
// It waits for two years, as a clock that is one ahead must not drop a value that could still come back.
func dropDestroyedValues(keys []tenant.Key, now time.Time) {
	for _, k := range keys {
		if k.Object != nil && k.State(now.AddDate(-2, 0, 0)) == tenant.Destroyed {
			k.Object.Sealed = nil
		}
	}
}

// restoredTenants returns the records for a new ledger. The destroyed ones are among them, so that they stay so. A destruction may
// have been cancelled since the manifest, so there is time to cancel it again.
func (m *Manifest) restoredTenants(now time.Time) []tenant.Key {
	holder := map[string]tenant.Key{} // a key that is destroyed, or was while the clock was ahead, can list another's name
	for _, k := range m.Tenants {
		for _, name := range k.Names {
			other, taken := holder[name]
			if !taken || k.DestroyAt.IsZero() || !other.DestroyAt.IsZero() && other.DestroyAt.Before(k.DestroyAt) {
				holder[name] = k
			}
		}
	}
	soonest := now.UTC().Truncate(time.Second).AddDate(0, 0, 7)
	var out []tenant.Key
	for _, k := range m.Tenants {
		k.Revision = 1
		if k.State(m.Made) == tenant.Doomed && k.DestroyAt.Before(soonest) {
			k.DestroyAt = soonest
		}
		for _, name := range k.Names {
			if holder[name].ID != k.ID {
				k.GiveUp(name)
			}
		}
		out = append(out, k)
	}
	return out
}

// RestoreTenants gives the predecessor's tenant keys their records again, each with an entry.
func (m *Manifest) RestoreTenants(ctx context.Context, ledger *audit.Ledger, now time.Time) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(audit.MaxUses) // they share commits
	for _, k := range m.restoredTenants(now) {
		g.Go(func() error {
			entry, rows := tenant.Entry(tenant.Restored, "", "restored from "+m.Origin, tenant.Put{Key: k, At: m.Made})
			if _, err := ledger.Append(ctx, entry, rows...); err != nil {
				return fmt.Errorf("restoring tenant key %s: %w", k.Name(), err)
			}
			return nil
		})
	}
	return g.Wait()
}

// lackingTenants says what the age of the manifest means for tenant keys, if there can be any.
func (m *Manifest) lackingTenants() []string {
	isFamily := func(p manifestPolicy) bool {
		rules, _ := kms.ReadPolicy([]byte(p.JSON)) // one that cannot be read has no family
		return p.Kind == kms.PolicyKind && rules.Family != nil
	}
	if !slices.ContainsFunc(m.Policies, isFamily) {
		return nil
	}
	return []string{"changes of tenant keys after " + m.Made.UTC().Format(time.RFC3339) + ": keys that were disabled or deleted " +
		"since then work again, cancelled destructions go ahead in 7 days or later, " +
		"and a newer key needs chancery encryption tenant recover, or if it is of PKCS #11, to be generated again under its label"}
}

package kms

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/feature"
	"chancery/kms/tenant"
)

func manifestMember() *feature.ManifestMember {
	return &feature.ManifestMember{Name: "tenant_keys", Decode: feature.DecodesAs[manifestTenants], Lacks: lackingTenants}
}

// manifestTenants are the tenant keys in a manifest, also the destroyed ones.
type manifestTenants []tenant.Key

func (s storedTenants) backup(ctx context.Context, made time.Time) (feature.ManifestItems, error) {
	keys, err := s.rows.TenantKeys(ctx, "")
	if err != nil {
		return nil, fmt.Errorf("tenant keys for the manifest: %w", err)
	}

	dropDestroyedValues(keys, made)
	return manifestTenants(keys), nil
}

// Len implements [feature.ManifestItems].
func (m manifestTenants) Len() int { return len(m) }

// Check implements [feature.ManifestItems].
func (m manifestTenants) Check() error {
	for _, k := range m {
		if !k.Sound() {
			return fmt.Errorf("tenant key %s is incomplete", k.ID)
		}
	}
	return nil
}

// dropDestroyedValues keeps manifests from growing with the data objects that programs have destroyed, whose records stay for good. It
// waits for two years, as a clock that is one year ahead must not drop a value that could still come back.
func dropDestroyedValues(keys []tenant.Key, now time.Time) {
	for _, k := range keys {
		if k.Object != nil && k.State(now.AddDate(-2, 0, 0)) == tenant.Destroyed {
			k.Object.Encrypted = nil
		}
	}
}

// restored returns the records for a new audit log. The destroyed keys are among them, so that they stay destroyed. A destruction may have
// been cancelled since the manifest, so there is time to cancel it again.
func (m manifestTenants) restored(made, now time.Time) []tenant.Key {
	holder := map[string]tenant.Key{} // a key that is destroyed, or was while the clock was ahead, can list another's name
	for _, k := range m {
		for _, name := range k.Names {
			other, taken := holder[name]
			if !taken || k.DestroyAt.IsZero() || !other.DestroyAt.IsZero() && other.DestroyAt.Before(k.DestroyAt) {
				holder[name] = k
			}
		}
	}

	soonest := now.UTC().Truncate(time.Second).AddDate(0, 0, 7)
	var out []tenant.Key
	for _, k := range m {
		k.Revision = 1
		if k.State(made) == tenant.Doomed && k.DestroyAt.Before(soonest) {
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

// Restore gives the predecessor's tenant keys their records again, each with an entry.
func (m manifestTenants) Restore(ctx context.Context, to feature.Restoration) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(audit.MaxUses) // the records share commits

	for _, k := range m.restored(to.Made, to.Now) {
		g.Go(func() error {
			entry, rows := tenant.Entry(tenant.Restored, "", "restored from "+to.Origin, tenant.Put{Key: k, At: to.Made})
			if _, err := to.Ledger.Append(ctx, entry, rows...); err != nil {
				return fmt.Errorf("restoring tenant key %s: %w", k.Name(), err)
			}
			return nil
		})
	}

	return g.Wait()
}

// lackingTenants says what the age of the manifest means for tenant keys, if there can be any.
func lackingTenants(made time.Time, policies []policy.Document) []string {
	isFamily := func(p policy.Document) bool {
		rules, _ := ReadPolicy(p.JSON) // a policy that cannot be read has no family
		return p.Kind == PolicyKind && rules.Family != nil
	}
	if !slices.ContainsFunc(policies, isFamily) {
		return nil
	}
	return []string{"changes of tenant keys after " + made.UTC().Format(time.RFC3339) + ": keys that were disabled or deleted " +
		"since then work again, cancelled destructions go ahead in 7 days or later, " +
		"and a newer key needs chancery encryption tenant recover, or if it is of PKCS #11, to be generated again under its label"}
}

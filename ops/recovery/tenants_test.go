package recovery

import (
	"context"
	"errors"
	"testing"
	"time"

	"chancery/audit"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// oneTenant is a database that is left with one key.
type oneTenant struct {
	tenant.Reader
	key tenant.Key
}

func (db oneTenant) TenantKey(context.Context, blob.KeyID) (tenant.Key, error) { return db.key, nil }

func TestAJournalNeverWidensAStoredTenantKey(t *testing.T) {
	now := time.Now().UTC().Truncate(time.Second)
	enabled := tenant.Key{ID: blob.NewTenantID(), Family: "customers", Revision: 9, Versions: []tenant.Version{{Family: 1}, {Family: 1}}}
	doomed := enabled
	doomed.Revision = 2
	doomed.Disabled = true
	doomed.Oldest = 2
	doomed.DestroyAt = now.Add(time.Hour)
	replay := func(at time.Time, journaled tenant.Key) (*run, change, error) {
		r := &run{ctx: t.Context(), db: Database{Tenants: oneTenant{key: doomed}}}
		lost, _ := tenant.Entry(tenant.Started, "", "", tenant.Put{Key: enabled})
		c, err := r.tenantKeys(&entry{Leaf: audit.Leaf{Time: at, Fields: lost.Fields.Sorted()}, rows: rows{tenant.Put{Key: journaled}}})
		return r, c, err
	}

	r, c, err := replay(now, enabled)
	if err != nil {
		t.Fatal(err)
	}
	if k := c.rows[0].(tenant.Put).Key; k.State(now.AddDate(1, 0, 0)) != tenant.Disabled || k.Oldest != 2 || k.Revision != 3 {
		t.Errorf("a key whose destruction was cancelled comes back as %+v", k)
	}
	if len(r.NotBack) != 2 {
		t.Errorf("the officers are told %q", r.NotBack)
	}
	if _, _, err := replay(now.Add(2*time.Hour), enabled); !errors.Is(err, errMismatch) {
		t.Errorf("a change after the destruction: %v", err)
	}
	if _, _, err := replay(now, doomed); !errors.Is(err, errMismatch) {
		t.Errorf("a row that its entry does not describe: %v", err)
	}
}

func TestChangesAfterACancelledDestructionAreRepeated(t *testing.T) {
	now := time.Now().UTC().Truncate(time.Second)
	stored := tenant.Key{ID: blob.NewTenantID(), Family: "customers", Revision: 2, Versions: []tenant.Version{{Family: 1}}, Disabled: true}
	cancelled, held := stored, stored
	stored.DestroyAt = now.Add(time.Hour)
	held.Held = true
	r := &run{ctx: t.Context(), db: Database{Tenants: oneTenant{key: stored}}, tenants: map[blob.KeyID]tenant.Key{}}
	for day, k := range []tenant.Key{cancelled, held} {
		lost, _ := tenant.Entry(tenant.Changed, "", "", tenant.Put{Key: k})
		leaf := audit.Leaf{Time: now.AddDate(0, 0, day), Fields: lost.Fields.Sorted()}
		c, err := r.tenantKeys(&entry{Leaf: leaf, rows: rows{tenant.Put{Key: k}}})
		if err != nil {
			t.Fatalf("the change of day %d: %v", day, err)
		}
		c.then(0)
	}
	if k := r.tenants[stored.ID]; !k.Held || k.Revision != 4 {
		t.Errorf("it comes back as %+v", k)
	}
}

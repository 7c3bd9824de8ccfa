package kms

import (
	"context"
	"errors"
	"testing"
	"time"

	"chancery/audit"
	"chancery/feature/recoverypolicy"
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

	var told []string
	report := recoverypolicy.Report{NotBack: func(format string, _ ...any) { told = append(told, format) }}
	replay := func(at time.Time, journaled tenant.Key) (recoverypolicy.Change, error) {
		lost, _ := tenant.Entry(tenant.Started, "", "", tenant.Put{Key: enabled})
		e := &recoverypolicy.Entry{
			Time: at, Fields: lost.Fields.Sorted(), Rows: []audit.RowChange{tenant.Put{Key: journaled}},
		}
		return Stored(oneTenant{key: doomed}).Replayers()[audit.OpTenantKey](t.Context(), e, report)
	}

	c, err := replay(now, enabled)
	if err != nil {
		t.Fatal(err)
	}
	if k := c.Rows[0].(tenant.Put).Key; k.State(now.AddDate(1, 0, 0)) != tenant.Disabled || k.Oldest != 2 || k.Revision != 3 {
		t.Errorf("a key whose destruction was cancelled comes back as %+v", k)
	}
	if len(told) != 2 {
		t.Errorf("the officers are told %q", told)
	}
	if _, err := replay(now.Add(2*time.Hour), enabled); !errors.Is(err, recoverypolicy.ErrMismatch) {
		t.Errorf("a change after the destruction: %v", err)
	}
	if _, err := replay(now, doomed); !errors.Is(err, recoverypolicy.ErrMismatch) {
		t.Errorf("a row that its entry does not describe: %v", err)
	}
}

func TestChangesAfterACancelledDestructionAreRepeated(t *testing.T) {
	now := time.Now().UTC().Truncate(time.Second)
	stored := tenant.Key{ID: blob.NewTenantID(), Family: "customers", Revision: 2, Versions: []tenant.Version{{Family: 1}}, Disabled: true}
	cancelled, held := stored, stored
	stored.DestroyAt = now.Add(time.Hour)
	held.Held = true

	pass := &tenantPass{left: oneTenant{key: stored}, written: map[blob.KeyID]tenant.Key{}}
	for day, k := range []tenant.Key{cancelled, held} {
		lost, _ := tenant.Entry(tenant.Changed, "", "", tenant.Put{Key: k})
		leaf := audit.Leaf{Time: now.AddDate(0, 0, day), Fields: lost.Fields.Sorted()}
		c, err := pass.replay(t.Context(), &recoverypolicy.Entry{Leaf: leaf, Rows: []audit.RowChange{tenant.Put{Key: k}}},
			recoverypolicy.Report{})
		if err != nil {
			t.Fatalf("the change of day %d: %v", day, err)
		}
		c.Then(0)
	}

	if k := pass.written[stored.ID]; !k.Held || k.Revision != 4 {
		t.Errorf("it comes back as %+v", k)
	}
}

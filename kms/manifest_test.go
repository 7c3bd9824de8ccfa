package kms

import (
	"testing"
	"time"

	"chancery/kms/blob"
	"chancery/kms/tenant"
)

func TestARestoreNeitherRevivesNorEndsATenantKey(t *testing.T) {
	made := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	now := made.AddDate(0, 1, 0)
	key := func(destroyAt time.Time) tenant.Key {
		return tenant.Key{ID: blob.NewTenantID(), Names: []string{"t-1"}, Versions: []tenant.Version{{Family: 1}}, DestroyAt: destroyAt}
	}
	restored := manifestTenants{key(made), key(time.Time{}), key(made.Add(time.Hour))}.restored(made, now)
	for i, want := range []tenant.State{tenant.Destroyed, tenant.Enabled, tenant.Doomed} {
		if k := restored[i]; k.State(now) != want || (len(k.Names) == 1) != (want == tenant.Enabled) {
			t.Errorf("key %d is %s with the names %v", i, k.State(now), k.Names)
		}
	}
}

func TestAManifestKeepsTheValuesThatCanComeBack(t *testing.T) {
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	for destroyAt, want := range map[time.Time]int{{}: 1, now.AddDate(-1, 0, 0): 1, now.AddDate(-2, 0, 0): 0} {
		keys := []tenant.Key{{}, {DestroyAt: destroyAt, Object: &tenant.Object{Encrypted: []byte{1}}}}
		dropDestroyedValues(keys, now)
		if got := len(keys[1].Object.Encrypted); got != want {
			t.Errorf("destroyed at %s: a value of %d bytes, want %d", destroyAt, got, want)
		}
	}
}

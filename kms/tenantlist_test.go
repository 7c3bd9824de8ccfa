package kms_test

import (
	"fmt"
	"slices"
	"testing"

	"chancery/kms"
	"chancery/test/kit/kmstest"
)

// newLargeFamily has room for many keys, and confines the shop by two entries.
func newLargeFamily(t *testing.T) family {
	f := newFamily(t)
	f.SetPolicies(kmstest.Policy("customers", `{"vendor_backup": true, "family": {"names": ["t-*"], "creators": ["machine:*"],
		"only": {"machine:shop": ["t-shop-*", "t-shop-1*", "t-b", "t-c"], "machine:sh*": ["t-s*", "t-b"]}}}`))
	return f
}

// wantPages reads a list in pages of two, and compares its names. A key without one is "-".
func (f family) wantPages(who kms.Caller, want ...string) {
	f.t.Helper()
	var got []string
	for q, more := (kms.TenantQuery{Limit: 2}), true; more; {
		var page []kms.TenantDescription
		var err error
		page, more, err = f.Tenants.List(f.t.Context(), who.Principal, q)
		f.succeeds(err)

		for _, k := range page {
			if k.Name == k.ID {
				k.Name = "-"
			}
			got = append(got, k.Name)
			q.After = k.ID
		}
	}

	if !slices.Equal(got, want) {
		f.t.Errorf("%s lists %q, want %q", who.Name, got, want)
	}
}

func TestPagesFollowEveryChange(t *testing.T) {
	f, ctx := newLargeFamily(t), t.Context()
	f.wantPages(user)

	for _, name := range []string{"t-shop-2", "t-c", "t-a", "t-shop-1", "t-b", "t-z", ""} {
		f.create(maker, name)
	}
	f.create(confined, "")
	f.wantPages(user, "-", "-", "t-a", "t-b", "t-c", "t-shop-1", "t-shop-2", "t-z")
	f.wantPages(confined, "-", "t-b", "t-shop-1", "t-shop-2")

	// The entry of a move names only the key that gets the name.
	f.succeeds(f.Tenants.MoveName(ctx, maker, "t-shop-1", "t-z"))
	f.succeeds(f.Tenants.AddName(ctx, maker, "t-b", "t-shop-3"))
	f.wantPages(user, "-", "-", "-", "t-a", "t-b", "t-c", "t-shop-2", "t-z")
	f.wantPages(confined, "-", "t-b", "t-z", "t-shop-2")

	page := kms.NamePage{After: "t-b", Limit: 3, Wanted: func(string) bool { return true }}
	names, err := f.Tenants.Names(ctx, confined.Principal, page)
	if want := []string{"t-shop-1", "t-shop-2", "t-shop-3"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("the names after t-b are %q, %v; want %q", names, err, want)
	}
}

func TestAPageReadsNoOtherRecord(t *testing.T) {
	f, ctx := newLargeFamily(t), t.Context()
	for i := range 5 {
		f.create(maker, fmt.Sprint("t-", i))
	}
	f.create(maker, "t-shop-1")
	f.wantPages(confined, "t-shop-1")

	// Reading this record now fails.
	kmstest.Exec(t, f.Fixture, `UPDATE tenant_key SET record = '' WHERE id = (SELECT tenant FROM tenant_name WHERE name = 't-4')`)
	f.create(maker, "t-shop-2")

	f.wantPages(confined, "t-shop-1", "t-shop-2")
	if page, more, err := f.Tenants.List(ctx, user.Principal, kms.TenantQuery{Limit: 2}); err != nil || len(page) != 2 || !more {
		t.Errorf("the first page has %d keys, more: %v, %v; want 2 and more", len(page), more, err)
	}
	if keys, err := f.Tenants.WithOfficersKeys(ctx, user.Principal, kms.KeyPage{Limit: 2}); err != nil || len(keys) != 2 {
		t.Errorf("the first page of all keys has %d, %v; want 2", len(keys), err)
	}
}

func TestAListCatchesUpAfterManyChanges(t *testing.T) {
	f := newLargeFamily(t)
	f.wantPages(confined)

	// These are more events than are worth following for so small a family.
	f.create(maker, "t-shop-1")
	for i := range 100 {
		f.create(maker, fmt.Sprint("t-", i))
	}
	f.wantPages(confined, "t-shop-1")

	f.create(maker, "t-shop-2")
	f.wantPages(confined, "t-shop-1", "t-shop-2")
}

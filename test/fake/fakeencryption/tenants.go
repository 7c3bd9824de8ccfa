package fakeencryption

import (
	"context"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/internal/p11object"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/tenant"
)

// Tenants has one tenant key. Text appears wherever programs could have put something.
type Tenants struct{ Text string }

// TenantID is that of the one tenant key.
const TenantID = "0b7c1d2e-3f40-4a5b-8c6d-7e8f90a1b2c3"

func (s Tenants) tenant() kms.TenantDescription {
	return kms.TenantDescription{
		Object: &object.Attributes,

		ID: TenantID, Name: "tenant-42", Names: []string{"tenant-42", "prod/Orders"}, Family: "orders", State: tenant.Doomed,
		Creator: "machine:app" + s.Text, Description: s.Text, Versions: []time.Time{when, when}, Oldest: 2,
		DestroyAt: when.AddDate(1, 0, 0),
		Uses:      []activity.Use{{Requester: "machine:app" + s.Text, Action: "encrypt", Count: 3, First: when, Last: when}},
	}
}

// List always has a next page.
func (s Tenants) List(context.Context, admin.Principal, kms.TenantQuery) ([]kms.TenantDescription, bool, error) {
	return []kms.TenantDescription{s.tenant()}, true, nil
}

// Show knows every key.
func (s Tenants) Show(_ context.Context, p admin.Principal, _ string, _ activity.Period) (kms.TenantDescription, error) {
	if !p.May(rbac.ReadKeys, rbac.Resource{Key: s.tenant().Family}) {
		return kms.TenantDescription{}, kms.Refuse(refusal.NoSuchItem, "there is no such tenant key that you may read")
	}
	return s.tenant(), nil
}

// Do succeeds, unless the act is a crypto officer's and the caller's role does not cover the family.
func (s Tenants) Do(_ context.Context, c kms.Caller, act kms.TenantAct, _ kms.TenantRequest) (kms.TenantDescription, error) {
	if act.Permission() == rbac.ManageKeys {
		return s.tenant(), c.Require(rbac.ManageKeys, rbac.Resource{Key: s.tenant().Family})
	}
	return s.tenant(), nil
}

// Objects has one AES key.
type Objects struct{}

var object = p11object.Object{Key: TenantID,
	Kind: p11object.AES, Label: "orders", Size: 32, ID: []byte{1}, Flags: map[p11object.Flag]bool{p11object.Wrap: false}}

// List lists the key.
func (Objects) List(context.Context, admin.Principal, string, string) (p11object.List, error) {
	return p11object.List{Objects: []p11object.Object{object}, Warnings: []string{"AES will fail"}}, nil
}

// Create returns the key.
func (Objects) Create(context.Context, kms.Caller, p11object.New) (p11object.Object, error) {
	return object, nil
}

// Read returns a value.
func (Objects) Read(context.Context, kms.Caller, p11object.Read) (p11object.Result, error) {
	return p11object.Result{Data: []byte("value"), Version: 1, Entry: 7}, nil
}

// Use returns its input.
func (Objects) Use(_ context.Context, _ kms.Caller, in p11object.Use) (p11object.Result, error) {
	return p11object.Result{Data: in.Data, Version: 1, Entry: 7}, nil
}

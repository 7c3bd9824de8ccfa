package fakesealing

import (
	"context"
	"time"

	"chancery/admin"
	"chancery/audit/activity"
	"chancery/kms"
	"chancery/kms/tenant"
)

// Tenants has one tenant key. Text appears wherever programs could have put something.
type Tenants struct{ Text string }

// TenantID is that of the one tenant key.
const TenantID = "0b7c1d2e-3f40-4a5b-8c6d-7e8f90a1b2c3"

func (s Tenants) tenant() kms.TenantDescription {
	return kms.TenantDescription{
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
func (s Tenants) Show(context.Context, admin.Principal, string, activity.Period) (kms.TenantDescription, error) {
	return s.tenant(), nil
}

// Do succeeds.
func (s Tenants) Do(context.Context, kms.Caller, kms.TenantAct, kms.TenantRequest) (kms.TenantDescription, error) {
	return s.tenant(), nil
}

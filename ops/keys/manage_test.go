package keys_test

import (
	"context"
	"errors"
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/ops/keys"
	"chancery/test/fake/fakeencryption"
	"chancery/test/kit/expect"
)

// changes counts what reaches the cluster.
type changes struct{ n int }

func (c *changes) Disable(context.Context, string, string) error  { c.n++; return nil }
func (c *changes) Enable(context.Context, string, string) error   { c.n++; return nil }
func (c *changes) Describe(context.Context, string, string) error { c.n++; return nil }

var twoVersions = fakeencryption.KeyService(func() (all []hsmstore.KeyInfo) {
	for _, name := range []string{"orders", "orders.v2"} {
		all = append(all, hsmstore.KeyInfo{Name: name, Purpose: audit.PurposeEncryption, Algorithm: "AES-256", State: hsmstore.KeyUsable})
	}
	return all
})

func TestOnlyTheRoleOfAKeyOrItsVersionChangesIt(t *testing.T) {
	for _, c := range []struct {
		by      admin.Principal
		name    string
		allowed bool
	}{
		{withRole(rbac.CryptoOfficer, ""), "orders.v2", true},
		{withRole(rbac.CryptoOfficer, "orders"), "orders", true},
		{withRole(rbac.CryptoOfficer, "orders"), "orders.v2", true},
		{withRole(rbac.CryptoOfficer, "orders.v2"), "orders.v2", true},
		{withRole(rbac.CryptoOfficer, "orders.v2"), "orders", false},
		{withRole(rbac.CryptoOfficer, "other"), "orders.v2", false},
		{withRole(rbac.CryptoOfficer, ""), "orders.v3", false},
		{withRole(rbac.Auditor, ""), "orders", false},
	} {
		cluster := &changes{}
		m := keys.Manager{Keys: twoVersions, Switch: cluster}
		err := errors.Join(
			m.Disable(t.Context(), c.by, c.name, "test"), m.Enable(t.Context(), c.by, c.name, "test"),
			m.Describe(t.Context(), c.by, c.name, "x"))

		what := c.by.Assignments[0].String() + " changes " + c.name
		expect.Equal(t, what, err == nil, c.allowed)
		expect.Equal(t, what+" in the cluster", cluster.n > 0, c.allowed)
	}
}

func TestCSRNeedsARoleForExactlyThatName(t *testing.T) {
	officer := withRole(rbac.CryptoOfficer, "orders")
	expect.Outcome(t, "its own key", twoVersions.MaySignCSR(officer, "orders"), "")
	expect.Outcome(t, "a version of it", twoVersions.MaySignCSR(officer, "orders.v2"), "there is no key")
	expect.Outcome(t, "an auditor", twoVersions.MaySignCSR(withRole(rbac.Auditor, ""), "orders"), "keys.manage")
}

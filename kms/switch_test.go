package kms_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/test/kit/expect"
	"chancery/test/kit/kmstest"
)

func TestTheNameOfAKeySwitchesAllItsVersions(t *testing.T) {
	t.Parallel()
	f, ctx := kmstest.New(t, kmstest.EncryptionKey("orders"), kmstest.EncryptionKey("orders.v2"), kmstest.EncryptionKey("orders.v3")),
		t.Context()
	keys := f.Switch(f.HSM.Lifecycle)
	seals := func(after string, code refusal.Code) {
		t.Helper()
		_, err := f.Encrypt(ctx, administrator, "orders", nil, unbound)
		want(t, "sealing after "+after, code, err)
	}
	f.SetPolicies(kmstest.Policy("orders", `{"vendor_backup": true, "oldest_version": 2}`))
	want(t, "disabling", "", keys.Disable(ctx, "orders", "a leak"))
	seals("the key was disabled, with version 1 retired", refusal.KeyDisabled)
	listed := must(f.Show(ctx, administrator.Principal, "orders"))
	if listed.Enabled || listed.Versions[0].State != kms.Retired {
		t.Errorf("it is listed as %+v", listed)
	}
	if listed.Versions[1].Destroyable.IsZero() || listed.Versions[2].Destroyable.IsZero() {
		t.Errorf("a stopped version has no waiting time: %+v", listed)
	}
	want(t, "destroying before the waiting time ends", refusal.WrongState, f.CheckDestroy(ctx, "orders.v3"))
	retire := change(kms.PolicyKind, "orders", `{"vendor_backup": true, "oldest_version": 3}`)
	expect.Contains(t, "the warnings", strings.Join(phrase.Strings(must(f.Warnings(ctx, administrator.Principal, retire))), ""),
		"would work again")
	revive := change(kms.PolicyKind, "orders", `{"vendor_backup": true}`)
	expect.Contains(t, "the warnings", strings.Join(phrase.Strings(must(f.Warnings(ctx, administrator.Principal, revive))), ""),
		"would decrypt again")

	want(t, "disabling another version", "", keys.Disable(ctx, "orders.v3", "a leak"))
	want(t, "enabling", "", keys.Enable(ctx, "orders", "false alarm"))
	seals("the key was enabled", "")
	if listed = must(f.Show(ctx, administrator.Principal, "orders")); !listed.Versions[2].Destroyable.IsZero() {
		t.Errorf("the waiting time goes on: %+v", listed)
	}
	if _, err := f.Key(ctx, administrator.Principal, "orders.v3"); err == nil || !strings.Contains(err.Error(), "a version of key orders") {
		t.Errorf("the name of a version: %v", err)
	}

	f.SetPolicies(kmstest.Policy("orders", string(retire.Document)))
	want(t, "disabling a retired version", "", keys.Disable(ctx, "orders.v2", "tidying up"))
	seals("a retired version was disabled", "")
}

func TestASigningKeyIsDisabledWholeAlthoughAnEncryptionKeyHasItsName(t *testing.T) {
	t.Parallel()

	first := hsmstore.KeySpec{Name: "release", Purpose: audit.PurposeCode, Algorithm: "P-256"}
	second := first
	second.Name = "release.v2"
	f := kmstest.New(t, kmstest.EncryptionKey("orders"), first, second)
	schedule := fmt.Appendf(nil, `{"purpose": %q, "algorithm": "P-256", "versions": 2}`, first.Purpose)
	f.SetPolicies(kmstest.Policy("orders", `{"aliases": ["release"]}`),
		policy.Document{Kind: versions.PolicyKind, Name: "release", JSON: schedule})
	want(t, "disabling", "", f.Switch(f.HSM.Lifecycle).Disable(t.Context(), "release", "a leak"))

	for _, k := range f.HSM.AllKeys() {
		if k.Purpose() == audit.PurposeCode && k.State() != hsmstore.KeyDisabled {
			t.Errorf("%s still signs", k.Name())
		}
	}
}

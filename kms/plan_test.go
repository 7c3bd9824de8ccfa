package kms_test

import (
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/test/kit/expect"
	"chancery/test/kit/kmstest"
)

var shop = kms.Caller{
	Kind: admin.ByServiceAccount, Name: "shop", Owner: "officer:ada",
	Assignments: []rbac.Assignment{{Role: rbac.Encrypter}, {Role: rbac.Decrypter}}}

func change(kind, name, document string) policy.Change {
	return policy.Change{Kind: kind, Name: name, Document: []byte(document)}
}

func TestAPolicyThatCannotWorkIsRefused(t *testing.T) {
	t.Parallel()

	f := kmstest.New(t, kmstest.EncryptionKey("orders"), kmstest.EncryptionKey("orders.v2"))
	for document, says := range map[string]string{
		`{"vendor_backup": true, "oldest_version": 2}`:  "",
		`{"vendor_backup": true, "oldest_version": 20}`: "oldest_version 20 would stop",
		`{"oldest_version": 2}`:                         "oldest_version 2 would stop", // it has no backup yet
	} {
		err := f.CheckChange(t.Context(), change(kms.PolicyKind, "orders", document))
		expect.Outcome(t, "CheckChange of "+document, err, says)
	}
}

func TestWarningsNameWhoIsAffected(t *testing.T) {
	f, ctx := withOrders(t, `{"vendor_backup": true, "openers": ["machine:*"]}`), t.Context()
	encrypted := must(f.Encrypt(ctx, shop, "orders", nil, unbound))
	must(f.Open(ctx, shop, kms.Ciphertext{Blob: encrypted.Ciphertext}))

	for _, c := range []struct {
		change policy.Change
		says   string
	}{
		{change(kms.PolicyKind, "orders", `{"openers": ["machine:shop/*"], "per_hour": 1000}`), ""},
		{change(kms.PolicyKind, "orders", `{}`), "machine:shop/officer:ada would be refused; it has used key orders in that way 1 times"},
		{policy.Change{Kind: kms.PolicyKind, Name: "orders"}, "machine:shop/officer:ada would be refused"},
		{change(kms.PolicyKind, "orders", `{"openers": ["nobody"], "sealers": ["nobody"]}`), "in that way 2 times"},
		{change(kms.PolicyKind, "orders", `{"openers": ["*"], "context": {"app": []}}`), `context "app" would no longer decrypt`},
		{change(kms.PolicyKind, "orders", `{"openers": ["*"], "oldest_version": 2}`), "ciphertexts that were not re-encrypted: 1"},
		{change(kms.PolicyKind, "ordrs", `{}`), "there is no key ordrs"},
		{change(kms.StoreKind, "aws", `{"keys": ["orders", "ordrs"], "machines": ["aws-1"]}`), "there is no key ordrs"},
	} {
		got := must(f.Warnings(ctx, administrator.Principal, c.change))
		if len(got) > 1 || (len(got) == 0) != (c.says == "") || !strings.Contains(strings.Join(phrase.Strings(got), ""), c.says) {
			t.Errorf("%s: %q; want %q", c.change.Document, got, c.says)
		}
		if got := must(f.Warnings(ctx, shop.Principal, c.change)); len(got) > 0 {
			t.Errorf("a caller who may not read keys learns %q", got)
		}
	}
}

func TestAPolicyNamesTheAdminTokenAsWhoamiDoes(t *testing.T) {
	f := withOrders(t, `{"vendor_backup": true, "sealers": ["api:admin-token"]}`)
	_, err := f.Encrypt(t.Context(), administrator, "orders", nil, unbound)
	want(t, "the admin token", "", err)
	_, err = f.Encrypt(t.Context(), shop, "orders", nil, unbound)
	want(t, "a machine", refusal.Denied, err)
}

func TestDroppingTheOnlyBackupWarns(t *testing.T) {
	f := withOrders(t, `{"vendor_backup": true}`)
	for document, warns := range map[string]bool{`{"wait_days": 14}`: true, `{"wait_days": 14, "vendor_backup": true}`: false} {
		got := must(f.Warnings(t.Context(), administrator.Principal, change(kms.PolicyKind, "orders", document)))
		if strings.Contains(strings.Join(phrase.Strings(got), ""), "key orders would stop encrypting") != warns {
			t.Errorf("Warnings for %s = %q, want one that the key would stop encrypting: %t", document, got, warns)
		}
	}
}

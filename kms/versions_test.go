package kms_test

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"chancery/admin/policy"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
	"chancery/test/kit/expect"
	"chancery/test/kit/kmstest"
)

func TestEveryVersionOfAnRSAKeyDecrypts(t *testing.T) {
	t.Parallel()
	f, ctx := kmstest.New(t, kmstest.DecryptionKey("mail"), kmstest.DecryptionKey("mail.v2")), t.Context()
	public := must(f.HSM.Key("mail")).Public().(*rsa.PublicKey)
	old := must(rsa.EncryptOAEP(sha256.New(), rand.Reader, public, []byte("text"), nil))
	oaep := &rsa.OAEPOptions{Hash: crypto.SHA256}
	schedule := policy.Document{
		Kind: versions.PolicyKind, Name: "mail", JSON: []byte(`{"purpose": "decrypt", "algorithm": "RSA-OAEP-2048", "versions": 2}`),
	}
	f.SetPolicies(schedule)
	if newest := must(f.Key(ctx, administrator.Principal, "mail")).Newest(); newest.Number != 2 {
		t.Errorf("version %d is handed out", newest.Number)
	}
	for _, name := range []string{"mail", "mail.v1"} {
		r := must(f.Decrypt(ctx, administrator, name, old, oaep))
		expect.Equal(t, fmt.Sprintf("Decrypt with %v: Plaintext", name), string(r.Plaintext), "text")
		expect.Equal(t, fmt.Sprintf("Decrypt with %v: Version", name), r.Version, 1)
	}
	_, err := f.Decrypt(ctx, administrator, "mail.v2", old, oaep)
	want(t, "another version", refusal.BadCiphertext, err)

	f.SetPolicies(schedule, kmstest.Policy("mail", `{"oldest_version": 2}`))
	_, err = f.Decrypt(ctx, administrator, "mail", old, oaep)
	want(t, "a retired version", refusal.BadCiphertext, err)
	f.SetPolicies(schedule, kmstest.Policy("mail", `{"openers": ["nobody"]}`))
	_, err = f.Decrypt(ctx, administrator, "mail.v1", old, oaep)
	want(t, "a version under the policy of its key", refusal.Denied, err)
}

func TestPreparedVersionReleasesNoKeyBeforeItsTurn(t *testing.T) {
	t.Parallel()
	f, ctx := kmstest.New(t, kmstest.EncryptionKey("db"), kmstest.EncryptionKey("db.v2")), t.Context()
	schedule := fmt.Appendf(nil, `{"purpose": "sealing", "algorithm": "HMAC-256", "versions": 2, "next_version": 2, "next_at": %q,
		"every_days": 1}`, time.Now().Add(24*time.Hour).UTC().Format(time.RFC3339))
	f.SetPolicies(policy.Document{Kind: versions.PolicyKind, Name: "db", JSON: schedule}, kmstest.Policy("db", `{"vendor_backup": true}`))
	_, err := f.DeriveKey(ctx, administrator, "db", 2, "1")
	want(t, "before its turn", refusal.NoSuchItem, err)

	f.Ahead = 48 * time.Hour
	ahead := must(f.DeriveKey(ctx, administrator, "db", 0, "1"))
	f.Ahead = 0
	if back := must(f.DeriveKey(ctx, administrator, "db", 2, "1")); string(back.Plaintext) != string(ahead.Plaintext) {
		t.Errorf("what version %d derived while the clock was ahead is lost", ahead.Version)
	}
}

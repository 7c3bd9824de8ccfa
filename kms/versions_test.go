package kms_test

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"testing"

	"chancery/admin/policy"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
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
		if r := must(f.Decrypt(ctx, administrator, name, old, oaep)); string(r.Plaintext) != "text" || r.Version != 1 {
			t.Errorf("%s: %+v", name, r)
		}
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

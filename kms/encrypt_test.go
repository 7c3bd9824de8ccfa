package kms_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha512"
	"os"
	"slices"
	"sync"
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/hsmstore/worker"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
	"chancery/test/kit/kmstest"
	"chancery/test/kit/tier"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	os.Exit(m.Run())
}

var (
	administrator = kms.Caller{Kind: admin.ByAdminToken}
	unbound       = blob.Binding{}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// want checks that an error is a refusal with a code, or nil for the code "".
func want(t *testing.T, what string, code refusal.Code, err error) {
	t.Helper()
	if code == "" && err != nil || code != "" && !refusal.Is(err, code) {
		t.Errorf("%s: %v; want %q", what, err, code)
	}
}

// withOrders has one sealing key, "orders", under a policy.
func withOrders(t *testing.T, policy string) *kmstest.Fixture {
	t.Parallel()
	f := kmstest.New(t, kmstest.EncryptionKey("orders"))
	f.SetPolicies(kmstest.Policy("orders", policy))
	return f
}

const backedUp = `{"vendor_backup": true}`

func TestAKeyWithoutABackupDoesNotEncrypt(t *testing.T) {
	t.Parallel()
	_, err := kmstest.New(t, kmstest.EncryptionKey("orders")).Encrypt(t.Context(), administrator, "orders", nil, unbound)
	want(t, "sealing", refusal.WrongState, err)
}

func TestAnUnreadablePolicyAllowsNothing(t *testing.T) {
	f := withOrders(t, `{"vendor_backup": true, "from_a_newer_version": 1}`)
	_, err := f.Encrypt(t.Context(), administrator, "orders", nil, unbound)
	want(t, "sealing", refusal.Denied, err)
}

func TestCopiesFollowReseals(t *testing.T) {
	tier.Journey(t)

	f, ctx := withOrders(t, backedUp), t.Context()
	encrypted := must(f.Encrypt(ctx, administrator, "orders", nil, unbound)).Ciphertext
	ids := blob.Find(encrypted)
	for range 2 {
		encrypted = must(f.Reencrypt(ctx, administrator, kms.Ciphertext{Blob: encrypted}, "orders", unbound)).Ciphertext
		ids = append(ids, blob.Find(encrypted)...)
	}

	if copies := must(f.Copies(ctx, ids[0], must(f.History(ctx, ids[0], 0)))); !slices.Equal(copies, ids[1:]) {
		t.Errorf("copies %v, want %v", copies, ids[1:])
	}

	pending := must(f.Pending(ctx, administrator.Principal, "orders", 1, 0)).Events
	if len(pending) != 1 || pending[0].Ciphertext != ids[2] {
		t.Errorf("pending %+v, want only %s", pending, ids[2])
	}
}

func TestAccessKeysNeedTheirKey(t *testing.T) {
	_, err := withOrders(t, backedUp).Pepper(t.Context())
	want(t, "the pepper", refusal.Denied, err)
}

func TestAServiceAccountOpensOnlyAfterAVote(t *testing.T) {
	f := withOrders(t, backedUp)
	encrypted := must(f.Encrypt(t.Context(), administrator, "orders", nil, unbound)).Ciphertext
	const voted = `{"vendor_backup": true, "openers": ["machine:app/officer:ada"]}`
	for _, c := range []struct {
		what, policy, owner string
		inStore             bool
		code                refusal.Code
	}{
		{"a machine that nobody voted for", backedUp, "officer:eve", false, refusal.Denied},
		{"the machine of a key store", backedUp, "officer:eve", true, ""},
		{"a machine of that name by another administrator", voted, "officer:eve", true, refusal.Denied},
		{"the machine that was voted for", voted, "officer:ada", false, ""},
	} {
		f.SetPolicies(kmstest.Policy("orders", c.policy))
		serviceAccount := admin.Principal{Kind: admin.ByServiceAccount, Name: "app", Owner: c.owner,
			Assignments: []rbac.Assignment{{Role: rbac.Decrypter}}}
		_, err := f.Open(t.Context(), kms.Caller{Principal: serviceAccount, InStore: c.inStore}, kms.Ciphertext{Blob: encrypted})
		want(t, c.what, c.code, err)
	}
}

func TestLargeContextsSpreadOverBatches(t *testing.T) {
	f := withOrders(t, backedUp)
	large := blob.Binding{Context: map[string]string{"a": string(make([]byte, 8000))}}
	var callers sync.WaitGroup
	for range 24 { // more than the notes of one batch can hold
		callers.Go(func() {
			_, err := f.Encrypt(t.Context(), administrator, "orders", nil, large)
			want(t, "the largest context", "", err)
		})
	}
	callers.Wait()
}

func TestDecrypt(t *testing.T) {
	t.Parallel()

	f := kmstest.New(t, kmstest.DecryptionKey("inbox"))
	public := must(f.HSM.Key("inbox")).Public().(*rsa.PublicKey)
	oaep := &rsa.OAEPOptions{Hash: crypto.SHA512}
	ciphertext := must(rsa.EncryptOAEP(sha512.New(), rand.Reader, public, []byte("hi"), nil))
	t.Run("by OAEP", func(t *testing.T) {
		if got := must(f.Decrypt(t.Context(), administrator, "inbox", ciphertext, oaep)); string(got.Plaintext) != "hi" {
			t.Errorf("got %q, want hi", got.Plaintext)
		}
	})

	t.Run("refuses bad ciphertexts", func(t *testing.T) {
		for what, bad := range map[string][]byte{"empty": nil, "modulus": public.N.Bytes(), "unpadded": bytes.Repeat([]byte{1}, 256)} {
			_, err := f.Decrypt(t.Context(), administrator, "inbox", bad, oaep)
			want(t, what, refusal.BadCiphertext, err)
		}
	})

	t.Run("by v1.5 only under a policy, and hides invalid padding", func(t *testing.T) {
		_, err := f.Decrypt(t.Context(), administrator, "inbox", ciphertext, nil)
		want(t, "without a policy", refusal.Denied, err)
		f.SetPolicies(kmstest.Policy("inbox", `{"pkcs1": true}`))
		_, err = f.Decrypt(t.Context(), administrator, "inbox", ciphertext, nil)
		want(t, "invalid padding", "", err)
	})
}

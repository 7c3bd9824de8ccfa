package kms_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha512"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/hsmstore"
	"chancery/hsmstore/softhsm"
	"chancery/hsmstore/worker"
	"chancery/kms"
	"chancery/kms/blob"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	os.Exit(m.Run())
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// fixture is a production service on a SoftHSM token, with a clock and policies that the test sets.
type fixture struct {
	*kms.Service
	hsm      *hsmstore.Store
	ahead    time.Duration
	policies *policy.Set
}

func newFixture(t *testing.T) *fixture {
	ctx, dir, log := t.Context(), t.TempDir(), slog.New(slog.DiscardHandler)
	member := must(softhsm.WriteConfig(dir, "m1"))
	check(softhsm.InitToken(ctx, member, member.TokenLabel))
	db := must(dbstore.Open(ctx, "sqlite:"+dir+"/db"))
	ledger := must(audit.Open(ctx, db, audit.Options{Node: "n1", Log: log}))
	var running sync.WaitGroup
	running.Go(func() { check(ledger.Run(ctx)) })
	f := &fixture{policies: policy.NewSet()}
	f.hsm = must(hsmstore.Open(ctx, hsmstore.Config{Members: []hsmstore.MemberConfig{member}, Ledger: ledger, Log: log,
		SignTimeout: time.Minute}))
	running.Go(func() { _ = f.hsm.Run(ctx) })
	t.Cleanup(func() { running.Wait(); check(errors.Join(f.hsm.Close(), db.Close())) })
	keys := []hsmstore.KeySpec{
		{Name: "orders", Purpose: audit.PurposeSealing, Algorithm: "HMAC-256"},
		{Name: "inbox", Purpose: audit.PurposeDecrypt, Algorithm: "RSA-OAEP-2048"},
		{Name: "hidden", Purpose: audit.PurposeDecrypt, Algorithm: "RSA-OAEP-2048"},
		{Name: "hidden.v2", Purpose: audit.PurposeSealing, Algorithm: "HMAC-256"},
	}
	acts := f.hsm.Bootstrap.GenesisActs(keys...)
	check(f.hsm.Bootstrap.Genesis(ctx, must(admin.Genesis(ledger.Head(), acts)),
		audit.Genesis{Random: [32]byte{1}, Domain: "ca.example", Acts: acts}, keys...))
	f.Service = kms.New(kms.Config{Cluster: f.hsm, Ledger: ledger, Entries: db.Searched(), Storage: db.Uses(),
		Policies: func(context.Context) (*policy.Set, error) { return f.policies, nil },
		Now:      func() time.Time { return time.Now().Add(f.ahead) }})
	return f
}

func (f *fixture) policy(key, text string) {
	f.policies = policy.NewSet(policy.Document{Kind: kms.PolicyKind, Name: key, JSON: []byte(text)})
}

func TestService(t *testing.T) {
	f, ctx, none := newFixture(t), t.Context(), blob.Binding{}
	c := kms.Caller{Principal: admin.Principal{Kind: admin.ByAdminToken}}
	want := func(what string, reason kms.Reason, err error) {
		t.Helper()
		if kms.ReasonOf(err) != reason || reason == "" && err != nil {
			t.Errorf("%s: %v; want %q", what, err, reason)
		}
	}
	_, err := f.Seal(ctx, c, "orders", nil, none)
	want("without a backup", kms.WrongState, err)
	f.policy("orders", `{"vendor_backup": true, "from_a_newer_version": 1}`)
	_, err = f.Seal(ctx, c, "orders", nil, none)
	want("under an unreadable policy", kms.Denied, err)

	f.policy("orders", `{"vendor_backup": true, "wait_days": 7}`)
	sealed := must(f.Seal(ctx, c, "orders", nil, none)).Ciphertext
	ids := blob.Find(sealed)
	for range 2 {
		sealed = must(f.Reseal(ctx, c, kms.Sealed{Blob: sealed}, "orders", none)).Ciphertext
		ids = append(ids, blob.Find(sealed)...)
	}
	if copies := must(f.Copies(ctx, ids[0], must(f.History(ctx, ids[0], 0)))); !slices.Equal(copies, ids[1:]) {
		t.Errorf("copies %v, want %v", copies, ids[1:])
	}

	_, err = f.Pepper(ctx)
	want("access keys without their key", kms.Denied, err)
	machine := kms.Caller{Principal: admin.Principal{Kind: admin.ByMachine, Name: "app", Owner: "officer:eve",
		Assignments: []admin.Assignment{{Role: admin.Opener}}}}
	open := func() error { _, err := f.Open(ctx, machine, kms.Sealed{Blob: sealed}); return err }
	want("a machine that nobody voted for", kms.Denied, open())
	machine.InStore = true
	want("the machine of a key store", "", open())
	f.policy("orders", `{"vendor_backup": true, "wait_days": 7, "openers": ["machine:app/officer:ada"]}`)
	want("a machine of that name by another administrator", kms.Denied, open())
	machine.InStore, machine.Owner = false, "officer:ada"
	want("the machine that was voted for", "", open())

	var callers sync.WaitGroup
	for range 24 { // more than the notes of one batch can hold
		callers.Go(func() {
			_, err := f.Seal(ctx, c, "orders", nil, blob.Binding{Context: map[string]string{"a": string(make([]byte, 8000))}})
			want("the largest context", "", err)
		})
	}
	callers.Wait()

	const day = 24 * time.Hour
	f.ahead = 8 * day
	want("destroying a key in use", kms.WrongState, f.CheckDestroy(ctx, "orders"))
	want("destroying a key whose name a sealing key took", kms.WrongState, f.CheckDestroy(ctx, "hidden"))
	check(f.hsm.Lifecycle.Disable(ctx, "orders", "test"))
	want("destroying after the wait", "", f.CheckDestroy(ctx, "orders"))
	f.ahead = 6 * day
	want("destroying too early", kms.WrongState, f.CheckDestroy(ctx, "orders"))

	public, oaep := must(f.hsm.Key("inbox")).Public().(*rsa.PublicKey), &rsa.OAEPOptions{Hash: crypto.SHA512}
	ciphertext := must(rsa.EncryptOAEP(sha512.New(), rand.Reader, public, []byte("hi"), nil))
	if got := must(f.Decrypt(ctx, c, "inbox", ciphertext, oaep)); string(got.Plaintext) != "hi" {
		t.Errorf("%+v", got)
	}
	for _, bad := range [][]byte{nil, public.N.Bytes(), bytes.Repeat([]byte{1}, 256)} {
		_, err = f.Decrypt(ctx, c, "inbox", bad, oaep)
		want("a bad RSA ciphertext", kms.BadCiphertext, err)
	}
	_, err = f.Decrypt(ctx, c, "inbox", ciphertext, nil)
	want("v1.5 without a policy", kms.Denied, err)
	f.policy("inbox", `{"pkcs1": true}`)
	_, err = f.Decrypt(ctx, c, "inbox", ciphertext, nil)
	want("invalid v1.5 padding", "", err)
}

func FuzzPolicies(f *testing.F) {
	for _, seed := range []string{`{"wait_days": 1}`, `{"openers": []}`, `{"keys": ["a"], "machines": ["a", "b", "c"]}`, `{}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if p, err := kms.ReadPolicy(text); err == nil && (cmp.Or(p.WaitDays, 7) < 7 || p.Openers != nil && len(p.Openers) == 0) {
			t.Errorf("accepted: %+v", p)
		}
		if s, err := kms.ReadStore("aws", text); err == nil && (len(s.Machines) > 2 || len(s.Keys) == 0) {
			t.Errorf("accepted: %+v", s)
		}
	})
}

// Package kmstest sets up the encryption service on a SoftHSM token, for its own tests and those of the protocols in front of it.
// TestMain must call worker.RunIfWorker.
package kmstest

import (
	"cmp"
	"context"
	"database/sql"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/softhsm/softhsmtest"
	"chancery/kms"
	"chancery/test/fake/stub"
	"chancery/test/kit/await"
	"chancery/test/kit/tier"
)

// Fixture is a production service with a clock and policies that the test sets.
type Fixture struct {
	*kms.Service
	Config kms.Config // of the service, for tests that build another one with a failing dependency
	HSM    *hsmstore.Store
	Ahead  time.Duration // of the service's clock
	Frozen time.Time     // if not zero: where that clock stands

	db       *tables.Store
	dir      string
	ledger   *audit.Ledger
	policies atomic.Pointer[policy.Set]
}

// EncryptionKey describes a key that encrypts.
func EncryptionKey(name string) hsmstore.KeySpec {
	return hsmstore.KeySpec{Name: name, Purpose: audit.PurposeEncryption, Algorithm: "HMAC-256"}
}

// DecryptionKey describes an RSA key that decrypts.
func DecryptionKey(name string) hsmstore.KeySpec {
	return hsmstore.KeySpec{Name: name, Purpose: audit.PurposeDecrypt, Algorithm: "RSA-OAEP-2048"}
}

// DigestKey describes a P-256 key that signs digests.
func DigestKey(name string) hsmstore.KeySpec {
	return hsmstore.KeySpec{Name: name, Purpose: audit.PurposeDigest, Algorithm: "P-256"}
}

var discard = slog.New(slog.DiscardHandler)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// New starts a service with these keys, and no policy or backup.
func New(t testing.TB, keys ...hsmstore.KeySpec) *Fixture {
	t.Helper()
	tier.Real(t)
	ctx, dir := t.Context(), t.TempDir()
	member, err := softhsmtest.New(ctx, dir, "m1")
	check(t, err)

	f := &Fixture{dir: dir}
	f.SetPolicies()
	f.db, err = tables.Open(ctx, "sqlite:"+dir+"/db")
	check(t, err)
	t.Cleanup(func() { check(t, f.db.Close()) })
	f.ledger, err = audit.Open(ctx, f.db, audit.Options{Node: "n1", Log: discard, DecisionRows: recordKeyStates})
	check(t, err)
	var running sync.WaitGroup
	running.Go(func() {
		if err := f.ledger.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	f.HSM, err = hsmstore.Open(ctx,
		hsmstore.Config{HSMs: []hsmstore.HSMConfig{member}, Ledger: f.ledger, Log: discard, SignTimeout: await.Patience})
	check(t, err)
	_, err = f.HSM.Reconcile(ctx)
	check(t, err)
	running.Go(func() { _ = f.HSM.Run(ctx) }) // it ends with the test
	t.Cleanup(func() {
		running.Wait()
		check(t, f.HSM.Close())
	})

	acts := f.HSM.Bootstrap.GenesisActs(keys...)
	grant, err := admin.Genesis(f.ledger.Head(), acts)
	check(t, err)
	check(t, f.HSM.Bootstrap.Genesis(ctx, grant, audit.Genesis{Random: [32]byte{1}, Domain: "ca.example", Acts: acts}, keys...))
	f.Config = kms.Config{
		Cluster: f.HSM, Ledger: f.ledger, Entries: f.db.Searched(), Storage: f.db.Encryption(), Recoveries: f.db.Recoveries,
		Events:    f.db.Events,
		Decisions: f.db,
		Policies:  stub.Policies(f.inForce),
		Now:       func() time.Time { return cmp.Or(f.Frozen, time.Now().Add(f.Ahead)) },
	}
	f.Service = kms.New(f.Config)
	return f
}

// WithKeyRecords returns another service that has loaded edited records of the keys, such as those of lost or destroyed ones.
// Its token is empty, so it can check requests but not carry them out.
func (f *Fixture) WithKeyRecords(t testing.TB, edit func(*hsmstore.KeyRecord)) *kms.Service {
	t.Helper()
	records, err := f.db.Cluster().Keys(t.Context())
	check(t, err)
	for i := range records {
		edit(&records[i])
	}

	token, err := softhsmtest.New(t.Context(), t.TempDir(), "m2")
	check(t, err)
	hsm, err := hsmstore.Open(t.Context(),
		hsmstore.Config{HSMs: []hsmstore.HSMConfig{token}, Keys: records, Ledger: f.ledger, Log: discard})
	check(t, err)
	t.Cleanup(func() { check(t, hsm.Close()) })

	config := f.Config
	config.Cluster = hsm
	return kms.New(config)
}

// recordKeyStates makes each change of a key's state a decision record, as a server does.
func recordKeyStates(leaf *audit.Leaf, _ []audit.RowChange) ([]byte, error) {
	if leaf == nil || leaf.Op != audit.OpKeyState {
		return nil, nil
	}
	return []byte("[]"), nil
}

func (f *Fixture) inForce(context.Context) (*policy.Set, error) { return f.policies.Load(), nil }

// Policy is the policy of a key.
func Policy(key, json string) policy.Document {
	return policy.Document{Kind: kms.PolicyKind, Name: key, JSON: []byte(json)}
}

// SetPolicies replaces all policies in force.
func (f *Fixture) SetPolicies(documents ...policy.Document) {
	f.policies.Store(policy.NewSet(documents...))
}

// Exec changes the database behind the service's back.
func Exec(t testing.TB, f *Fixture, statements ...string) {
	t.Helper()
	db, err := sql.Open("sqlite3", f.dir+"/db?_busy_timeout=60000")
	check(t, err)
	defer db.Close()
	for _, statement := range statements {
		_, err := db.ExecContext(t.Context(), statement)
		check(t, err)
	}
}

// EncryptIntents counts the intents to use a sealing key in the ledger.
func (f *Fixture) EncryptIntents(t testing.TB) (n int) {
	t.Helper()
	for i := range f.ledger.Head().Size {
		entry, err := f.ledger.Leaf(t.Context(), i)
		check(t, err)
		if entry.Kind == audit.KindIntent && entry.Op == audit.OpSeal {
			n++
		}
	}
	return n
}

package sshca_test

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore/tables"
	"chancery/enrol/devices"
	"chancery/hsmstore"
	"chancery/hsmstore/softhsm/softhsmtest"
	"chancery/hsmstore/worker"
	"chancery/sshca"
	"chancery/test/fake/stub"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	code := m.Run()
	for _, cleanup := range slices.Backward(cleanups) {
		cleanup()
	}
	os.Exit(code)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func errOf[T any](_ T, err error) error { return err }

// backend is the database, audit log and SoftHSM token that all tests share.
type backend struct {
	db     *tables.Store
	ledger *audit.Ledger
	hsm    *hsmstore.Store
}

var cleanups []func()

var sharedBackend = sync.OnceValue(func() (b backend) {
	ctx := context.Background()
	log := slog.New(slog.DiscardHandler)
	dir := must(os.MkdirTemp("", "chancery-sshca-test-"))
	cleanups = append(cleanups, func() { os.RemoveAll(dir) })

	b.db = must(tables.Open(ctx, "sqlite:"+dir+"/db"))
	b.ledger = must(audit.Open(ctx, b.db, audit.Options{Node: "n1", Log: log}))
	cleanups = append(cleanups, func() { b.db.Close() }, catest.Background(b.ledger.Run))

	token := must(softhsmtest.New(ctx, dir, "m1"))
	config := hsmstore.Config{HSMs: []hsmstore.HSMConfig{token}, Ledger: b.ledger, Log: log, SignTimeout: await.Patience}
	b.hsm = must(hsmstore.Open(ctx, config))
	cleanups = append(cleanups, func() { b.hsm.Close() })

	keys := []hsmstore.KeySpec{
		{Name: "ssh-user", Purpose: audit.PurposeSSHUser, Algorithm: "P-256"},
		{Name: "ssh-host", Purpose: audit.PurposeSSHHost, Algorithm: "P-256"},
		{Name: "ssh-host.v2", Purpose: audit.PurposeSSHHost, Algorithm: "P-256"},
	}
	acts := b.hsm.Bootstrap.GenesisActs(keys...)
	grant := must(admin.Genesis(b.ledger.Head(), acts))
	check(b.hsm.Bootstrap.Genesis(ctx, grant, audit.Genesis{Random: [32]byte{1}, Domain: "ca.example", Acts: acts}, keys...))
	return b
})

const caPolicy = `{
		"users": {"key": "ssh-user", "roles": {"default": {
		"requesters": ["officer:jane", "group:staff"], "principals": ["{user}", "deploy"], "ttl": "1h"}}},
		"hosts": {"key": "ssh-host", "roles": {"default": {"principals": ["dns:*.a.example", "dns:*.b.example"], "ttl": "30d"}}}}`

// fixture is a service with its own clock, policies, revocations and blocked keys.
type fixture struct {
	*sshca.Service
	backend
	t        *testing.T
	config   sshca.Config
	now      time.Time
	policy   policy.Document
	rotation policy.Document
	blocked  map[[32]byte]bool
}

func newFixture(t *testing.T) *fixture {
	tier.Real(t)
	f := &fixture{backend: sharedBackend(), t: t, now: time.Now().Truncate(time.Second), blocked: map[[32]byte]bool{}}
	f.policy = policy.Document{Kind: sshca.PolicyKind, Name: "default", JSON: []byte(caPolicy)}

	now := func() time.Time { return f.now }
	policies := stub.Policies(func(context.Context) (*policy.Set, error) { return policy.NewSet(f.policy, f.rotation), nil })
	invitations := devices.New(devices.Config{
		Ledger: f.ledger, Storage: f.db.Invitations(), Now: now,
		Policies:    stub.Book{Policies: policies, Entry: &f.policy.Leaf},
		Creators:    stub.Creators(func(context.Context, admin.Creator) (admin.Principal, error) { return registrar, nil }),
		SSHResource: func(ctx context.Context, name string) rbac.Resource { return f.InvitationResource(ctx, name) },
	})

	noEarlierRevocations := func(context.Context, uint64, int) ([]audit.StoredLeaf, error) { return nil, nil }
	f.config = sshca.Config{
		Keys: f.hsm, Ledger: f.ledger, Storage: f.db.SSHCertificates(), Invitations: invitations, Policies: policies, Now: now,
		Revocations: sshca.NewRevocations(f.ledger, noEarlierRevocations), BlockedKey: f.blockedKey,
	}
	f.Service = sshca.New(f.config)
	return f
}

func (f *fixture) blockedKey(_ context.Context, spki [32]byte) (*ca.BlockedKey, error) {
	if !f.blocked[spki] {
		return nil, audit.ErrNotFound
	}
	return &ca.BlockedKey{Reason: "stolen"}, nil
}

func (f *fixture) block(key ssh.PublicKey) {
	hash, _ := sshca.SPKIHash(key)
	f.blocked[hash] = true
}

// revokeKey bypasses the service, so it can also revoke the key of a CA that is in use.
func (f *fixture) revokeKey(key ssh.PublicKey) {
	check(f.config.Revocations.Add(f.t.Context(), sshca.Revocation{Key: ssh.FingerprintSHA256(key), At: f.now, By: "test"}))
}

func (f *fixture) editPolicy(from, to string) {
	f.policy.JSON = []byte(strings.Replace(string(f.policy.JSON), from, to, 1))
}

func (f *fixture) retireFirstHostKey() {
	schedule := fmt.Appendf(nil, `{"purpose": %q, "algorithm": "P-256", "versions": 2, "oldest_version": 2}`, audit.PurposeSSHHost)
	f.rotation = policy.Document{Kind: "rotation", Name: "ssh-host", JSON: schedule}
}

func (f *fixture) signer(t sshca.Type) *sshca.Signer { return must(f.Signer(f.t.Context(), "", t)) }

func (f *fixture) signUser() sshca.Certificate {
	order := sshca.Order{Key: newKey().PublicKey()}
	return must(f.Sign(f.t.Context(), sshca.Caller{Principal: registrar}, f.signer(sshca.User), order))
}

// refuses checks that a call fails for a reason, and writes nothing to the audit log, where every signature is recorded.
func (f *fixture) refuses(reason string, call func() error) {
	f.t.Helper()
	before := f.ledger.Head().Size
	expect.Error(f.t, "the request", call(), reason)
	expect.Equal(f.t, "the size of the audit log", f.ledger.Head().Size, before)
}

var registrar = officer(rbac.Assignment{Role: rbac.RegistrationOfficer})

func officer(role rbac.Assignment) admin.Principal {
	return admin.Principal{Kind: admin.ByOfficer, Name: "jane", Assignments: []rbac.Assignment{role}}
}

func newKey() ssh.Signer {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	check(err)
	return must(ssh.NewSignerFromKey(key))
}

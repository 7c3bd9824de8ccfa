package signing_test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/dbstore/tables"
	"chancery/formats"
	"chancery/hsmstore"
	"chancery/hsmstore/softhsm"
	"chancery/hsmstore/softhsm/softhsmtest"
	"chancery/hsmstore/worker"
	"chancery/signing"
	"chancery/test/kit/tier"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	code := m.Run()
	if built.Load() {
		if h, err := sharedFixture(); err == nil {
			h.close()
		}
	}
	os.Exit(code)
}

// fixture signs on real parts: a SoftHSM token, SQLite, ledger and CA. All tests share one.
type fixture struct {
	dir     string
	db      *tables.Store
	ledger  *audit.Ledger
	hsm     *hsmstore.Store
	ca      *ca.Authority
	crls    *revocation.Publisher
	revoker *revocation.Revoker
	signer  *signing.Signer
	config  signing.Config // of signer
	tsa     *signing.Authority
	clock   atomic.Int64 // the wall clock of the time-stamping authority is that much ahead
	close   func()
	grant   *admin.Grant // for the files of [approved], once each

	mu       sync.Mutex
	policies map[string]string // JSON by key
}

var built atomic.Bool

var sharedFixture = sync.OnceValues(func() (*fixture, error) {
	built.Store(true)
	return build(context.Background(), "")
})

func useFixture(t testing.TB) *fixture {
	t.Helper()
	tier.Real(t)
	h, err := sharedFixture()
	if err != nil {
		t.Fatalf("building the fixture (is SoftHSM installed?): %v", err)
	}
	return h
}

// build creates a fixture on a PKCS#11 module ("": SoftHSM), with more keys than the usual ones.
func build(ctx context.Context, module string, more ...hsmstore.KeySpec) (_ *fixture, err error) {
	h := &fixture{policies: map[string]string{}}
	var undo []func()
	end := func() {
		for _, u := range slices.Backward(undo) {
			u()
		}
	}

	h.close = end
	defer func() {
		if err != nil {
			end()
		}
	}()

	if h.dir, err = os.MkdirTemp("", "chancery-signing-test-"); err != nil {
		return nil, err
	}

	undo = append(undo, func() { os.RemoveAll(h.dir) })
	member, err := softhsmtest.Configure(h.dir, "m1")
	if err != nil {
		return nil, err
	}

	member.Module = cmp.Or(module, member.Module)
	if err := softhsm.InitToken(ctx, member, member.TokenLabel); err != nil {
		return nil, err
	}
	if h.db, err = tables.Open(ctx, "sqlite:"+filepath.Join(h.dir, "chancery.db")); err != nil {
		return nil, err
	}

	undo = append(undo, func() { h.db.Close() })
	log := slog.New(slog.DiscardHandler)
	if h.ledger, err = audit.Open(ctx, h.db, audit.Options{Node: "n1", Build: "test", Log: log}); err != nil {
		return nil, err
	}

	undo = append(undo, background(h.ledger.Run))
	if h.hsm, err = hsmstore.Open(ctx, hsmstore.Config{HSMs: []hsmstore.HSMConfig{member}, Ledger: h.ledger, Log: log}); err != nil {
		return nil, err
	}

	undo = append(undo, func() { h.hsm.Close() }) // without its Run, whose key proofs would be among the entries that tests count
	if err := h.genesis(ctx, log, more); err != nil {
		return nil, err
	}

	began := time.Now()
	h.tsa = signing.NewAuthority(signing.AuthorityConfig{Keys: h.hsm, CA: h.ca, Ledger: h.ledger, Policy: stampPolicy,
		Clock: func() (time.Time, time.Duration) {
			return time.Now().Round(0).Add(time.Duration(h.clock.Load())), time.Since(began)
		}})

	h.config = signing.Config{
		Keys: h.hsm, CA: h.ca, Validator: h.crls, Ledger: h.ledger, Storage: h.db.Signing(),
		Stamps: signing.Stamping{Own: h.tsa}, CheckClock: h.tsa.CheckClock, API: "https://ca.example",
		Spool: signing.NewSpool("", 1<<20),
		Policy: func(_ context.Context, key string) (*signing.Policy, error) {
			h.mu.Lock()
			defer h.mu.Unlock()
			if text, ok := h.policies[key]; ok {
				return signing.ReadPolicy([]byte(text))
			}
			return nil, nil
		},
	}
	h.signer = signing.New(h.config)

	return h, nil
}

var stampPolicy = must(x509.ParseOID("2.25.329800735698586629295641978511506172918"))

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	return func() { cancel(); <-done }
}

func (h *fixture) genesis(ctx context.Context, log *slog.Logger, more []hsmstore.KeySpec) error {
	root := ca.IssuerSpec{Name: "root", Profile: "root", KeyName: "root", Parent: "root", Subject: pkix.Name{CommonName: "Test Root CA"}}
	issuing := ca.IssuerSpec{
		Name: "issuing", Profile: "issuing", KeyName: "issuing", Parent: "root", Subject: pkix.Name{CommonName: "Test Issuing CA"},
	}
	keys := []hsmstore.KeySpec{
		{Name: "root", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: must(asn1.Marshal(root.Subject.ToRDNSequence()))},
		{Name: "issuing", Purpose: audit.PurposeIssuer, Algorithm: "P-256", Subject: must(asn1.Marshal(issuing.Subject.ToRDNSequence()))},
		{Name: "document", Purpose: audit.PurposeDocument, Algorithm: "P-256"},
		{Name: "release", Purpose: audit.PurposeCode, Algorithm: "P-384"},
		{Name: "packages", Purpose: audit.PurposeOpenPGP, Algorithm: "P-256"},
		{Name: "tls", Purpose: audit.PurposeDigest, Algorithm: "P-256"},
		{Name: "handshakes", Purpose: audit.PurposeDigest, Algorithm: "P-256"},
		{Name: "tsa", Purpose: audit.PurposeTimestamp, Algorithm: "P-256"},
		{Name: "messages", Purpose: audit.PurposeDigest, Algorithm: "Ed25519"},
		{Name: "long-hash", Purpose: audit.PurposeCode, Algorithm: "P-256-SHA384"},
		// Released versions made keys that can never sign. They do no harm.
		{Name: "a-bad-tsa", Purpose: audit.PurposeTimestamp, Algorithm: "RSA-2048"},
		{Name: "a-bad-package", Purpose: audit.PurposeOpenPGP, Algorithm: "P-521"},
		{Name: "b-bad-package", Purpose: audit.PurposeOpenPGP, Algorithm: "RSA-PSS-2048"},
	}

	keys = append(keys, more...)
	acts := append(h.hsm.Bootstrap.GenesisActs(keys...), quorum.SignRootAct("root"), quorum.SignCAAct("root", "issuing"))
	for i := range approvedFiles {
		sum := sha256.Sum256(approved(i))
		acts = append(acts, must(signing.Order{
			Key: "document", Statement: formats.Statement{
				Format: "cms", Hash: "sha256", Digest: sum[:], Artefact: sum[:], Size: int64(len(approved(i))),
			},
		}.Act()))
	}

	grant, err := admin.Genesis(h.ledger.Head(), acts)
	if err != nil {
		return err
	}

	h.grant = grant
	if err := h.hsm.Bootstrap.Genesis(ctx, grant, audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: acts},
		keys...); err != nil {
		return err
	}

	caConfig := ca.Config{
		Keys: h.hsm, Ledger: h.ledger, Storage: h.db.CAStorage(), URL: "http://ca.example:8080/", API: "https://ca.example",
		Issuer: "issuing", Log: log,
	}
	if h.ca, err = ca.New(ctx, caConfig); err != nil {
		return err
	}

	h.crls = revocation.NewPublisher(h.ca.Registry, caConfig)
	h.revoker = revocation.NewRevoker(h.ca, h.crls, caConfig)

	for _, spec := range []ca.IssuerSpec{root, issuing} {
		p, err := h.ca.Hierarchy.PrepareIssuer(ctx, grant, spec)
		if err != nil {
			return fmt.Errorf("issuer %s: %w", spec.Name, err)
		}
		if _, err := h.ca.Issue(ctx, p, ca.RowChanges{}); err != nil {
			return err
		}
	}

	return nil
}

// policy puts one into force for a key while a test runs.
func (h *fixture) policy(t testing.TB, key, text string) {
	t.Helper()

	if _, err := signing.ReadPolicy([]byte(text)); err != nil {
		t.Fatal(err)
	}

	h.mu.Lock()
	defer h.mu.Unlock()

	h.policies[key] = text
	t.Cleanup(func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.policies, key)
	})
}

// count is how often an operation was intended.
func (h *fixture) count(t testing.TB, op audit.Op) (n int) {
	t.Helper()
	for i := range h.ledger.Head().Size {
		if l := must(h.ledger.Leaf(t.Context(), i)); l.Kind == audit.KindIntent && l.Op == op {
			n++
		}
	}
	return n
}

func (h *fixture) roots(t testing.TB) (file string, pool *x509.CertPool) {
	t.Helper()
	pool = x509.NewCertPool()
	var text []byte
	for _, der := range h.ca.Registry.Roots() {
		pool.AddCert(must(x509.ParseCertificate(der)))
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return write(t, "roots.pem", text), pool
}

func write(t testing.TB, name string, b []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

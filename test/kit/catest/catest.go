// Package catest is a CA on real parts, for the tests of package ca and of the packages that build on it.
package catest

import (
	"bytes"
	"context"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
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
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/certprofile"
	"chancery/ca/firedrill"
	"chancery/ca/revocation"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/softhsm/softhsmtest"
	"chancery/internal/refusal"
	"chancery/test/kit/await"
	"chancery/test/kit/tier"
)

// CA is a CA on real parts: two SoftHSM members, SQLite, ledger and journal.
// The tests of a package share one, as its genesis costs seconds; so no test may count on what
// another one left there.
type CA struct {
	Dir       string
	DB        *Faulty
	Ledger    *audit.Ledger
	HSM       *hsmstore.Store
	HSMs      []hsmstore.HSMConfig
	Grant     *admin.Grant
	Authority *Node
	Adoptions *adopt.Service
	offset    atomic.Int64 // the fixture's clock is that much ahead; it only goes forward
	close     func()
}

// Node is the parts of the CA as one server has them.
type Node struct {
	*ca.Authority
	Publisher *revocation.Publisher
	Revoker   *revocation.Revoker
	Drills    *firedrill.Service
}

// NewNode builds the parts of the CA from one configuration.
func NewNode(ctx context.Context, cfg ca.Config) (*Node, error) {
	a, err := ca.New(ctx, cfg)
	if err != nil {
		return nil, err
	}

	publisher := revocation.NewPublisher(a.Registry, cfg)
	return &Node{Authority: a, Publisher: publisher, Revoker: revocation.NewRevoker(a, publisher, cfg), Drills: firedrill.New(a, cfg)}, nil
}

// OddName is a subject that would break out of any text template (CA-27).
const OddName = "{{.Evil}} \"}],\"sans\":[\"evil.example\"] \\u0000 ${X} <b>"

// The subjects and issuers. Those with an exported spec have a key, and are made by the tests that need them.
var (
	RootSubject    = pkix.Name{Organization: []string{"Test"}, CommonName: "Test Root CA"}
	IssuingSubject = pkix.Name{Organization: []string{"Test"}, CommonName: "Test Issuing CA"}
	oddSubject     = pkix.Name{Organization: []string{"Test"}, CommonName: OddName}
	partedSubject  = pkix.Name{Organization: []string{"Test"}, CommonName: "Parted"}
	limitedSubject = pkix.Name{Organization: []string{"Test"}, CommonName: "Limited"}
	spareSubject   = pkix.Name{Organization: []string{"Test"}, CommonName: "Spare"}

	rootSpec    = ca.IssuerSpec{Name: "root", Profile: "root", KeyName: "root", Parent: "root", Subject: RootSubject}
	issuingSpec = ca.IssuerSpec{Name: "issuing", Profile: "issuing", KeyName: "issuing", Parent: "root", Subject: IssuingSubject}
	OddSpec     = ca.IssuerSpec{Name: "odd", Profile: "issuing", KeyName: "odd", Parent: "root", Subject: oddSubject}
	PartedSpec  = ca.IssuerSpec{Name: "parted", Profile: "issuing", KeyName: "parted", Parent: "root", Subject: partedSubject}
	limitedSpec = ca.IssuerSpec{
		Name: "limited", Profile: "issuing", KeyName: "limited", Parent: "root", Subject: limitedSubject, Limits: &certprofile.Constraints{
			Permit: rules("dns:lab.internal", "email:.lab.internal", "uri:.lab.internal", "ip:10.20.0.0/16"),
			Deny:   rules("dns:secret.lab.internal", "ip:10.20.30.0/24")},
	}
	SpareSpec = ca.IssuerSpec{Name: "spare", Profile: "issuing", KeyName: "spare", Parent: "root", Subject: spareSubject}
)

func rules(texts ...string) (out []certprofile.NameRule) {
	for _, s := range texts {
		out = append(out, must(certprofile.ParseNameRule(s)))
	}
	return out
}

// shared is built by the first test that asks for it.
var shared struct {
	once sync.Once
	ca   *CA
	err  error
}

// Shared returns the CA that the tests of a package share. Their TestMain calls worker.RunIfWorker, and then [Run].
func Shared(t testing.TB) *CA {
	t.Helper()
	tier.Real(t)
	shared.once.Do(func() { shared.ca, shared.err = build(context.Background()) })
	if shared.err != nil {
		t.Fatalf("building the fixture (is SoftHSM installed?): %v", shared.err)
	}
	return shared.ca
}

// Run runs the tests, and then removes the shared CA.
func Run(m *testing.M) (code int) {
	code = m.Run()
	if shared.ca != nil && shared.err == nil {
		shared.ca.close()
	}
	return code
}

// New returns a CA of its own to a test that changes what others rely on.
func New(t testing.TB) *CA {
	t.Helper()
	tier.Real(t)
	h, err := build(context.Background())
	if err != nil {
		t.Fatalf("building the fixture (is SoftHSM installed?): %v", err)
	}
	t.Cleanup(h.close)
	return h
}

func key(name, alg string, subject pkix.Name) hsmstore.KeySpec {
	der, err := asn1.Marshal(subject.ToRDNSequence())
	if err != nil {
		panic(err)
	}
	return hsmstore.KeySpec{Name: name, Purpose: audit.PurposeIssuer, Algorithm: alg, Subject: der}
}

func build(ctx context.Context) (h *CA, err error) {
	h = &CA{}
	var undo []func()
	h.close = func() {
		for _, u := range slices.Backward(undo) {
			u()
		}
	}

	defer func() {
		if err != nil {
			h.close()
		}
	}()

	if h.Dir, err = os.MkdirTemp("", "chancery-ca-test-"); err != nil {
		return nil, err
	}

	undo = append(undo, func() { os.RemoveAll(h.Dir) })
	log := slog.New(slog.DiscardHandler)
	for _, name := range []string{"m1", "m2"} {
		m, err := softhsmtest.New(ctx, h.Dir, name)
		if err != nil {
			return nil, err
		}
		h.HSMs = append(h.HSMs, m)
	}

	db, err := tables.Open(ctx, "sqlite:"+filepath.Join(h.Dir, "chancery.db"))
	if err != nil {
		return nil, err
	}

	undo = append(undo, func() { db.Close() })
	if err := db.Protect(ctx, dbstore.Protection{Secret: bytes.Repeat([]byte{1}, 32)}); err != nil {
		return nil, err
	}

	h.DB = &Faulty{Store: db}
	journal, err := audit.OpenJournal(h.journalPath())
	if err != nil {
		return nil, err
	}

	undo = append(undo, func() { journal.Close() })
	h.Ledger, err = audit.Open(ctx, h.DB, audit.Options{Node: "n1", Build: "test", Journal: journal, Log: log, Now: h.Now})
	if err != nil {
		return nil, err
	}

	undo = append(undo, Background(h.Ledger.Run))
	if h.HSM, err = hsmstore.Open(ctx, hsmstore.Config{HSMs: h.HSMs, Ledger: h.Ledger, Log: log}); err != nil {
		return nil, err
	}

	undo = append(undo, func() { h.HSM.Close() }) // without its Run, whose key proofs would be among the entries that tests count
	return h, h.genesis(ctx)
}

// Background runs a loop until stop is called.
func Background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	return func() { cancel(); <-done }
}

func (h *CA) genesis(ctx context.Context) (err error) {
	keys := []hsmstore.KeySpec{
		key("root", "P-384", RootSubject), key("issuing", "P-256", IssuingSubject), key("odd", "P-256", oddSubject),
		key("spare", "P-256", spareSubject), key("parted", "P-256", partedSubject), key("limited", "P-256", limitedSubject),
		{Name: "ocsp", Purpose: audit.PurposeOCSP, Algorithm: "P-256"},
		{Name: "ocsp-later", Purpose: audit.PurposeOCSP, Algorithm: "RSA-2048"},
	}

	acts := append(h.HSM.Bootstrap.GenesisActs(keys...), quorum.SignRootAct("root"), quorum.SignCAAct("root", "issuing"),
		quorum.SignCAAct("root", "odd"), quorum.SignCAAct("root", "parted"), quorum.SignCAAct("root", "limited"))
	if h.Grant, err = admin.Genesis(h.Ledger.Head(), acts); err != nil {
		return err
	}
	if err := h.HSM.Bootstrap.Genesis(ctx, h.Grant, audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: acts},
		keys...); err != nil {
		return err
	}

	if h.Authority, err = NewNode(ctx, h.Config("issuing", h.Now, h.DB.CA())); err != nil {
		return err
	}

	h.Adoptions = adopt.New(h.Authority.Registry, h.Config("issuing", h.Now, h.DB.CA()))
	return errors.Join(h.MakeIssuer(ctx, rootSpec), h.MakeIssuer(ctx, issuingSpec), h.MakeIssuer(ctx, limitedSpec))
}

// Config is the configuration of a node with a default issuer, a clock and a view of the database.
func (h *CA) Config(issuer string, now func() time.Time, st Rows) ca.Config {
	return ca.Config{
		Keys: h.HSM, Ledger: h.Ledger, Storage: h.Storage(st), URL: "http://ca.example:8080/", API: "https://ca.example", Issuer: issuer,
		Log: slog.New(slog.DiscardHandler), Now: now,
	}
}

// Another returns another node, or the same one after a restart.
func (h *CA) Another(t testing.TB, issuer string, now func() time.Time, st Rows) *Node {
	t.Helper()
	a, err := NewNode(t.Context(), h.Config(issuer, now, st))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// MakeIssuer makes an issuer under the grant of genesis.
func (h *CA) MakeIssuer(ctx context.Context, spec ca.IssuerSpec) error {
	p, err := h.Authority.Hierarchy.PrepareIssuer(ctx, h.Grant, spec)
	if err != nil {
		return fmt.Errorf("issuer %s: %w", spec.Name, err)
	}
	_, err = h.Authority.Issue(ctx, p, ca.RowChanges{})
	return err
}

// Ensure makes an issuer unless an earlier test has, and returns a node for which it is the default.
func (h *CA) Ensure(t testing.TB, spec ca.IssuerSpec) *Node {
	t.Helper()
	if !h.Authority.Registry.HasIssuer(spec.Name) {
		if err := h.MakeIssuer(context.Background(), spec); err != nil {
			t.Fatal(err)
		}
	}
	return h.Another(t, spec.Name, h.Now, h.DB.CA())
}

func (h *CA) journalPath() string { return filepath.Join(h.Dir, "ledger.journal") }

// Now is the clock of the CA.
func (h *CA) Now() time.Time { return time.Now().Add(time.Duration(h.offset.Load())) }

// Advance lets time pass.
func (h *CA) Advance(d time.Duration) { h.offset.Add(int64(d)) }

// Signatures counts by the workers' own journals how often keys were used, probes
// and checkpoints aside.
func (h *CA) Signatures(t testing.TB) (n int) {
	t.Helper()

	for _, m := range h.HSMs {
		recs, err := journal.Read(m.JournalPath)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range recs {
			if r.Kind == journal.KindIntent {
				n++
			}
		}
	}

	return n
}

// Untouched runs f, which must leave the ledger and the HSMs alone.
func (h *CA) Untouched(t testing.TB, f func()) {
	t.Helper()
	size, signed := h.Ledger.Head().Size, h.Signatures(t)
	f()
	if now := h.Ledger.Head().Size; now != size {
		t.Errorf("%d leaves were written", now-size)
	}
	if now := h.Signatures(t); now != signed {
		t.Errorf("%d signatures were made", now-signed)
	}
}

// Refuses runs f, which must be refused with one of the codes, and nothing signed.
func (h *CA) Refuses(t testing.TB, what string, f func() error, codes ...refusal.Code) (r *refusal.Error) {
	t.Helper()

	h.Untouched(t, func() {
		err := f()
		if !errors.As(err, &r) {
			t.Errorf("%s: not refused: %v", what, err)
			return
		}

		if slices.Contains(codes, r.Code) {
			if r.Field == "" || len(r.Detail) < 10 || len(r.Detail) > 600 {
				t.Errorf("%s: poor answer: %v", what, r)
			}
			return
		}

		t.Errorf("%s: refused with %v, want code %v", what, r, codes)
	})

	if r == nil {
		r = &refusal.Error{}
	}

	return r
}

// Prepare returns why a request for a TLS server is refused, or nil.
func (h *CA) Prepare(csr []byte) error {
	_, err := h.Authority.Prepare(context.Background(), ca.Request{Profile: "tls-server", CSR: csr, Requester: "test"})
	return err
}

// Issue takes a request through to a certificate.
func (h *CA) Issue(t testing.TB, a *Node, csr []byte) *ca.Certificate {
	t.Helper()
	p, err := a.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csr, Requester: "test"})
	if err != nil {
		t.Fatal(err)
	}
	c, err := a.Issue(t.Context(), p, ca.RowChanges{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Revoke revokes a certificate of the issuer "issuing".
func (h *CA) Revoke(t testing.TB, serial string, reason ca.Reason) {
	t.Helper()
	if err := h.Authority.Revoker.Revoke(t.Context(), revocation.Request{Serial: serial, Reason: reason, Requester: "test"}); err != nil {
		t.Fatal(err)
	}
}

// Verify runs the auditor's check over the whole ledger.
func (h *CA) Verify(t testing.TB) integrity.Report {
	t.Helper()

	j, err := os.Open(h.journalPath())
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()

	r, err := integrity.Ledger(t.Context(), h.DB.VerifySource(), j)
	if err != nil {
		t.Fatalf("the ledger does not verify: %v", err)
	}

	return r
}

// Leaves counts entries from index on by kind and operation.
func (h *CA) Leaves(t testing.TB, from uint64) map[string]int {
	t.Helper()

	out := map[string]int{}
	head, err := h.DB.Head(t.Context()) // the ledger's own head can lag behind rows that a test has awaited
	if err != nil {
		t.Fatal(err)
	}

	err = h.DB.Leaves(t.Context(), from, head.Size, func(_ uint64, b []byte) error {
		l, err := audit.DecodeLeaf(b)
		out[l.Op.String()+" "+l.Kind.String()]++
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	return out
}

// Rows is a *certificates.Reader, a wrapper that embeds one and changes some of its responses, or an [Adopted].
type Rows interface{ ca.IssuerRows }

// Storage returns the storage of a node that reads r.
func (h *CA) Storage(r Rows) ca.Storage {
	reader := r
	if adopted, ok := r.(Adopted); ok {
		reader = adopted.Rows
	}

	return ca.Storage{
		Issuers:      r,
		Certificates: reader.(ca.CertificateRows),
		Keys:         reader.(ca.KeyRows),
		CRLs:         reader.(ca.CRLRows),
		Chains:       reader.(ca.ChainRows),
		Inventory:    h.DB.Inventory(),
	}
}

// FreshCRLs makes the CRLs that are due by an authority, in a new second.
func (h *CA) FreshCRLs(t testing.TB, a *Node) {
	t.Helper()
	await.Until(t, "all CRLs are fresh", func() bool {
		h.Advance(2 * time.Second)
		err := a.Publisher.FreshCRLs(t.Context())
		if err != nil && !errors.Is(err, audit.ErrConflict) { // that one is not fatal for a server's loop either: it retries
			t.Fatalf("FreshCRLs: %v", err)
		}
		return err == nil
	})
}

// must is for what cannot fail in a test's own setup.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

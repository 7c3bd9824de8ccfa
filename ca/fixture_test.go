package ca_test

import (
	"context"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/audit/verify"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/dbstore"
	"chancery/hsmstore"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/softhsm"
	"chancery/hsmstore/worker"
	"chancery/internal/refusal"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	code := m.Run()
	if built.Load() {
		if h, err := theHouse(); err == nil {
			h.close()
		}
	}
	os.Exit(code)
}

// fixture is a CA on real parts: two SoftHSM members, SQLite, ledger and journal.
// All tests share one, as its genesis costs seconds; so no test may count on what
// another one left there.
type fixture struct {
	dir       string
	db        *faulty
	ledger    *audit.Ledger
	hsm       *hsmstore.Store
	members   []hsmstore.MemberConfig
	grant     *admin.Grant
	authority *ca.Authority
	offset    atomic.Int64 // the fixture's clock is that much ahead; it only goes forward
	close     func()

	oddOnce    sync.Once
	oddErr     error
	partedOnce sync.Once
	partedErr  error
}

// oddName is a subject that would break out of any text template (CA-27).
const oddName = "{{.Evil}} \"}],\"sans\":[\"evil.example\"] \\u0000 ${X} <b>"

var (
	rootSubject    = pkix.Name{Organization: []string{"Test"}, CommonName: "Test Root CA"}
	issuingSubject = pkix.Name{Organization: []string{"Test"}, CommonName: "Test Issuing CA"}
	oddSubject     = pkix.Name{Organization: []string{"Test"}, CommonName: oddName}
	partedSubject  = pkix.Name{Organization: []string{"Test"}, CommonName: "Parted"}
	limitedSubject = pkix.Name{Organization: []string{"Test"}, CommonName: "Limited"}
	spareSubject   = pkix.Name{Organization: []string{"Test"}, CommonName: "Spare"}

	rootSpec    = ca.IssuerSpec{Name: "root", Profile: "root", KeyName: "root", Parent: "root", Subject: rootSubject}
	issuingSpec = ca.IssuerSpec{Name: "issuing", Profile: "issuing", KeyName: "issuing", Parent: "root", Subject: issuingSubject}
	oddSpec     = ca.IssuerSpec{Name: "odd", Profile: "issuing", KeyName: "odd", Parent: "root", Subject: oddSubject}
	partedSpec  = ca.IssuerSpec{Name: "parted", Profile: "issuing", KeyName: "parted", Parent: "root", Subject: partedSubject}
	limitedSpec = ca.IssuerSpec{
		Name: "limited", Profile: "issuing", KeyName: "limited", Parent: "root", Subject: limitedSubject, Limits: &certprofile.Constraints{
			Permit: rules("dns:lab.internal", "email:.lab.internal", "uri:.lab.internal", "ip:10.20.0.0/16"),
			Deny:   rules("dns:secret.lab.internal", "ip:10.20.30.0/24")},
	}
	spareSpec = ca.IssuerSpec{Name: "spare", Profile: "issuing", KeyName: "spare", Parent: "root", Subject: spareSubject}
)

func rules(texts ...string) (out []certprofile.NameRule) {
	for _, s := range texts {
		out = append(out, must(certprofile.ParseNameRule(s)))
	}
	return out
}

var built atomic.Bool

var theHouse = sync.OnceValues(func() (*fixture, error) {
	built.Store(true)
	return build(context.Background())
})

func home(t testing.TB) *fixture {
	t.Helper()
	h, err := theHouse()
	if err != nil {
		t.Fatalf("building the fixture (is SoftHSM installed?): %v", err)
	}
	return h
}

func key(name, alg string, subject pkix.Name) hsmstore.KeySpec {
	der, err := asn1.Marshal(subject.ToRDNSequence())
	if err != nil {
		panic(err)
	}
	return hsmstore.KeySpec{Name: name, Purpose: audit.PurposeIssuer, Algorithm: alg, Subject: der}
}

func build(ctx context.Context) (h *fixture, err error) {
	h = &fixture{}
	var undo []func()
	h.close = func() {
		for i := len(undo) - 1; i >= 0; i-- {
			undo[i]()
		}
	}
	defer func() {
		if err != nil {
			h.close()
		}
	}()
	if h.dir, err = os.MkdirTemp("", "chancery-ca-test-"); err != nil {
		return nil, err
	}
	undo = append(undo, func() { os.RemoveAll(h.dir) })
	log := slog.New(slog.DiscardHandler)
	for _, name := range []string{"m1", "m2"} {
		m, err := softhsm.WriteConfig(h.dir, name)
		if err != nil {
			return nil, err
		}
		if err := softhsm.InitToken(ctx, m, m.TokenLabel); err != nil {
			return nil, err
		}
		h.members = append(h.members, m)
	}
	db, err := dbstore.Open(ctx, "sqlite:"+filepath.Join(h.dir, "chancery.db"))
	if err != nil {
		return nil, err
	}
	undo = append(undo, func() { db.Close() })
	h.db = &faulty{Store: db}
	journal, err := audit.OpenJournal(h.journalPath())
	if err != nil {
		return nil, err
	}
	undo = append(undo, func() { journal.Close() })
	h.ledger, err = audit.Open(ctx, h.db, audit.Options{Node: "n1", Build: "test", Journal: journal, Log: log, Now: h.now})
	if err != nil {
		return nil, err
	}
	undo = append(undo, background(h.ledger.Run))
	if h.hsm, err = hsmstore.Open(ctx, hsmstore.Config{Members: h.members, Ledger: h.ledger, Log: log}); err != nil {
		return nil, err
	}
	undo = append(undo, func() { h.hsm.Close() }) // without its Run, whose key proofs would be among the entries that tests count
	return h, h.genesis(ctx)
}

func background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- run(ctx) }()
	return func() { cancel(); <-done }
}

func (h *fixture) genesis(ctx context.Context) (err error) {
	keys := []hsmstore.KeySpec{
		key("root", "P-384", rootSubject), key("issuing", "P-256", issuingSubject), key("odd", "P-256", oddSubject),
		key("spare", "P-256", spareSubject), key("parted", "P-256", partedSubject), key("limited", "P-256", limitedSubject),
		{Name: "ocsp", Purpose: audit.PurposeOCSP, Algorithm: "P-256"},
		{Name: "ocsp-later", Purpose: audit.PurposeOCSP, Algorithm: "RSA-2048"},
	}
	acts := append(h.hsm.Bootstrap.GenesisActs(keys...), admin.SignRootAct("root"), admin.SignCAAct("root", "issuing"),
		admin.SignCAAct("root", "odd"), admin.SignCAAct("root", "parted"), admin.SignCAAct("root", "limited"))
	if h.grant, err = admin.Genesis(h.ledger.Head(), acts); err != nil {
		return err
	}
	if err := h.hsm.Bootstrap.Genesis(ctx, h.grant, audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: acts},
		keys...); err != nil {
		return err
	}
	if h.authority, err = h.newAuthority(ctx, "issuing", h.now, h.db.CA()); err != nil {
		return err
	}
	return errors.Join(h.makeIssuer(ctx, rootSpec), h.makeIssuer(ctx, issuingSpec), h.makeIssuer(ctx, limitedSpec))
}

// newAuthority is another node, or the same one after a restart.
func (h *fixture) newAuthority(ctx context.Context, issuer string, now func() time.Time, st rows) (*ca.Authority, error) {
	return ca.New(ctx, ca.Config{
		Keys: h.hsm, Ledger: h.ledger, Storage: h.storage(st), URL: "http://ca.example:8080/", API: "https://ca.example", Issuer: issuer,
		Log: slog.New(slog.DiscardHandler), Now: now,
	})
}

func (h *fixture) another(t testing.TB, issuer string, now func() time.Time, st rows) *ca.Authority {
	t.Helper()
	a, err := h.newAuthority(t.Context(), issuer, now, st)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func (h *fixture) makeIssuer(ctx context.Context, spec ca.IssuerSpec) error {
	p, err := h.authority.PrepareIssuer(ctx, h.grant, spec)
	if err != nil {
		return fmt.Errorf("issuer %s: %w", spec.Name, err)
	}
	_, err = h.authority.Issue(ctx, p, ca.Projections{})
	return err
}

// odd makes the issuer with the odd name, once.
func (h *fixture) odd(t testing.TB) *ca.Authority {
	t.Helper()
	h.oddOnce.Do(func() { h.oddErr = h.makeIssuer(context.Background(), oddSpec) })
	if h.oddErr != nil {
		t.Fatal(h.oddErr)
	}
	return h.another(t, "odd", h.now, h.db.CA())
}

func (h *fixture) journalPath() string { return filepath.Join(h.dir, "ledger.journal") }

func (h *fixture) now() time.Time { return time.Now().Add(time.Duration(h.offset.Load())) }

// pass lets time pass.
func (h *fixture) pass(d time.Duration) { h.offset.Add(int64(d)) }

// signatures counts by the workers' own journals how often keys were used, probes
// and checkpoints aside.
func (h *fixture) signatures(t testing.TB) (n int) {
	t.Helper()
	for _, m := range h.members {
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

// untouched runs f, which must leave the ledger and the HSMs alone.
func (h *fixture) untouched(t testing.TB, f func()) {
	t.Helper()
	size, signed := h.ledger.Head().Size, h.signatures(t)
	f()
	if now := h.ledger.Head().Size; now != size {
		t.Errorf("%d leaves were written", now-size)
	}
	if now := h.signatures(t); now != signed {
		t.Errorf("%d signatures were made", now-signed)
	}
}

// refuses runs f, which must be refused with one of the codes, and nothing signed.
func (h *fixture) refuses(t testing.TB, what string, f func() error, codes ...refusal.Code) (r *refusal.Error) {
	t.Helper()
	h.untouched(t, func() {
		err := f()
		if !errors.As(err, &r) {
			t.Errorf("%s: not refused: %v", what, err)
			return
		}
		for _, c := range codes {
			if r.Code == c {
				if r.Field == "" || len(r.Detail) < 10 || len(r.Detail) > 600 {
					t.Errorf("%s: poor answer: %v", what, r)
				}
				return
			}
		}
		t.Errorf("%s: refused with %v, want code %v", what, r, codes)
	})
	if r == nil {
		r = &refusal.Error{}
	}
	return r
}

func (h *fixture) prepare(csr []byte) error {
	_, err := h.authority.Prepare(context.Background(), ca.Request{Profile: "tls-server", CSR: csr, Requester: "test"})
	return err
}

// issue takes a request through to a certificate.
func (h *fixture) issue(t testing.TB, a *ca.Authority, csr []byte) *ca.Certificate {
	t.Helper()
	p, err := a.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csr, Requester: "test"})
	if err != nil {
		t.Fatal(err)
	}
	c, err := a.Issue(t.Context(), p, ca.Projections{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (h *fixture) revoke(t testing.TB, serial string, reason ca.Reason) {
	t.Helper()
	if err := h.authority.Revoker.Revoke(t.Context(), ca.RevokeRequest{Serial: serial, Reason: reason, Requester: "test"}); err != nil {
		t.Fatal(err)
	}
}

// verify runs the auditor's check over the whole ledger.
func (h *fixture) verify(t testing.TB) verify.Report {
	t.Helper()
	j, err := os.Open(h.journalPath())
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close()
	r, err := verify.Ledger(t.Context(), h.db.VerifySource(), j)
	if err != nil {
		t.Fatalf("the ledger does not verify: %v", err)
	}
	return r
}

// leaves counts entries from index on by kind and operation.
func (h *fixture) leaves(t testing.TB, from uint64) map[string]int {
	t.Helper()
	out := map[string]int{}
	err := h.db.Leaves(t.Context(), from, h.ledger.Head().Size, func(_ uint64, b []byte) error {
		l, err := audit.DecodeLeaf(b)
		out[l.Op.String()+" "+l.Kind.String()]++
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// faulty is the database with a fault: what fail returns for a projection happens
// instead of it.
type faulty struct {
	*dbstore.Store
	fail atomic.Pointer[func(audit.Projection) error]
}

func (f *faulty) Update(ctx context.Context, fn func(audit.Tx) error) error {
	return f.Store.Update(ctx, func(tx audit.Tx) error { return fn(faultyTx{tx, f}) })
}

type faultyTx struct {
	audit.Tx
	f *faulty
}

func (t faultyTx) Apply(p audit.Projection, at *audit.StoredLeaf) error {
	if fail := t.f.fail.Load(); fail != nil {
		if err := (*fail)(p); err != nil {
			return err
		}
	}
	return t.Tx.Apply(p, at)
}

// breakOn makes projections of one kind fail with err until the test ends or repair is called.
func breakOn[P audit.Projection](t testing.TB, h *fixture, err error) (repair func()) {
	fail := func(p audit.Projection) error {
		if _, ok := p.(P); ok {
			return err
		}
		return nil
	}
	h.db.fail.Store(&fail)
	repair = func() { h.db.fail.Store(nil) }
	t.Cleanup(repair)
	return repair
}

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// rows is the CA's reader, or a wrapper that changes some of its responses.
type rows interface {
	ca.IssuerRows
	ca.CertificateRows
	ca.KeyRows
	ca.CRLRows
}

func (h *fixture) storage(r rows) ca.Storage {
	return ca.Storage{Issuers: r, Certificates: r, Keys: r, CRLs: r, Inventory: h.db.Inventory()}
}

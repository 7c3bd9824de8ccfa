// Package webtest has the HTTP server with all REST handlers on fake backends. The tests of web and of its subpackages share it.
package webtest

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"math/big"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/certprofile"
	"chancery/ca/responder"
	"chancery/ca/revocation"
	"chancery/ca/san"
	"chancery/formats/pdf"
	"chancery/formats/timestamp"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/doctor"
	"chancery/hsmstore/hsmapi"
	"chancery/hsmstore/protocol"
	"chancery/internal/dn"
	"chancery/internal/refusal"
	"chancery/signing"
	"chancery/signing/release"
	"chancery/web"
	"chancery/web/landing"
)

// The admin token and the addresses of every fixture.
const (
	Token      = "6f1c-the-admin-token"
	PublicURL  = "https://ca.example:8443"
	PublicHTTP = "http://ca.example:8080"
)

// FakeCA returns canned certificates and whatever faults a test injects.
type FakeCA struct {
	Mu            sync.Mutex
	certs         map[string]*ca.Certificate
	Newest        []*ca.Certificate
	RootsDER      [][]byte
	issuer        []byte
	CRLDER        []byte
	CRLNextUpdate time.Time
	Asked         ca.Request
	Query         ca.Query
	Revoked       []revocation.Request
	Refusals      []audit.Refusal
	blocked       []ca.BlockedKey
	WithSameKey   []*ca.Certificate // with the key of whatever is revoked
	Reasons       []string          // of what was done to HSM members and keys
	Fail          error             // of the next calls, if set
	FailAfter     int               // pages, if set
	PrepareErr    error             // of Prepare, if set
	OnIssue       func(context.Context)
	once          ca.Once
	OnPrepay      func()
}

func (f *FakeCA) note(r audit.Refusal) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Refusals = append(f.Refusals, r)
}

func (f *FakeCA) Prepare(_ context.Context, r ca.Request) (*ca.Prepared, error) {
	if f.OnPrepay != nil {
		f.OnPrepay()
	}

	f.Mu.Lock()
	defer f.Mu.Unlock()

	f.Asked = r
	if f.PrepareErr != nil {
		return nil, f.PrepareErr
	}
	if r.Profile != "tls-server" {
		return nil, &refusal.Error{Code: refusal.BadProfile, Field: "profile", Detail: "there is no such profile; allowed: tls-server"}
	}
	if _, err := x509.ParseCertificateRequest(r.CSR); err != nil {
		return nil, &refusal.Error{Code: refusal.BadCSR, Field: "csr.signature", Detail: "it is none"}
	}

	return &ca.Prepared{}, nil
}

func (*FakeCA) Admit(context.Context, ca.Request) (*certprofile.Profile, error) {
	return nil, errors.ErrUnsupported
}

func (*FakeCA) ProfileOfCAs(context.Context, string) *certprofile.Profile { return nil }

func (f *FakeCA) IssuerFor(_ context.Context, profile, issuer string) string {
	if profile == "code" { // it has an issuer of its own
		return cmp.Or(issuer, "code-ca")
	}
	return cmp.Or(issuer, "issuing")
}

func (f *FakeCA) Issue(ctx context.Context, _ *ca.Prepared, _ ca.RowChanges) (*ca.Certificate, error) {
	if f.OnIssue != nil {
		f.OnIssue(ctx)
	}

	f.Mu.Lock()
	defer f.Mu.Unlock()

	if f.Fail != nil {
		return nil, f.Fail
	}

	c := *f.Newest[0]
	c.Receipt.Leaf = []byte("the leaf")
	return &c, nil
}

func (f *FakeCA) IssueOnce(ctx context.Context, r ca.Request, o ca.Once) (*ca.Certificate, error) {
	p, err := f.Prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	f.once = o
	return f.Issue(ctx, p, ca.RowChanges{})
}

func (f *FakeCA) Revoke(_ context.Context, r revocation.Request) error {
	f.Mu.Lock()
	defer f.Mu.Unlock()

	if f.Fail != nil {
		return f.Fail
	}

	c := f.certs[r.Serial]
	if r.Serial == "78" || bytes.Equal(r.Certificate, PKI().Old) {
		f.Revoked = append(f.Revoked, r)
		return nil
	}
	if c == nil {
		return &refusal.Error{Code: refusal.NotFound, Field: "serial", Detail: "there is no such certificate"}
	}

	f.Revoked = append(f.Revoked, r)
	if c.Revoked != nil {
		return &refusal.Error{Code: refusal.AlreadyRevoked, Field: "serial", Detail: "it is revoked already"}
	}

	c.Revoked = &ca.Revocation{Reason: r.Reason, At: time.Date(2026, 11, 25, 1, 2, 3, 0, time.UTC)}
	return nil
}

func (f *FakeCA) Certificate(_ context.Context, serial string) (*ca.Certificate, error) {
	serial = strings.TrimPrefix(serial, "0x")
	f.Mu.Lock()
	defer f.Mu.Unlock()

	c, ok := f.certs[serial]
	if serial == "78" { // another CA issued it
		return &ca.Certificate{Serial: serial, Issuer: "issuing", DER: PKI().Old, Predecessor: true}, nil
	}
	if !ok {
		return nil, f.Missing(serial)
	}

	copied := *c
	return &copied, nil
}

func (f *FakeCA) Missing(serial string) error {
	return &refusal.Error{
		Code: refusal.NotFound, Field: "serial", Detail: "no certificate here has the serial " + serial + "; it may be of another CA",
	}
}

func (f *FakeCA) CertificateByDER(_ context.Context, der []byte) (*ca.Certificate, error) {
	if bytes.Equal(der, PKI().Old) {
		return &ca.Certificate{Serial: "77", Issuer: "issuing", DER: der, Predecessor: true}, nil
	}
	return nil, &refusal.Error{Code: refusal.NotFound, Field: "certificate", Detail: "this CA did not issue that certificate"}
}

func (f *FakeCA) Certificates(_ context.Context, q ca.Query) (p ca.Page, err error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()

	f.Query = q
	if f.FailAfter--; f.FailAfter == 0 {
		return p, errors.New("disk I/O error")
	}

	for _, c := range f.Newest {
		if q.Before > 0 && int64(c.Done) >= q.Before || !q.Matches(c) {
			continue
		}
		if len(p.Certificates) == q.Limit {
			p.Next = int64(p.Certificates[q.Limit-1].Done)
			break
		}
		p.Certificates = append(p.Certificates, c)
	}

	return p, f.Fail
}

func (f *FakeCA) Evidence(context.Context, *ca.Certificate) (audit.Evidence, error) {
	return audit.Evidence{{Name: "request", Value: "a test"}}, f.Fail
}

func (f *FakeCA) LiveEvidence(ctx context.Context, c *ca.Certificate) (audit.Evidence, error) {
	return f.Evidence(ctx, c)
}

func (f *FakeCA) Renewal(_ context.Context, c *ca.Certificate) (ca.Renewal, error) {
	if c.Serial == "4f2a" {
		return ca.Renewal{Renews: "4f2b"}, nil
	}
	return ca.Renewal{}, nil
}

func (f *FakeCA) Expiry(_ context.Context, from, _ time.Time, _ []ca.Scope) ([]ca.ExpiryCount, error) {
	return []ca.ExpiryCount{{Day: from.AddDate(0, 0, 1), Issuer: "issuing", Profile: "tls-server", Certificates: 3, Renewed: 1},
		{Day: from.AddDate(0, 0, 2), Issuer: "issuing", Profile: "tls-server", Certificates: 2, Renewed: 2}}, f.Fail
}

func (f *FakeCA) CRL(_ context.Context, issuer string, shard uint64, _ bool) (*revocation.Published, error) {
	if issuer != "issuing" || shard > 1 {
		return nil, &refusal.Error{Code: refusal.NotFound, Field: "issuer", Detail: "there is no CRL of it"}
	}
	return &revocation.Published{DER: f.CRLDER, Hash: sha256.Sum256(f.CRLDER), Number: 7, ThisUpdate: PKI().CRLThisUpdate,
		NextUpdate: f.CRLNextUpdate}, f.Fail
}

func (f *FakeCA) CRLs(ctx context.Context, issuer string, fn func(*revocation.Published) error) error {
	for shard := range uint64(2) {
		p, err := f.CRL(ctx, issuer, shard, false)
		if err == nil {
			err = fn(p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// OCSP echoes the request as if it were a response; an empty one gets OCSP's error response.
func (f *FakeCA) OCSP(_ context.Context, request []byte, _ netip.Addr) *responder.Answer {
	if len(request) == 0 || len(request) > responder.MaxRequest {
		return &responder.Answer{DER: ocsp.MalformedRequestErrorResponse, Status: ocsp.Malformed}
	}
	if f.Fail != nil {
		return &responder.Answer{DER: ocsp.TryLaterErrorResponse, Status: ocsp.TryLater}
	}
	return &responder.Answer{DER: request, Hash: sha256.Sum256(request), ThisUpdate: PKI().CRLThisUpdate, NextUpdate: f.CRLNextUpdate}
}

func (f *FakeCA) Release(_ context.Context, r revocation.ReleaseRequest) error {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	c := f.certs[r.Serial]
	if f.Fail != nil || c.Revoked == nil || c.Revoked.Reason != ca.CertificateHold {
		return cmp.Or(f.Fail, error(&refusal.Error{Code: refusal.NotHeld, Field: "serial", Detail: "it is not on hold"}))
	}
	c.Revoked = nil
	return nil
}

func (f *FakeCA) SameKey(_ context.Context, c *ca.Certificate) (out []*ca.Certificate, err error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.WithSameKey, nil
}

func (f *FakeCA) RevokeListing(ctx context.Context, r revocation.Request) ([]*ca.Certificate, error) {
	return nil, f.Revoke(ctx, r)
}

// Cover returns [FakeCA.WithSameKey] for a key compromise.
func (f *FakeCA) Cover(ctx context.Context, s revocation.Scope, _ []*ca.Certificate) (covered []revocation.Covered, err error) {
	others, err := f.SameKey(ctx, nil)
	for _, c := range others {
		if s.Reason == ca.KeyCompromise {
			covered = append(covered, revocation.Covered{Certificate: c})
		}
	}
	return covered, err
}

func (f *FakeCA) CoverKey(ctx context.Context, s revocation.Scope, _ [32]byte) ([]revocation.Covered, error) {
	return f.Cover(ctx, s, nil)
}

func (f *FakeCA) Escaped(context.Context) ([]revocation.Covered, error) { return nil, f.Fail }

func (f *FakeCA) RevokeEscaped(context.Context, revocation.BulkRequest) (revocation.BulkResult, error) {
	return revocation.BulkResult{}, f.Fail
}

func (*FakeCA) Chains(context.Context, []string) ([]ca.ChainMember, error) { return nil, nil }

func (*FakeCA) RevokedInChain(context.Context, string) (string, error) { return "", nil }

func (f *FakeCA) ImportCRL(_ context.Context, r revocation.CRLRequest) (revocation.CRLResult, error) {
	if r.Issuer != "issuing" {
		return revocation.CRLResult{}, &refusal.Error{Code: refusal.NotFound, Field: "issuer", Detail: "there is no issuer " + r.Issuer}
	}
	if len(r.DER) < 3 {
		return revocation.CRLResult{}, &refusal.Error{Code: refusal.BadCSR, Field: "crl", Detail: "it cannot be read as a CRL"}
	}
	return revocation.CRLResult{Number: 7, Entries: 3, Revoked: 2, Already: 1}, f.Fail
}

func (f *FakeCA) RevokeMany(
	ctx context.Context, r revocation.BulkRequest, serials iter.Seq2[string, error],
) (res revocation.BulkResult, err error) {
	for s, err := range serials {
		if err != nil {
			return res, err
		}

		c, err := f.Certificate(ctx, s)
		if err == nil {
			err = r.May(c)
		}
		if err == nil {
			err = f.Revoke(ctx, revocation.Request{Serial: s, Reason: r.Reason, Requester: r.Requester})
		}
		if err != nil {
			res.Failed = append(res.Failed, revocation.BulkFailure{Serial: s, Err: err})
		} else {
			res.Revoked++
		}
	}

	return res, f.Fail
}

func (f *FakeCA) RevokeFound(_ context.Context, _ revocation.BulkRequest, q ca.Query) (revocation.BulkResult, error) {
	return revocation.BulkResult{Revoked: len(q.Terms)}, f.Fail
}

func (f *FakeCA) RevokeKey(ctx context.Context, r revocation.BulkRequest, key [32]byte) (revocation.BulkResult, error) {
	return revocation.BulkResult{Revoked: 2, Already: 1}, f.BlockKey(ctx, revocation.KeyChange{Key: key, Reason: r.Reason.String()})
}

func (f *FakeCA) BlockKey(_ context.Context, c revocation.KeyChange) error {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.blocked = append(f.blocked, ca.BlockedKey{SPKI: c.Key, Reason: c.Reason, At: PKI().CRLThisUpdate, Leaf: 9})
	return f.Fail
}

func (f *FakeCA) UnblockKey(_ context.Context, c revocation.KeyChange) error {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	n := len(f.blocked)
	if f.blocked = slices.DeleteFunc(f.blocked, func(b ca.BlockedKey) bool { return b.SPKI == c.Key }); len(f.blocked) == n {
		return &refusal.Error{Code: refusal.NotFound, Field: "key", Detail: "it is not blocked"}
	}
	return f.Fail
}

func (f *FakeCA) BlockedKeys(context.Context, uint64, int) ([]ca.BlockedKey, error) {
	return f.blocked, f.Fail
}

func (f *FakeCA) Shadow(_ context.Context, profile string, _ []byte, _ string, der []byte) (ca.Shadow, error) {
	if profile != "web" {
		return ca.Shadow{}, &refusal.Error{Code: refusal.BadProfile, Field: "profile", Detail: "there is no such profile"}
	}
	if bytes.Equal(der, PKI().Old) {
		return ca.Shadow{Differs: []certprofile.Difference{{Member: "validity", Was: "365d", Would: "90d"}}}, f.Fail
	}
	return ca.Shadow{
		Refused: &refusal.Error{Code: refusal.BadName, Field: "csr.subjectAltName", Detail: "the profile does not allow it"},
	}, f.Fail
}

func (f *FakeCA) ImportCertificates(_ context.Context, r adopt.ImportRequest) (res adopt.ImportResult, err error) {
	if r.Issuer != "issuing" {
		return res, &refusal.Error{Code: refusal.NotFound, Field: "issuer", Detail: "there is no such issuer"}
	}

	for i, c := range r.Certificates {
		if c.DER == nil && c.NotAfter.IsZero() {
			res.Refused = append(res.Refused,
				adopt.ImportRefusal{Place: i, Why: &refusal.Error{Code: refusal.BadCSR, Field: "not_after", Detail: "it is missing"}})
			continue
		}
		res.Kept++
		if c.Revoked != nil {
			res.Revoked++
		}
	}

	return res, f.Fail
}

func (f *FakeCA) CreateCSR(context.Context, string, dn.Name, string) ([]byte, error) {
	return PKI().CSR, f.Fail
}

func (f *FakeCA) Profile(_ context.Context, name string) (*certprofile.Profile, error) {
	for _, p := range certprofile.Shipped() {
		if p.Name == name {
			return certprofile.Read(p.Name, p.JSON)
		}
	}
	return nil, &refusal.Error{Code: refusal.BadProfile, Field: "profile"}
}

func (f *FakeCA) IssuerCertificate(name string) ([]byte, error) {
	if name != "issuing" && name != "" {
		return nil, &refusal.Error{Code: refusal.NotFound, Field: "issuer", Detail: "there is no such issuer"}
	}
	return f.issuer, nil
}

func (f *FakeCA) Roots() [][]byte { return f.RootsDER }

// Fixture is a server over a [FakeCA], with everything it wrote to its log.
type Fixture struct {
	*web.Server
	CA     *FakeCA
	CSR    string
	Leaf   string // serial of an end-entity certificate
	sub    string // serial of a CA certificate
	Logged *lockedBuffer
	Parts  Parts
}

type lockedBuffer struct {
	mu sync.Mutex
	bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.String()
}

// PKI returns the certificates that all fixtures share.
var PKI = sync.OnceValue(makePKI)

type testPKI struct {
	Root, Issuing, Leaf, Old, CRL, CSR []byte
	CRLThisUpdate, crlNext             time.Time
}

// Must panics on an error.
func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func makePKI() testPKI {
	key := func() *ecdsa.PrivateKey { return Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }
	now := time.Now().UTC().Truncate(time.Second)
	rootKey, subKey, leafKey := key(), key(), key()

	tmpl := func(cn string, serial int64, isCA bool) *x509.Certificate {
		return &x509.Certificate{
			SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: cn}, NotBefore: now, NotAfter: now.Add(24 * time.Hour),
			IsCA: isCA, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign | x509.KeyUsageDigitalSignature,
			DNSNames: []string{"www.example.org"},
		}
	}

	var p testPKI
	rootTmpl, subTmpl := tmpl("root", 1, true), tmpl("issuing", 0x51, true)
	p.Root = Must(x509.CreateCertificate(rand.Reader, rootTmpl, rootTmpl, rootKey.Public(), rootKey))
	p.Issuing = Must(x509.CreateCertificate(rand.Reader, subTmpl, Must(x509.ParseCertificate(p.Root)), subKey.Public(), rootKey))

	sub := Must(x509.ParseCertificate(p.Issuing))
	p.Leaf = Must(x509.CreateCertificate(rand.Reader, tmpl("www.example.org", 0x4f2a, false), sub, leafKey.Public(), subKey))
	p.Old = Must(x509.CreateCertificate(rand.Reader, tmpl("www.example.org", 0x77, false), sub, leafKey.Public(), subKey))
	p.CRLThisUpdate, p.crlNext = now, now.Add(24*time.Hour)
	p.CRL = Must(x509.CreateRevocationList(rand.Reader,
		&x509.RevocationList{Number: big.NewInt(7), ThisUpdate: p.CRLThisUpdate, NextUpdate: p.crlNext}, sub, subKey))
	p.CSR = Must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{"www.example.org"}}, leafKey))
	return p
}

// PEMOf encodes one PEM block.
func PEMOf(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// NewFixture builds a server, after the edits have changed its parts.
func NewFixture(t testing.TB, edit ...func(*Parts)) *Fixture {
	t.Helper()

	p := PKI()
	cert := func(serial string, der []byte, done uint64) *ca.Certificate {
		return &ca.Certificate{Serial: serial, Issuer: "issuing", Profile: "tls-server", DER: der, Chain: [][]byte{p.Issuing},
			NotBefore: p.CRLThisUpdate, NotAfter: p.crlNext, Names: []san.Name{{Kind: san.DNS, Value: "www.example.org"}},
			Requester: "acme:1", Done: done,
			Receipt: audit.Receipt{
				Origin: "ca.example/ledger/00", Index: done, ProofURL: PublicURL + "/api/v1/certificates/" + serial + "/proof",
			}}
	}

	leaf, second, sub := cert("4f2a", p.Leaf, 30), cert("4f2b", p.Leaf, 20), cert("51", p.Issuing, 10)
	f := &Fixture{
		CA: &FakeCA{
			certs: map[string]*ca.Certificate{"4f2a": leaf, "4f2b": second, "51": sub}, Newest: []*ca.Certificate{leaf, second, sub},
			RootsDER: [][]byte{p.Root}, issuer: p.Issuing, CRLDER: p.CRL, CRLNextUpdate: p.crlNext,
		},
		CSR: PEMOf("CERTIFICATE REQUEST", p.CSR), Leaf: "4f2a", sub: "51", Logged: &lockedBuffer{},
	}

	f.Parts = Parts{
		CA: f.CA, RevokeAlone: 1,
		ACME: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/acme/panic" {
				panic("secret of the handler")
			}
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("X-Saw", r.Method+" "+r.URL.RequestURI())
			io.WriteString(w, `{}`)
		}),
		Console: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			io.WriteString(w, "<p>console</p>")
		}),
		AuditLog: FakeAuditLog{ca: f.CA},
		Tokens:   fakeTokens{fail: &f.CA.Fail},
		Files:    FakeFiles{f.CA}, TSA: fakeTSA{f.CA}, TSARate: 5,
		Office:          &FakeOffice{fail: &f.CA.Fail},
		Approvals:       &FakeApprovals{fail: &f.CA.Fail},
		HSM:             fakeHSM{&f.CA.Fail, f.CA},
		Drills:          fakeDrills{fail: &f.CA.Fail},
		Policies:        fakePolicies{fail: &f.CA.Fail},
		Backup:          fakeBackup{fail: &f.CA.Fail},
		Ready:           func(context.Context) error { return nil },
		AdminToken:      func(s string) bool { return s == Token },
		TokenOver:       func(context.Context) (bool, error) { return false, nil },
		ServiceAccounts: FakeServiceAccounts{fail: &f.CA.Fail},
		Workloads:       fakeWorkloads{},
		Officers:        fakeOfficers{fail: &f.CA.Fail},
		Refused:         f.CA.note,
		PublicURL:       PublicURL, PublicHTTPURL: PublicHTTP,
		Landing: landing.Page{
			Name: "Example CA", RootFingerprint: "AB:CD", CertbotLine: "certbot certonly --server " + PublicURL + "/acme/directory",
			Issuers: []string{"issuing"},
		},
		Log: slog.New(slog.NewTextHandler(f.Logged, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}

	for _, e := range edit {
		e(&f.Parts)
	}

	var err error
	if f.Server, err = f.Parts.NewServer(); err != nil {
		t.Fatal(err)
	}

	return f
}

// Call is one request; the zero value of a field means the default.
type Call struct {
	Method, Path string
	Plain        bool // on the HTTP listener
	Admin        bool // on the admin listener
	NoToken      bool
	Header       map[string]string
	Body         string
}

// Do answers a call without a network.
func (f *Fixture) Do(c Call) *httptest.ResponseRecorder {
	w, _ := f.RoundTrip(c)
	return w
}

// RoundTrip is Do, and also returns the request.
func (f *Fixture) RoundTrip(c Call) (*httptest.ResponseRecorder, *http.Request) {
	base, h := PublicURL, f.HTTPS()
	if c.Plain {
		base, h = PublicHTTP, f.HTTP()
	}
	if c.Admin {
		h = f.Admin()
	}
	if c.Method == "" {
		c.Method = "GET"
	}

	r := httptest.NewRequest(c.Method, base+c.Path, strings.NewReader(c.Body))
	r.RequestURI = c.Path
	if !c.NoToken && !c.Plain {
		r.Header.Set("Authorization", "Bearer "+Token)
	}
	if c.Body != "" {
		r.Header.Set("Content-Type", "application/json")
	}

	for k, v := range c.Header {
		if v == "" {
			r.Header.Del(k)
		} else {
			r.Header.Set(k, v)
		}
	}

	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w, r
}

// AtAdmin is Do on the admin listener.
func (f *Fixture) AtAdmin(c Call) *httptest.ResponseRecorder {
	c.Admin = true
	return f.Do(c)
}

// IssueBody is a valid request for a certificate.
func (f *Fixture) IssueBody() string {
	return string(Must(json.Marshal(map[string]string{"csr": f.CSR, "profile": "tls-server"})))
}

// ProblemDocument is an error as a client reads it.
type ProblemDocument struct {
	Type, Title, Detail, Instance, Field, Parameter, Part string
	Status                                                int
}

// WantProblem checks that a response is a problem document of a type, complete and true to its status line.
func WantProblem(t *testing.T, w *httptest.ResponseRecorder, status int, slug string) ProblemDocument {
	t.Helper()

	var p ProblemDocument
	if ct := w.Header().Get("Content-Type"); ct != "application/problem+json" {
		t.Errorf("Content-Type %q, status %d: %s", ct, w.Code, w.Body)
		return p
	}

	if err := json.Unmarshal(w.Body.Bytes(), &p, json.MatchCaseInsensitiveNames(true)); err != nil {
		t.Errorf("%v in %s", err, w.Body)
	}
	if w.Code != status || p.Status != status || p.Type != PublicURL+"/problems/"+slug {
		t.Errorf("got %d %s, want %d %s: %s", w.Code, p.Type, status, slug, w.Body)
	}
	if p.Title == "" || p.Detail == "" || p.Instance != "urn:uuid:"+w.Header().Get("X-Request-Id") {
		t.Errorf("incomplete problem: %s", w.Body)
	}

	if status == 503 && w.Header().Get("Retry-After") == "" {
		t.Errorf("503 without Retry-After")
	}
	if w.Header().Get("Cache-Control") != "no-store" {
		t.Errorf("a problem may be cached")
	}

	return p
}

// Decode reads the JSON object of an answer.
func Decode(t *testing.T, w *httptest.ResponseRecorder) map[string]any {
	t.Helper()
	var m map[string]any
	if err := json.Unmarshal(w.Body.Bytes(), &m); err != nil {
		t.Fatalf("%v in %s", err, w.Body)
	}
	return m
}

// FakeFiles signs with one key; it fails as the fake CA does.
type FakeFiles struct{ ca *FakeCA }

func (f FakeFiles) knows(key string) error {
	f.ca.Mu.Lock()
	defer f.ca.Mu.Unlock()
	if f.ca.Fail == nil && key != "document" {
		return fmt.Errorf("%w: %q", signing.ErrNoKey, key)
	}
	return f.ca.Fail
}

func (f FakeFiles) Sign(_ context.Context, o signing.Order) (*signing.Signature, error) {
	if err := f.knows(o.Key); err != nil {
		return nil, err
	}
	if o.Statement.Format == "jar" {
		return nil, &refusal.Error{Code: refusal.NeedsVotes}
	}
	return f.Find(context.Background(), [32]byte{1})
}

// File signs by putting "signed " before a file. One that is "half" cannot be sent back whole.
func (f FakeFiles) File(ctx context.Context, o signing.FileOrder, u signing.Upload) (*signing.SignedFile, error) {
	if err := f.knows(o.Key); err != nil {
		return nil, err
	}
	if o.Format == "jar" {
		return nil, &refusal.Error{Code: refusal.NeedsVotes, Field: "key", Detail: "use chancery-sign"}
	}

	spooled, err := Spool.Keep(u)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.NewSectionReader(spooled, 0, 1<<20))
	if err != nil {
		return nil, err
	}

	sig, err := f.Sign(ctx, o.Order)
	if err != nil {
		return nil, errors.Join(err, spooled.Close())
	}

	return &signing.SignedFile{Signature: sig, Format: "cms", Ending: ".p7s", Close: spooled.Close, Write: func(w io.Writer) error {
		if string(text) == "never" {
			return errors.New("disk I/O error")
		}
		_, err := fmt.Fprintf(w, "signed %s", text)
		if string(text) == "half" {
			err = errors.New("disk I/O error")
		}
		return err
	}}, nil
}

func (f FakeFiles) Keep(u signing.Upload) (*signing.Spooled, error) { return Spool.Keep(u) }

func (f FakeFiles) Newest(_ context.Context, _ uint64, limit int, may func(string) bool) (out []signing.Made, next uint64, err error) {
	if limit == 1 {
		next = 7
	}
	if may("document") {
		out = append(out, signing.Made{Done: 7, Key: "document", Format: "cms", At: time.Unix(1790000000, 0).UTC()})
	}
	return out, next, f.knows("document")
}

func (f FakeFiles) Entry(context.Context, []byte) (uint64, string, error) {
	return 7, PublicURL + "/ledger/proof/7", f.knows("document")
}

func (f FakeFiles) Keyring(context.Context, string) ([]byte, error) { return nil, f.knows("document") }

// Spool takes small files.
var Spool = signing.NewSpool("", 1000)

func (f FakeFiles) Validation(context.Context, []*x509.Certificate) (*pdf.Validation, error) {
	c, err := x509.ParseCertificate(PKI().Leaf)
	return &pdf.Validation{Certificates: []*x509.Certificate{c}}, errors.Join(err, f.knows("document"))
}

func (f FakeFiles) StampDocument(_ context.Context, o signing.Order, _ timestamp.Imprint) ([]byte, error) {
	return []byte{0x30, 0}, f.knows(o.Key)
}

func (f FakeFiles) SignTogether(_ context.Context, o signing.Order, _ [][]byte) ([]batching.Result, error) {
	return []batching.Result{{Value: []byte{0x30, 0}, Done: 7}}, f.knows(o.Key)
}

func (f FakeFiles) Check(_ context.Context, o signing.Order) (bool, error) {
	return o.Statement.Format == "jar", f.knows(o.Key)
}

func (f FakeFiles) Find(_ context.Context, id [32]byte) (*signing.Signature, error) {
	if id != ([32]byte{1}) {
		return nil, audit.ErrNotFound
	}
	return &signing.Signature{
		ID: id, Key: "document", Requester: "api:" + quorum.AdminToken, Value: []byte{0x30, 0}, Time: time.Unix(1790000000, 0).UTC(),
		Chain:   [][]byte{{0x30}},
		Receipt: audit.Receipt{Origin: "ca.example/ledger/00", Index: 7, Leaf: []byte{1}, ProofURL: PublicURL + "/ledger/proof/7"},
	}, nil
}

func (f FakeFiles) List(ctx context.Context) ([]signing.KeyView, error) {
	v, err := f.Show(ctx, "document")
	if err != nil {
		return nil, err
	}
	return []signing.KeyView{*v}, nil
}

func (f FakeFiles) Show(_ context.Context, name string) (*signing.KeyView, error) {
	if err := f.knows(name); err != nil {
		return nil, err
	}
	return &signing.KeyView{
		Name: name, Purpose: audit.PurposeOpenPGP, Algorithm: "P-256", Hash: "sha256", Formats: []string{"openpgp"},
		Policy: &signing.Policy{}, Chain: [][]byte{{0x30}},
	}, nil
}

func (f FakeFiles) OpenPGPKey(_ context.Context, name, _ string) ([]byte, error) {
	return []byte("-----BEGIN PGP PUBLIC KEY BLOCK-----"), f.knows(name)
}

// fakeTSA stamps anything.
type fakeTSA struct{ ca *FakeCA }

func (f fakeTSA) Stamp(context.Context, timestamp.Request, string, string) ([]byte, error) {
	return []byte{0x30, 0}, FakeFiles(f).knows("document")
}

func (fakeTSA) Policy() x509.OID { return Must(x509.ParseOID("1.2.3.4")) }

// fakeHSM is a cluster of one member with one key; it fails on command.
type fakeHSM struct {
	fail *error
	ca   *FakeCA
}

func (h fakeHSM) because(reason string) error {
	h.ca.Mu.Lock()
	defer h.ca.Mu.Unlock()
	h.ca.Reasons = append(h.ca.Reasons, reason)
	return *h.fail
}

func (h fakeHSM) HSMs() []hsmstore.HSMStatus {
	return []hsmstore.HSMStatus{
		{
			Name: "alpha", State: hsmstore.Down, Since: time.Unix(1, 0), Err: hsmstore.ErrToken, Serial: "5e71a1",
			Replication: hsmstore.ReplicateWrap,
			Bad:         map[hsmstore.KeyID]string{{1}: "not there"},
		},
	}
}

func (h fakeHSM) Stats() hsmstore.Stats {
	return hsmstore.Stats{
		HSMs: []hsmstore.HSMSnapshot{
			{HSMStatus: h.HSMs()[0], Latency: [15]uint64{3: 10}, Failures: 1},
		},
	}
}

func (h fakeHSM) Keys() []hsmstore.KeyInfo {
	return []hsmstore.KeyInfo{
		{
			ID: hsmstore.KeyID{1}, Name: "issuing", Purpose: audit.PurposeIssuer, Algorithm: "P-256",
			SPKI: []byte{0x30}, Origin: "alpha",
			Members: []string{"alpha"}, State: hsmstore.KeyUsable,
		},
	}
}

func (h fakeHSM) Drain(_ context.Context, _, reason string, _ bool) error {
	return h.because(reason)
}

func (h fakeHSM) Fence(_ context.Context, _, reason string) error { return h.because(reason) }

func (h fakeHSM) Deactivate(context.Context, string, string) error { return *h.fail }

func (h fakeHSM) Activate(context.Context, string, string, time.Duration) (hsmstore.Collection, error) {
	return hsmstore.Collection{ID: "x", HSM: "vault", Key: []byte{0}, Sets: []hsmstore.ShareSet{}, Have: []string{}}, *h.fail
}

func (h fakeHSM) Admit(context.Context, string, string) error { return *h.fail }

func (h fakeHSM) Disable(context.Context, string, string) error { return *h.fail }

func (h fakeHSM) Enable(context.Context, string, string) error { return *h.fail }

func (h fakeHSM) Describe(context.Context, string, string) error { return *h.fail }

func (h fakeHSM) Collecting() []hsmstore.Collection { return []hsmstore.Collection{} }

func (h fakeHSM) GiveShare(context.Context, string, string, string, []byte) error { return *h.fail }

func (h fakeHSM) Verify(context.Context) (hsmstore.Drift, error) {
	return hsmstore.Drift{Findings: []hsmstore.Finding{}, Asked: []string{"alpha"}}, *h.fail
}

func (h fakeHSM) Attributes(context.Context, string) ([]hsmstore.HSMAttributes, error) {
	return []hsmstore.HSMAttributes{{HSM: "alpha"}}, *h.fail
}

func (h fakeHSM) BeginImportByID(_ context.Context, member string) (hsmstore.ImportTerms, error) {
	return hsmstore.ImportTerms{
		Session: "S", HSM: member, WrappingKey: []byte{0x30}, Hash: "SHA-1", Mechanisms: []string{"RSA-AES"},
	}, *h.fail
}

func (h fakeHSM) CloseImport() error { return *h.fail }

func (h fakeHSM) InspectKey(_ context.Context, member string, _ []byte, _ string) (hsmstore.AdoptReport, error) {
	return hsmstore.AdoptReport{HSM: member, Algorithms: []string{"P-256"}}, *h.fail
}

// fakeTokens has one candidate.
type fakeTokens struct{ fail *error }

func (t fakeTokens) Candidates(context.Context) ([]string, error) { return []string{"gamma"}, *t.fail }

func (t fakeTokens) Doctor(_ context.Context, name string) (doctor.Diagnosis, error) {
	return doctor.Diagnosis{HSM: name, OK: true, Steps: []protocol.Step{{Name: "login", OK: true, Call: "C_Login"}}}, *t.fail
}

func (t fakeTokens) Candidate(_ context.Context, name string) (admin.HSMParameters, error) {
	if *t.fail != nil {
		return admin.HSMParameters{}, *t.fail
	}
	return admin.HSMParameters{
		Name: name, Serial: "5e71a1", ProbeKey: "probe-" + name, Module: "/usr/lib/vendor.so", Replication: "wrap",
	}, nil
}

func (t fakeTokens) BackupCandidate(_ context.Context, name string) (admin.RecipientParameters, error) {
	return admin.RecipientParameters{Name: name, Serial: "5e71a1"}, *t.fail
}

// WriteAll has one destination that works, and one that does not.
func (fakeBackup) WriteAll(context.Context, bool) []hsmapi.BackupSet {
	return []hsmapi.BackupSet{
		{To: "osaka", Name: "000001-20260102T030405Z-9f3a", Made: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Bytes: 4096},
		{To: "share", Error: "the folder does not exist"},
	}
}

// fakeBackup has one recipient; it fails on command.
type fakeBackup struct{ fail *error }

func (b fakeBackup) Recipients(context.Context) ([]hsmapi.BackupRecipient, error) {
	return []hsmapi.BackupRecipient{{Name: "far", Serial: "5e71a1", Missing: []string{}}}, *b.fail
}

func (b fakeBackup) Manifest(context.Context, string) (hsmapi.BackupManifest, error) {
	return hsmapi.BackupManifest{Name: "far-1", Manifest: []byte("{}"), Proof: []byte("c2sp")}, *b.fail
}

func (b fakeBackup) Verify(context.Context, string) ([]hsmstore.BackupCheck, error) {
	return []hsmstore.BackupCheck{{Key: "issuing", OK: true}}, *b.fail
}

func (b fakeBackup) ConfirmVendorBackup(context.Context, string, string) error { return *b.fail }

// BlockedKey finds a key that BlockKey was given.
func (f *FakeCA) BlockedKey(_ context.Context, spki [32]byte, _ crypto.PublicKey) (*ca.BlockedKey, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, b := range f.blocked {
		if b.SPKI == spki {
			return &b, nil
		}
	}
	return nil, audit.ErrNotFound
}

func (f FakeFiles) CheckUpload(_ context.Context, o signing.CheckOrder, u signing.Upload) error {
	_, err := io.Copy(io.Discard, u.Body)
	return errors.Join(err, f.knows(o.Key))
}

func (f FakeFiles) Ask(_ context.Context, o signing.ReleaseOrder) (*admin.Approval, error) {
	a := &admin.Approval{ID: ApprovalID, Asked: quorum.Proposal{Action: admin.SignRelease, Expires: time.Unix(1790000000, 0).UTC()}}
	a.State = admin.Pending
	return a, f.knows(o.Key)
}

func (FakeFiles) Open(context.Context, string, signing.Order) (*signing.Release, error) {
	return nil, admin.ErrNoRequest
}

// Mismatches returns one file that differs.
func (FakeFiles) Mismatches(context.Context, *admin.Approval) ([]admin.Mismatch, error) {
	return []admin.Mismatch{{Name: "setup.exe", Approver: "ada"}}, nil
}

// RecordMismatches stores nothing.
func (FakeFiles) RecordMismatches(context.Context, *admin.Approval, string, release.Result) error {
	return nil
}

func (FakeFiles) Files(context.Context, *admin.Approval) (admin.ReleaseParameters, *release.List, error) {
	statement := signing.DigestStatement("sha256", make([]byte, 32))
	return admin.ReleaseParameters{}, &release.List{Files: []release.File{{Name: "a", Statement: &statement}}}, nil
}

// Delays reports that every CRL can be signed.
func (*FakeCA) Delays([]*ca.Certificate) []string { return nil }

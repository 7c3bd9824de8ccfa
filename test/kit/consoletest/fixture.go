// Package consoletest has a console with all handlers on fake backends, and browsers that visit it without a network. The tests
// of web/console and of its subpackages share it.
package consoletest

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/big"
	"net/http"
	"net/http/httptest"
	neturl "net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/quorum"
	"chancery/admin/sessions"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/ca/san"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/ops/health"
	"chancery/ops/ra"
	"chancery/test/fake/fakelogins"
	"chancery/test/fake/fakeprograms"
	"chancery/web/bodies"
	"chancery/web/console"
	"chancery/web/console/kit"
	"chancery/web/console/services"
)

const origin = "ca.example/ledger/5f1e0b7a9c3d2e41"

// FakeCA keeps certificates in memory.
type FakeCA struct {
	ra.Revoker // for the methods that the console does not call

	mu       sync.Mutex
	Certs    []*ca.Certificate // oldest first
	asked    []revocation.Request
	Released []revocation.ReleaseRequest
	Queries  []ca.Query
	Err      error
	OnRead   func()
	Lint     string          // a notice in the evidence; "": none was kept
	Lost     *ca.Certificate // that the database does not have any more

	StopsWith *revocation.BulkResult // of a bulk revocation during which the ledger fails

	// StopsEarly makes the first page of every filtered search empty, with a next one, as [ca.Page] allows. Counts stop at 0.
	StopsEarly bool
}

func (f *FakeCA) CertificateByDER(_ context.Context, der []byte) (*ca.Certificate, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.Lost != nil && bytes.Equal(f.Lost.DER, der) {
		found := *f.Lost
		return &found, nil
	}
	return nil, &refusal.Error{Code: refusal.NotFound, Field: "certificate", Detail: "this CA did not issue that certificate"}
}

// SameKey returns all certificates that have the same bytes.
func (f *FakeCA) SameKey(_ context.Context, c *ca.Certificate) (out []*ca.Certificate, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, o := range f.Certs {
		if o.Serial != c.Serial && len(o.DER) > 0 && bytes.Equal(o.DER, c.DER) && o.Revoked == nil {
			found := *o
			out = append(out, &found)
		}
	}
	return out, f.Err
}

func (f *FakeCA) Certificate(_ context.Context, serial string) (*ca.Certificate, error) {
	serial = strings.TrimPrefix(serial, "0x")
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.OnRead != nil {
		f.OnRead()
	}
	if f.Err != nil {
		return nil, f.Err
	}

	for _, c := range f.Certs {
		if c.Serial == serial {
			found := *c
			return &found, nil
		}
	}

	return nil, f.Missing(serial)
}

func (f *FakeCA) Certificates(_ context.Context, q ca.Query) (p ca.Page, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.Queries = append(f.Queries, q)
	if f.Err != nil {
		return p, f.Err
	}
	if f.StopsEarly && q.Before == 0 && !q.IsUnfiltered() {
		return ca.Page{Next: math.MaxInt64}, nil
	}

	for _, c := range slices.Backward(f.Certs) {
		if q.Before > 0 && int64(c.Done) >= q.Before || !q.Matches(c) {
			continue
		}
		if len(p.Certificates) == q.Limit {
			p.Next = int64(p.Certificates[q.Limit-1].Done)
			break
		}
		found := *c
		p.Certificates = append(p.Certificates, &found)
	}

	return p, nil
}

func (f *FakeCA) Renewal(_ context.Context, c *ca.Certificate) (r ca.Renewal, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	for _, o := range f.Certs {
		if o != c && o.Serial != c.Serial && o.Profile == c.Profile && len(c.Names) > 0 && slices.Equal(o.Names, c.Names) {
			if o.Done < c.Done {
				r.Renews = o.Serial
			} else if r.RenewedBy == "" {
				r.RenewedBy = o.Serial
			}
		}
	}

	return r, nil
}

func (f *FakeCA) Expiry(_ context.Context, from, until time.Time, _ []ca.Scope) (out []ca.ExpiryCount, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.Certs {
		if !c.NotAfter.Before(from) && c.NotAfter.Before(until) {
			out = append(out, ca.ExpiryCount{
				Day: c.NotAfter.Truncate(24 * time.Hour), Issuer: c.Issuer, Profile: c.Profile, Certificates: 1,
			})
		}
	}
	return out, f.Err
}

func (f *FakeCA) Missing(string) error {
	return &refusal.Error{Code: refusal.NotFound, Field: "serial", Detail: "no certificate has the serial"}
}

func (f *FakeCA) Revoke(ctx context.Context, r revocation.Request) error {
	_, err := f.RevokeListing(ctx, r)
	return err
}

// RevokeListing revokes the named certificate, and then what it covers.
func (f *FakeCA) RevokeListing(ctx context.Context, r revocation.Request) (also []*ca.Certificate, err error) {
	if err := f.revokeOne(r); err != nil || r.May == nil {
		return nil, err
	}

	scope := revocation.Scope{Extent: r.Extent, Reason: r.Reason}
	covered, err := f.Cover(ctx, scope, []*ca.Certificate{Must(f.Certificate(ctx, r.Serial))})
	for _, other := range covered {
		if r.May(other.Certificate) == nil {
			next := revocation.Request{Issuer: other.Issuer, Serial: other.Serial, Reason: r.Reason, Since: r.Since}
			err = errors.Join(err, f.revokeOne(next))
			also = append(also, other.Certificate)
		}
	}
	return also, err
}

// Cover returns the valid certificates that name one of the given ones as their requester, and for a compromise those of [FakeCA.SameKey].
func (f *FakeCA) Cover(ctx context.Context, s revocation.Scope, named []*ca.Certificate) (covered []revocation.Covered, err error) {
	if s.Only || s.Reason == ca.Superseded {
		return nil, nil
	}

	for _, c := range named {
		others := f.renewalsOf(c)
		if s.Reason == ca.KeyCompromise {
			twins, err := f.SameKey(ctx, c)
			if err != nil {
				return nil, err
			}
			others = append(others, twins...)
		}

		for _, other := range others {
			covered = append(covered, revocation.Covered{Certificate: other})
		}
	}
	return covered, nil
}

func (f *FakeCA) renewalsOf(c *ca.Certificate) (out []*ca.Certificate) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, o := range f.Certs {
		if o.Requester == "renewal:"+c.Serial && o.Revoked == nil {
			out = append(out, new(*o))
		}
	}
	return out
}

func (*FakeCA) Chains(context.Context, []string) ([]ca.ChainMember, error) { return nil, nil }

// The console has no pages for these.

func (*FakeCA) CoverKey(context.Context, revocation.Scope, [32]byte) ([]revocation.Covered, error) {
	return nil, errors.ErrUnsupported
}

func (*FakeCA) Escaped(context.Context) ([]revocation.Covered, error) {
	return nil, errors.ErrUnsupported
}

func (*FakeCA) RevokeEscaped(context.Context, revocation.BulkRequest) (revocation.BulkResult, error) {
	return revocation.BulkResult{}, errors.ErrUnsupported
}

func (f *FakeCA) revokeOne(r revocation.Request) error {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.asked = append(f.asked, r)
	if f.Err != nil {
		return f.Err
	}

	for _, c := range f.Certs {
		if c.Serial == r.Serial {
			if c.Revoked != nil && c.Revoked.Reason != ca.CertificateHold && r.Since.IsZero() {
				return &refusal.Error{Code: refusal.AlreadyRevoked, Field: "serial", Detail: "it is revoked already"}
			}
			c.Revoked = &ca.Revocation{Reason: r.Reason, At: time.Now(), Since: r.Since}
			return nil
		}
	}

	return &refusal.Error{Code: refusal.NotFound, Field: "serial"}
}

func (f *FakeCA) Release(_ context.Context, r revocation.ReleaseRequest) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.Released = append(f.Released, r)
	for _, c := range f.Certs {
		if c.Serial == r.Serial && c.Revoked != nil && c.Revoked.Reason == ca.CertificateHold {
			c.Revoked = nil
			return nil
		}
	}
	return &refusal.Error{Code: refusal.NotHeld, Field: "serial"}
}

// Revocations lists the revocations that were asked for.
func (f *FakeCA) Revocations() []revocation.Request {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.asked)
}

// fakeLedger keeps real leaves in memory.
type fakeLedger struct {
	mu     sync.Mutex
	Raw    [][]byte
	rng    []tlog.Hash
	Signed uint64 // size of the newest checkpoint
}

// Add appends an entry, and returns its index.
func (l *fakeLedger) Add(leaf audit.Leaf) uint64 {
	leaf.Ledger = audit.LedgerID{0x5f, 0x1e, 0x0b, 0x7a, 0x9c, 0x3d, 0x2e, 0x41}
	slices.SortFunc(leaf.Fields, func(a, b audit.Field) int { return int(a.Tag) - int(b.Tag) })
	b, err := leaf.Encode()
	if err != nil {
		panic(err)
	}
	return l.AddBytes(b)
}

// AddBytes appends an entry that need not be well-formed.
func (l *fakeLedger) AddBytes(b []byte) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := audit.LeafHash(b)
	for n := uint64(len(l.Raw)); n&1 == 1; n >>= 1 {
		h = tlog.NodeHash(l.rng[len(l.rng)-1], h)
		l.rng = l.rng[:len(l.rng)-1]
	}
	l.rng = append(slices.Clone(l.rng), h)
	l.Raw = append(l.Raw, b)
	return uint64(len(l.Raw) - 1)
}

// Head returns the head of the tree.
func (l *fakeLedger) Head() audit.Head {
	l.mu.Lock()
	defer l.mu.Unlock()
	return audit.Head{Size: uint64(len(l.Raw)), Range: l.rng}
}

func (l *fakeLedger) entries(_ context.Context, from, to uint64, fn func(uint64, []byte) error) error {
	for i := from; i < to; i++ {
		l.mu.Lock()
		if i >= uint64(len(l.Raw)) {
			l.mu.Unlock()
			return audit.ErrTampered
		}

		b := l.Raw[i]
		l.mu.Unlock()
		if err := fn(i, b); err != nil {
			return err
		}
	}

	return nil
}

func (l *fakeLedger) Closing(_ context.Context, intent uint64) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for index := intent + 1; index < uint64(len(l.Raw)); index++ {
		if leaf, err := audit.DecodeLeaf(l.Raw[index]); err == nil && leaf.Closes == intent {
			return index, nil
		}
	}
	return 0, audit.ErrNotFound
}

func (l *fakeLedger) Checkpoint(context.Context) (string, error) {
	if l.Signed == 0 {
		return "", audit.ErrNotFound
	}
	_, root := l.tree(l.Signed)
	return fmt.Sprintf("%s\n%d\n%s\n\n\u2014 %s %s\n",
		origin, l.Signed, base64.StdEncoding.EncodeToString(root[:]), origin, base64.StdEncoding.EncodeToString(make([]byte, 75))), nil
}

func (l *fakeLedger) CosignedProof(ctx context.Context, index uint64) ([]byte, error) {
	if index >= l.Signed {
		return nil, fmt.Errorf("%w: no checkpoint covers entry %d yet", audit.ErrNotFound, index)
	}

	stored, _ := l.tree(l.Signed)
	hashes, err := tlog.ProveRecord(int64(l.Signed), int64(index), tlog.HashReaderFunc(func(at []int64) (out []tlog.Hash, _ error) {
		for _, i := range at {
			out = append(out, stored[i])
		}
		return out, nil
	}))
	if err != nil {
		return nil, err
	}

	out := fmt.Appendf(nil, "c2sp.org/tlog-proof@v1\nextra %s\nindex %d\n", base64.StdEncoding.EncodeToString(l.Raw[index]), index)
	for _, h := range hashes {
		out = append(out, base64.StdEncoding.EncodeToString(h[:])+"\n"...)
	}

	note, err := l.Checkpoint(ctx)
	return append(append(out, '\n'), note...), err
}

// Fixture is a console on fakes, with a clock of its own.
type Fixture struct {
	*console.Console
	CA     *FakeCA
	Ledger *fakeLedger
	HSMs   []hsmstore.HSMStatus
	Keys   []hsmstore.KeyInfo
	Logged *syncBuffer

	mu              sync.Mutex
	Now             time.Time
	Approvals       *fakeApprovals
	Sessions        *FakeSessions
	Enrolments      *fakeEnrolments
	ServiceAccounts *fakeServiceAccounts
	Logins          *logins.Service
	Office          *fakeOffice
	Cluster         *fakeCluster
	Recorded        []audit.Session
	LedgerErr       error // of the ledger
	Counting        bool  // the count of algorithms is not done
	Refused         []audit.Refusal
	HTTP            http.Handler
	Backend         Backend
	drawn           atomic.Int64

	Policies      *fakePolicies
	Signer        *fakeSigning
	Service       *fakeService
	Backup        health.Recipient
	BackupChecks  []hsmstore.BackupCheck
	LeftOut       map[string]string
	VendorBackups map[string]bool
	BackupFault   error                 // of whatever opens a backup token
	Findings      []healthcheck.Finding // besides what follows from Members and Keys
	written       []audit.RowChange     // through the catalog
}

type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *syncBuffer) String() string { s.mu.Lock(); defer s.mu.Unlock(); return s.b.String() }

// Start is the time of the fixtures that do not follow the real clock.
var Start = time.Date(2026, 11, 25, 9, 30, 0, 0, time.UTC)

// Clock returns the time of the console.
func (f *Fixture) Clock() time.Time { f.mu.Lock(); defer f.mu.Unlock(); return f.Now }

// Advance moves the clock.
func (f *Fixture) Advance(d time.Duration) { f.mu.Lock(); defer f.mu.Unlock(); f.Now = f.Now.Add(d) }

// NewFixture makes a console on an empty backend.
func NewFixture(t testing.TB, edit ...func(*Fixture, *Backend)) *Fixture {
	t.Helper()

	f := &Fixture{
		CA: &FakeCA{}, Ledger: &fakeLedger{}, Logged: &syncBuffer{}, Now: Start, Approvals: newFakeApprovals(), Sessions: &FakeSessions{
			Rows: map[sessions.ID]sessions.Session{}, spent: map[[32]byte]bool{},
		}, Enrolments: &fakeEnrolments{}, ServiceAccounts: &fakeServiceAccounts{}, Office: &fakeOffice{},
	}
	f.Logins = fakelogins.New(f.Approvals.UserLists, f.Clock)
	f.Cluster = &fakeCluster{f: f, stats: map[string]hsmstore.HSMStats{}}

	cfg := Backend{
		Drills:          &FakeDrills{},
		Certificates:    f.CA,
		Recorder:        fakeRecorder{f},
		Entries:         f.Ledger,
		AuditLog:        f.Ledger,
		Approvals:       f.Approvals,
		RequestIndex:    f.Approvals,
		Enrolments:      f.Enrolments,
		ServiceAccounts: f.ServiceAccounts,
		Sessions:        f.Sessions,
		Secret:          []byte("0123456789abcdef0123456789abcdef"),
		ACMEDirectory:   "https://ca.example:8443/acme/directory",
		CertbotLine: "certbot certonly --standalone --http-01-port 5002 " +
			"--server https://ca.example:8443/acme/directory -d app.localhost",
		PublicURL: "https://ca.example:8443",
		Now:       f.Clock,
	}

	f.daily(&cfg)
	for _, e := range edit {
		e(f, &cfg)
	}

	open := &kit.Sessions{Store: cfg.Sessions, UserLists: cfg.Approvals.UserLists, Provider: cfg.Provider}
	log := slog.New(slog.NewTextHandler(f.Logged, nil))
	shell := kit.Shell{HTTPURL: cfg.PublicHTTPURL, RootSHA256: cfg.RootSHA256, CertbotLine: cfg.CertbotLine, HTTP01Port: cfg.HTTP01Port}
	shell.Clients = cfg.Clients
	c, err := console.New(console.Config{
		Sessions: open, Shell: shell, PublicURL: cfg.PublicURL, Dev: cfg.Dev, Log: log, Now: cfg.Now,
		Bodies: bodies.New(bodies.DefaultLimits(1 << 30)), Features: cfg.Features, Describer: f.describer(cfg),
	}, f.Handlers(cfg, open)...)
	if err != nil {
		t.Fatal(err)
	}

	f.Console, f.HTTP, f.Backend = c, c.Handler(), cfg
	return f
}

// Filled returns a console with realistic data.
func Filled(t testing.TB, edit ...func(*Fixture, *Backend)) *Fixture {
	f := NewFixture(t, edit...)
	f.CA.Lint = "w_rsa_key_is_long"
	f.fill()
	return f
}

// SigningCA returns the key and certificate that sign the fixture's certificates.
var SigningCA = sync.OnceValues(func() (*ecdsa.PrivateKey, *x509.Certificate) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}

	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Issuing CA G1", Organization: []string{"Example"}},
		NotBefore: Start.AddDate(-1, 0, 0), NotAfter: Start.AddDate(9, 0, 0), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		panic(err)
	}

	c, err := x509.ParseCertificate(der)
	if err != nil {
		panic(err)
	}

	return key, c
})

// Certificate issues a real certificate and puts it into the fakes.
func (f *Fixture) Certificate(subject string, names []san.Name, requester string, from, to time.Time, isCA bool) *ca.Certificate {
	key, issuer := SigningCA()
	serial := sha256.Sum256(fmt.Appendf(nil, "serial %d %s", len(f.CA.Certs), subject))
	serial[0] = serial[0]&0x7f | 0x40

	tmpl := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(serial[:16]), Subject: pkix.Name{CommonName: subject}, NotBefore: from, NotAfter: to,
		IsCA: isCA, BasicConstraintsValid: true,
	}
	for _, n := range names {
		if n.Kind == san.DNS && !strings.ContainsFunc(n.Value, func(r rune) bool { return r > '~' || r < ' ' }) {
			tmpl.DNSNames = append(tmpl.DNSNames, n.Value)
		}
	}

	der, err := x509.CreateCertificate(rand.Reader, tmpl, issuer, key.Public(), key)
	if err != nil {
		panic(err)
	}

	id := audit.NewOpID()
	in := f.Ledger.Add(audit.Leaf{
		Kind: audit.KindIntent, Op: audit.OpCertificate, ID: id, Time: from, Closes: audit.NoIndex, Fields: []audit.Field{
			{Tag: audit.TagKey, Value: Hash(f.spki("issuing"))}, {Tag: audit.TagPurpose, Value: []byte{1}},
			{Tag: audit.TagAlgorithm, Value: ecdsaSHA256},
			{Tag: audit.TagTBSHash, Value: Hash(der)}, {Tag: audit.TagTBSLength, Value: Uint64(uint64(len(der) - 80))},
			{Tag: audit.TagSerial, Value: serial[:16]},
			{Tag: audit.TagRequester, Value: []byte(audit.Text(requester, 1024))}, {Tag: audit.TagMaxAttempts, Value: []byte{3}},
			{Tag: audit.TagNode, Value: []byte("node-1")}},
	})

	done := f.Ledger.Add(audit.Leaf{
		Kind: audit.KindDone, Op: audit.OpCertificate, ID: id, Time: from.Add(3 * time.Millisecond), Closes: in, Fields: []audit.Field{
			{Tag: audit.TagIntentHash, Value: Hash(der)}, {Tag: audit.TagArtefact, Value: Hash(der)},
			{Tag: audit.TagAttempts, Value: EncodeList([]byte("hsm-a"), []byte{0, 0, 0, 1})}},
	})

	c := &ca.Certificate{
		Serial: hex.EncodeToString(serial[:16]), Issuer: "issuing", Profile: "tls-server", DER: der, Chain: [][]byte{issuer.Raw},
		NotBefore: from, NotAfter: to, Names: names, Requester: requester,
		Done: done, Receipt: audit.Receipt{
			Origin: origin, Index: done,
			ProofURL: "https://ca.example:8443/api/v1/certificates/" + hex.EncodeToString(serial[:16]) + "/proof",
		},
	}

	f.CA.Certs = append(f.CA.Certs, c)
	return c
}

var ecdsaSHA256 = func() []byte {
	b, err := asn1.Marshal(pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}})
	if err != nil {
		panic(err)
	}
	return b
}()

// Hash is SHA-256.
func Hash(b []byte) []byte { h := sha256.Sum256(b); return h[:] }

// Uint64 encodes a number as the ledger does.
func Uint64(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// EncodeList encodes a list as the ledger does.
func EncodeList(items ...[]byte) []byte {
	var f audit.Fields
	f.List(audit.TagActs, items...)
	return f[0].Value
}

func (f *Fixture) spki(key string) []byte {
	for _, k := range f.Keys {
		if k.Name == key {
			return k.SPKI
		}
	}
	return nil
}

// fill makes a CA as it may look after some weeks.
func (f *Fixture) fill() {
	now := f.Now
	f.HSMs = []hsmstore.HSMStatus{
		{
			Name: "hsm-a", State: hsmstore.Up, Since: now.Add(-73 * time.Hour), Serial: "4e1c0a7d93b25f68", Label: "chancery-a", Starts: 1,
			Pid: 41223, Calls: 184220, Outstanding: 2, JournalSeq: 184218, JournalHead: [32]byte(Hash([]byte("a"))),
		},
		{
			Name: "hsm-b", State: hsmstore.Up, Since: now.Add(-26 * time.Minute), Serial: "77f0312ecc90ab14", Label: "chancery-b",
			Starts: 3, Pid: 51877, Calls: 183904, JournalSeq: 183904, JournalHead: [32]byte(Hash([]byte("b"))),
			Err: errors.New("worker ended: signal: killed (missed the deadline of 2s)"),
		},
		{
			Name: "hsm-c", State: hsmstore.Fenced, Since: now.Add(-4 * time.Hour), Serial: "0b5d8846a1f3720e", Label: "chancery-c",
			Starts: 2, Calls: 9120, JournalSeq: 9120, JournalHead: [32]byte(Hash([]byte("c"))),
			Err: errors.New("foreign token: 0b5d8846a1f3720e is enrolled, 99aa0000deadbeef is there"),
		},
	}

	all, ab := []string{"hsm-a", "hsm-b", "hsm-c"}, []string{"hsm-a", "hsm-b"}
	at := now.Add(-40 * 24 * time.Hour)
	f.Ledger.Add(audit.Leaf{
		Kind: audit.KindGenesis, Op: audit.OpGenesis, Time: at, Closes: audit.NoIndex, Fields: []audit.Field{
			{
				Tag: audit.TagRandom, Value: Hash([]byte("r")),
			}, {Tag: audit.TagMode, Value: []byte{1}}, {Tag: audit.TagDomain, Value: []byte("ca.example")},
			{Tag: audit.TagActs, Value: EncodeList([]byte("key-generate root"), []byte("key-generate issuing"),
				[]byte("member-add hsm-a"))},
		},
	})

	for i, k := range []struct {
		name    string
		purpose audit.Purpose
		alg     string
		hsms    []string
		ready   []string
	}{
		{"checkpoint", audit.PurposeCheckpoint, "P-256", all, ab}, {"issuing", audit.PurposeIssuer, "P-256", all, ab},
		{"ocsp-issuing", audit.PurposeOCSP, "P-256", all, ab}, {"probe-hsm-a", audit.PurposeProbe, "P-256", all[:1], all[:1]},
		{"probe-hsm-b", audit.PurposeProbe, "P-256", all[1:2], all[1:2]}, {"probe-hsm-c", audit.PurposeProbe, "P-256", all[2:], nil},
		{"release-signing", audit.PurposeCode, "RSA-3072", ab, ab}, {"root", audit.PurposeIssuer, "P-384", all, ab},
	} {
		spki := []byte("spki of " + k.name)
		birth := f.Ledger.Add(audit.Leaf{
			Kind: audit.KindEvent, Op: audit.OpKeyGenerate, ID: audit.NewOpID(), Time: at.Add(time.Duration(i) * time.Second),
			Closes: audit.NoIndex, Fields: []audit.Field{
				{Tag: audit.TagKey, Value: Hash(spki)}, {
					Tag: audit.TagPurpose, Value: []byte{byte(k.purpose)},
				}, {Tag: audit.TagKeyName, Value: []byte(k.name)}, {Tag: audit.TagMember, Value: []byte("hsm-a")}, {Tag: audit.TagSPKI,
					Value: spki}, {Tag: audit.TagAttributes, Value: EncodeList([]byte("SENSITIVE"), []byte("PRIVATE"), []byte("TOKEN"))}},
		})

		f.Keys = append(f.Keys, hsmstore.KeyInfo{
			ID: hsmstore.KeyID{byte(i)}, Name: k.name, Purpose: k.purpose, Algorithm: k.alg, SPKI: spki, Origin: k.hsms[0],
			Members: k.hsms, CreationEntry: birth, State: hsmstore.KeyUsable, Ready: k.ready,
		})
	}

	f.addPlainKeys()
	hosts := []string{"api", "vpn", "build-7", "ldap", "mail", "edge-03", "db-primary", "registry", "grafana", "xn--8pvr4u"}
	for i := range 118 {
		from := now.Add(-time.Duration(120-i) * 8 * time.Hour)
		host := hosts[i%len(hosts)] + ".corp.example"
		names := []san.Name{{Kind: san.DNS, Value: host}}
		if i%4 == 0 {
			names = append(names, san.Name{Kind: san.DNS, Value: "alt." + host}, san.Name{Kind: san.IP, Value: "192.0.2.17"})
		}

		to := from.Add(90 * 24 * time.Hour)
		if i%9 == 3 {
			to = from.Add(time.Duration(35+i%5) * 24 * time.Hour / 4)
		}

		c := f.Certificate(host, names, []string{"acme:4821", "api:admin-token", "acme:17"}[i%3], from, to, false)
		if i%13 == 7 {
			c.Revoked = &ca.Revocation{Reason: ca.Superseded, At: from.Add(48 * time.Hour)}
			f.Ledger.Add(audit.Leaf{
				Kind: audit.KindEvent, Op: audit.OpRevoke, ID: audit.NewOpID(), Time: from.Add(48 * time.Hour), Closes: audit.NoIndex,
				Fields: []audit.Field{
					{Tag: audit.TagSerial, Value: unhex(c.Serial)}, {Tag: audit.TagRequester, Value: []byte("acme:17")},
					{Tag: audit.TagReason, Value: []byte("superseded")}, {Tag: audit.TagRevokedAt, Value: Uint64(uint64(from.Unix()))},
				},
			})
		}
	}

	id := audit.NewOpID()
	in := f.Ledger.Add(audit.Leaf{
		Kind: audit.KindIntent, Op: audit.OpCRL, ID: id, Time: now.Add(-9 * time.Minute), Closes: audit.NoIndex, Fields: []audit.Field{
			{Tag: audit.TagKey, Value: Hash(f.spki("issuing"))}, {Tag: audit.TagCRLNumber, Value: Uint64(1042)},
			{Tag: audit.TagThisUpdate, Value: Uint64(uint64(now.Unix()))}, {Tag: audit.TagCovers, Value: Uint64(240)},
		},
	})

	f.Ledger.Add(audit.Leaf{
		Kind: audit.KindOrphan, Op: audit.OpCRL, ID: id, Time: now.Add(-8 * time.Minute), Closes: in, Fields: []audit.Field{
			{Tag: audit.TagIntentHash, Value: Hash(nil)}, {Tag: audit.TagReason, Value: []byte("the server was killed while hsm-b signed")},
		},
	})

	f.Ledger.Add(audit.Leaf{
		Kind: audit.KindEvent, Op: audit.OpCounts, ID: audit.NewOpID(), Time: now.Add(-5 * time.Minute), Closes: audit.NoIndex,
		Fields: []audit.Field{
			{
				Tag: audit.TagCounts, Value: EncodeList([]byte("hsm-a"), Uint64(720), Uint64(311), Hash([]byte("a")), []byte("hsm-b"),
					Uint64(719),
					Uint64(12), Hash([]byte("b"))),
			},
		},
	})

	f.Ledger.Signed = f.Ledger.Head().Size - 1
	f.Certificate("tea.corp.example", []san.Name{{Kind: san.DNS, Value: "tea.corp.example"}}, "acme:4821", now.Add(-time.Minute),
		now.Add(90*24*time.Hour), false)
	_, _ = f.Cluster.Verify(context.Background())

	for i := range 40 { // what the members did in the last minutes
		f.Cluster.CountSignatures("hsm-a", uint64(60+i%7*5))
		f.Cluster.CountSignatures("hsm-b", uint64(50+i%5*9))
		f.Now = now.Add(time.Duration(i-39) * 2 * time.Second)
		f.Refresh()
	}
}

func unhex(s string) []byte {
	b, err := hex.DecodeString(s)
	if err != nil {
		panic(err)
	}
	return b
}

// Visitor is a browser as far as cookies go.
type Visitor struct {
	Fixture *Fixture
	Cookies map[string]string
	Lang    string
	Addr    string
}

// NewVisitor returns a browser that is not signed in.
func (f *Fixture) NewVisitor() *Visitor {
	return &Visitor{Fixture: f, Cookies: map[string]string{}, Addr: "192.0.2.7:51000"}
}

// SignedIn returns a visitor with the session of ada, who has all roles but the auditor's.
func (f *Fixture) SignedIn(t testing.TB) *Visitor { return f.As(t, "ada") }

// As returns a visitor with the session of an officer, who signed in just now.
func (f *Fixture) As(t testing.TB, officer string) *Visitor {
	t.Helper()
	v := f.NewVisitor()
	v.Cookies[kit.CookieName] = f.Session(t, f.Backend.Approvals, f.Backend.Sessions, officer)
	return v
}

// Session opens a session and returns what the browser has of it.
func (f *Fixture) Session(t testing.TB, approvals services.Approvals, into kit.SessionStore, officer string) string {
	t.Helper()

	h, err := approvals.UserLists(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	o, ok := h.Current().Officer(officer)
	entry, err := sessions.EntryDigest(h.Current(), o)
	if err != nil || !ok {
		t.Fatalf("looking up the officer %s = %v, want them on the roster", officer, err)
	}

	now := f.Backend.Now()
	err = into.Write(t.Context(), sessions.Put{
		ID:   sessions.IDOf(SecretOf(f.drawn.Add(1))),
		Kind: sessions.Officer, Subject: officer, Credential: []byte("x"), Entry: entry,
		Created: now, Seen: now, Authenticated: now, Form: SecretOf(f.drawn.Add(1)), Op: audit.NewOpID(),
	})
	if err != nil {
		t.Fatal(err)
	}

	return SecretOf(f.drawn.Load() - 1)
}

// SecretOf returns the cookie of the nth session.
func SecretOf(n int64) string {
	h := sha256.Sum256(fmt.Append(nil, "secret ", n))
	return hex.EncodeToString(h[:])
}

// Edit changes a request before it is sent.
type Edit func(*http.Request)

// Header sets a header.
func Header(name, value string) Edit { return func(r *http.Request) { r.Header.Set(name, value) } }

// Do sends a request, and keeps the cookies of the answer.
func (v *Visitor) Do(method, path string, body string, edits ...Edit) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, "https://ca.example:8443/", strings.NewReader(body))
	u, err := neturl.ParseRequestURI(path)
	if err != nil {
		panic(err)
	}

	r.URL.Path, r.URL.RawPath, r.URL.RawQuery, r.RequestURI = u.Path, u.RawPath, u.RawQuery, path
	r.RemoteAddr = v.Addr
	if v.Lang != "" {
		r.Header.Set("Accept-Language", v.Lang)
	}

	for name, value := range v.Cookies {
		r.AddCookie(&http.Cookie{Name: name, Value: value})
	}

	if method == "POST" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Sec-Fetch-Site", "same-origin")
		r.Header.Set("Origin", "https://ca.example:8443")
	}

	for _, e := range edits {
		e(r)
	}

	w := httptest.NewRecorder()
	v.Fixture.HTTP.ServeHTTP(w, r)

	for _, ck := range w.Result().Cookies() {
		if ck.MaxAge < 0 {
			delete(v.Cookies, ck.Name)
		} else {
			v.Cookies[ck.Name] = ck.Value
		}
	}

	return w
}

// Get asks for a page.
func (v *Visitor) Get(path string, edits ...Edit) *httptest.ResponseRecorder {
	return v.Do("GET", path, "", edits...)
}

// Post sends a form of names and values.
func (v *Visitor) Post(path string, pairs ...string) *httptest.ResponseRecorder {
	return v.Do("POST", path, Form(pairs...))
}

// Form encodes names and values.
func Form(pairs ...string) string {
	q := neturl.Values{}
	for i := 0; i < len(pairs); i += 2 {
		q.Add(pairs[i], pairs[i+1])
	}
	return q.Encode()
}

// HiddenField matches the name and value of a hidden input.
var HiddenField = regexp.MustCompile(`<input type="hidden" name="([a-z_]+)" value="([^"]*)">`)

// HiddenFields returns the hidden fields of the last form of a page that has a form token.
func HiddenFields(page string) map[string]string {
	out := map[string]string{}
	for _, m := range HiddenField.FindAllStringSubmatch(page, -1) {
		out[m[1]] = m[2]
	}
	delete(out, "to")
	return out
}

// Digest is the SHA-256 of a certificate, in hex.
func Digest(c *ca.Certificate) string { h := sha256.Sum256(c.DER); return hex.EncodeToString(h[:]) }

// FillPath fills in the path of a route with things that are there.
func (f *Fixture) FillPath(path string) string {
	id := "00112233445566aa"
	switch {
	case strings.Contains(path, "/approvals/"):
		id = f.Approvals.Proposals[0].ID
	case strings.Contains(path, "/acme/"):
		id = ACMEID
	case strings.Contains(path, "/machines/"):
		id = f.ServiceAccounts.Items[0].ID
	case strings.Contains(path, "/endpoints/"):
		id = hex.EncodeToString(Hash([]byte("api.corp.example:443"))[:8])
	}

	name := "hsm-b"
	if strings.Contains(path, "/admit") || strings.Contains(path, "/remove") {
		name = "hsm-c"
	}

	for prefix, other := range map[string]string{
		"/console/keys/": "release-signing", "/console/cas/": "issuing", "/console/backups/": "far", "/console/signing/": "release-signing",
		"/console/policies/": "tls-server", "/console/key-stores/": "aws",
	} {
		if strings.HasPrefix(path, prefix) {
			name = other
		}
	}

	serial := f.CA.Certs[0].Serial
	if strings.HasPrefix(path, "/console/ssh/") {
		serial = fakeprograms.SSHSerial.String()
	}

	return strings.NewReplacer("{name}", name, "{$}", "", "{serial}", serial,
		"{index}", "1", "{entry}", "7", "{file}", "x", "{id}", id, "{kind}", "profile", "{target}", "ops").Replace(path)
}

// Busy returns a filled console with a request, an invitation and a machine.
func Busy(t *testing.T, edit ...func(*Fixture, *Backend)) *Fixture {
	f := Filled(t, edit...)
	fakelogins.Fill(f.Logins, "4f2a9c07d1e35b68")
	f.Approvals.Put("officer:ada", admin.GenerateKey,
		`{"name":"release","purpose":"code","algorithm":"P-256"}`, quorum.GenerateKeyAct("release", "code", "P-256", nil))
	_, _, _ = f.Enrolments.Open(t.Context(), "fay", nil, "officer:ada", 0)
	_, _, _ = f.ServiceAccounts.NewToken(t.Context(), admin.Principal{Kind: admin.ByOfficer, Name: "ada"},
		"builder", []rbac.Assignment{{Role: rbac.Signer}}, 24*3600e9)
	return f
}

// FormTokenOf reads the form token of a visitor's session.
func (f *Fixture) FormTokenOf(v *Visitor) string {
	return HiddenFields(v.Get("/console/step-up").Body.String())["form_token"]
}

// Delays reports that every CRL can be signed.
func (*FakeCA) Delays([]*ca.Certificate) []string { return nil }

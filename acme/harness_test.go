package acme_test

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/admin"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/fake/nameserver"
	"chancery/test/fake/stub"
	"chancery/test/kit/await"
	"chancery/test/kit/readydb"
)

// fixture is an ACME server on a real database and ledger, with a software CA.
type fixture struct {
	t      testing.TB
	srv    *acme.Server
	store  *tables.Store
	ledger *faultyLedger
	ca     *softCA
	url    string
	dns    *nameserver.Server
	web    *responder
	clock  *clock
	cfg    acme.Config
	path   string // of the database
	stop   func()
	pick   atomic.Pointer[func() *acme.Server]
}

// swap lets another function choose the server of each request.
func (h *fixture) swap(f func() *acme.Server) { h.pick.Store(&f) }

type clock struct{ offset atomic.Int64 }

func (c *clock) now() time.Time          { return time.Now().Add(time.Duration(c.offset.Load())) }
func (c *clock) advance(d time.Duration) { c.offset.Add(int64(d)) }

func newHouse(t testing.TB, change ...func(*acme.Config)) *fixture {
	t.Helper()

	h := &fixture{t: t, clock: &clock{}}
	h.path = filepath.Join(t.TempDir(), "chancery.db")
	store, err := tables.Open(t.Context(), readydb.SQLite(t, h.path))
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Protect(t.Context(), dbstore.Protection{Secret: bytes.Repeat([]byte{1}, 32)}); err != nil {
		t.Fatal(err)
	}

	ledger, err := audit.Open(t.Context(), store, audit.Options{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	run(t, func(ctx context.Context) { _ = ledger.Run(ctx) }, func() { store.Close() })
	if err := ledger.Genesis(t.Context(),
		audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "ca.example", Acts: []string{"x"}}); err != nil {
		t.Fatal(err)
	}

	h.store, h.ledger = store, &faultyLedger{Ledger: ledger}
	h.ca = newSoftCA(t, h.ledger)
	h.dns = nameserver.New(t)
	h.web = newResponder(t)
	front := httptest.NewUnstartedServer(nil)
	h.url = "http://" + front.Listener.Addr().String()

	key := sha256.Sum256([]byte("nonce key of the test"))
	h.cfg = acme.Config{
		PublicURL: h.url, Authority: h.ca, Ledger: h.ledger, Storage: store.ACME().Storage(), NonceKey: key[:], Now: h.clock.now,
		Log:      slog.New(slog.DiscardHandler),
		CheckKey: func(context.Context, [32]byte, crypto.PublicKey) error { return nil },
		Creators: stub.Creators(func(context.Context, admin.Creator) (admin.Principal, error) {
			return admin.Principal{Kind: admin.ByAdminToken}, nil
		}),
		Validation: validation.Config{HTTPPort: h.web.port, Resolvers: []string{h.dns.Addr}, LocalhostToLoopback: true,
			AllowNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}},
	}

	for _, f := range change {
		f(&h.cfg)
	}

	h.srv, err = acme.New(h.cfg)
	if err != nil {
		t.Fatal(err)
	}

	h.swap(func() *acme.Server { return h.srv })
	front.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*h.pick.Load())().Handler().ServeHTTP(w, r) })
	front.Start()
	t.Cleanup(front.Close)

	h.start()
	return h
}

// start runs the server; h.stop ends it.
func (h *fixture) start() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	srv := h.srv
	go func() { defer close(done); _ = srv.Run(ctx) }()
	h.stop = sync.OnceFunc(func() { cancel(); <-done })
	h.t.Cleanup(h.stop)
}

// restart is what a new process does on the same database.
func (h *fixture) restart() {
	h.stop()
	h.ledger.fail.Store(nil)
	next, err := acme.New(h.cfg)
	if err != nil {
		h.t.Fatal(err)
	}
	h.srv = next
	h.swap(func() *acme.Server { return next })
	h.start()
}

func run(t testing.TB, f func(context.Context), after func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); f(ctx) }()
	t.Cleanup(func() { cancel(); <-done; after() })
}

// faultyLedger fails on purpose.
type faultyLedger struct {
	*audit.Ledger
	fail atomic.Pointer[func(audit.RowChange) error]

	mu      sync.Mutex
	refused []audit.Refusal
}

func (l *faultyLedger) Refused(r audit.Refusal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refused = append(l.refused, r)
}

// counted are the refusals since the last call.
func (l *faultyLedger) counted() []audit.Refusal {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := l.refused
	l.refused = nil
	return out
}

func (l *faultyLedger) failOn(f func(audit.RowChange) error) { l.fail.Store(&f) }

func (l *faultyLedger) fault(ps []audit.RowChange) error {
	if f := l.fail.Load(); f != nil {
		for _, p := range ps {
			if err := (*f)(p); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *faultyLedger) Write(ctx context.Context, ps ...audit.RowChange) error {
	if err := l.fault(ps); err != nil {
		return err
	}
	return l.Ledger.Write(ctx, ps...)
}

func (l *faultyLedger) Append(ctx context.Context, e audit.Entry, ps ...audit.RowChange) (audit.Appended, error) {
	if err := l.fault(ps); err != nil {
		return audit.Appended{}, err
	}
	return l.Ledger.Append(ctx, e, ps...)
}

// responder serves http-01 on 127.0.0.1 for all names.
type responder struct {
	port  uint16
	mu    sync.Mutex
	keys  map[string]string // token → key authorization
	hosts []string
	hook  http.HandlerFunc // instead
	conns atomic.Int64
	stop  func()
}

func newResponder(t testing.TB) *responder {
	r := &responder{keys: map[string]string{}}
	s := httptest.NewUnstartedServer(r)
	s.Config.ConnState = func(_ net.Conn, st http.ConnState) {
		if st == http.StateNew {
			r.conns.Add(1)
		}
	}

	s.Start()
	r.stop = sync.OnceFunc(s.Close)
	t.Cleanup(r.stop)

	r.port = netip.MustParseAddrPort(s.Listener.Addr().String()).Port()
	return r
}

func (r *responder) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	r.mu.Lock()
	key := r.keys[strings.TrimPrefix(q.URL.Path, "/.well-known/acme-challenge/")]
	r.hosts = append(r.hosts, q.Host)
	hook := r.hook
	r.mu.Unlock()

	switch {
	case hook != nil:
		hook(w, q)
	case key == "":
		http.NotFound(w, q)
	default:
		io.WriteString(w, key+"\n")
	}
}

func (r *responder) put(token, key string) { r.mu.Lock(); defer r.mu.Unlock(); r.keys[token] = key }
func (r *responder) with(h http.HandlerFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hook = h
}

// client is an ACME client that can be told to misbehave.
type client struct {
	h    *fixture
	key  crypto.Signer
	kid  string
	http *http.Client
}

type answer struct {
	status int
	header http.Header
	body   []byte
}

type problem struct {
	Type        string
	Detail      string
	Status      int
	Algorithms  []string
	Identifier  *acme.Identifier
	Subproblems []problem
}

type order struct {
	url            string
	Status         string
	Expires        string
	Identifiers    []acme.Identifier
	Authorizations []string
	Finalize       string
	Certificate    string
	Error          *problem
}

type authz struct {
	Identifier                     acme.Identifier
	Status                         string
	Challenges                     []challenge
	Wildcard, SubdomainAuthAllowed bool
}

type challenge struct {
	Type, URL, Status, Token string
	Error                    *problem
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func (h *fixture) client() *client { return &client{h: h, key: newKey(h.t), http: await.Client} }

// member is a client with an account.
func (h *fixture) member() *client {
	c := h.client()
	c.register()
	return c
}

func (c *client) register() {
	c.h.t.Helper()
	a := c.post("/acme/new-account", map[string]any{"termsOfServiceAgreed": true})
	if a.status != 201 {
		c.h.t.Fatalf("newAccount: %d %s", a.status, a.body)
	}
	c.kid = a.header.Get("Location")
}

func b64(b []byte) string { return base64.RawURLEncoding.EncodeToString(b) }

func jwk(pub crypto.PublicKey) json.RawMessage {
	b, err := jose.JSONWebKey{Key: pub}.MarshalJSON()
	if err != nil {
		panic(err)
	}
	return b
}

func thumbprint(pub crypto.PublicKey) string {
	b, err := (&jose.JSONWebKey{Key: pub}).Thumbprint(crypto.SHA256)
	if err != nil {
		panic(err)
	}
	return b64(b)
}

func (c *client) nonce() string {
	resp, err := c.http.Head(c.h.url + "/acme/new-nonce")
	if err != nil {
		c.h.t.Fatal(err)
	}
	resp.Body.Close()
	return resp.Header.Get("Replay-Nonce")
}

func (c *client) header(url string) map[string]any {
	h := map[string]any{"alg": "ES256", "nonce": c.nonce(), "url": url}
	if _, ok := c.key.(ed25519.PrivateKey); ok {
		h["alg"] = "EdDSA"
	}
	if k, ok := c.key.(*mldsa.PrivateKey); ok {
		h["alg"] = k.PublicKey().Parameters().String()
	}

	if c.kid != "" {
		h["kid"] = c.kid
	} else {
		h["jwk"] = jwk(c.key.Public())
	}

	return h
}

// sign makes a flattened JWS, whatever the header says.
func sign(key crypto.Signer, header any, payload []byte) map[string]any {
	head, err := json.Marshal(header)
	if err != nil {
		panic(err)
	}

	p, c := b64(head), b64(payload)
	sum := sha256.Sum256([]byte(p + "." + c))
	var sig []byte
	switch k := key.(type) {
	case ed25519.PrivateKey:
		sig = ed25519.Sign(k, []byte(p+"."+c))
	case *mldsa.PrivateKey:
		if sig, err = k.Sign(nil, []byte(p+"."+c), nil); err != nil {
			panic(err)
		}
	case *ecdsa.PrivateKey:
		r, s, err := ecdsa.Sign(rand.Reader, k, sum[:])
		if err != nil {
			panic(err)
		}
		sig = make([]byte, 64)
		r.FillBytes(sig[:32])
		s.FillBytes(sig[32:])
	default:
		if sig, err = k.Sign(rand.Reader, sum[:], crypto.SHA256); err != nil {
			panic(err)
		}
	}

	return map[string]any{"protected": p, "payload": c, "signature": b64(sig)}
}

func (c *client) send(url string, body []byte, change ...func(*http.Request)) answer {
	c.h.t.Helper()

	req, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		c.h.t.Fatal(err)
	}

	req.Header.Set("Content-Type", "application/jose+json")
	for _, f := range change {
		f(req)
	}

	resp, err := c.http.Do(req)
	if err != nil {
		c.h.t.Error(err)
		return answer{header: http.Header{}}
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(resp.Body)
	if err != nil {
		c.h.t.Error(err)
	}

	return answer{resp.StatusCode, resp.Header, b}
}

// post signs and sends a payload; nil is a POST-as-GET. A path is made absolute.
func (c *client) post(url string, payload any, change ...func(header map[string]any)) answer {
	c.h.t.Helper()

	if strings.HasPrefix(url, "/") {
		url = c.h.url + url
	}

	var p []byte
	switch v := payload.(type) {
	case nil:
	case string:
		p = []byte(v)
	default:
		p, _ = json.Marshal(v)
	}

	h := c.header(url)
	for _, f := range change {
		f(h)
	}

	body, _ := json.Marshal(sign(c.key, h, p))
	return c.send(url, body)
}

func (c *client) get(url string, into any) answer {
	c.h.t.Helper()
	a := c.post(url, nil)
	a.into(c.h.t, 200, into)
	return a
}

func (a answer) into(t testing.TB, status int, v any) {
	t.Helper()
	if a.status != status {
		t.Fatalf("got the status %d, want %d: %s", a.status, status, a.body)
	}
	if a.header.Get("Replay-Nonce") == "" {
		t.Error("no nonce")
	}
	if err := json.Unmarshal(a.body, v); err != nil {
		t.Fatalf("decoding the response: %v: %s", err, a.body)
	}
}

// wantStatus checks the HTTP status. It lets the test continue, so any goroutine may call it.
func (a answer) wantStatus(t testing.TB, status int) {
	t.Helper()
	if a.status != status {
		t.Errorf("got the status %d, want %d: %s", a.status, status, a.body)
	}
}

// mustBe ends the test unless the order has that status.
func (o order) mustBe(t testing.TB, status string) {
	t.Helper()
	if o.Status != status {
		t.Fatalf("the order is %s, want %s: %s", o.Status, status, body(o))
	}
}

// mustBe ends the test unless the authorization has that status.
func (z authz) mustBe(t testing.TB, status string) {
	t.Helper()
	if z.Status != status {
		t.Fatalf("the authorization is %s, want %s: %s", z.Status, status, body(z))
	}
}

// failure ends the test unless the authorization is invalid, and returns the error of its first challenge.
func (z authz) failure(t testing.TB) problem {
	t.Helper()

	z.mustBe(t, "invalid")
	if len(z.Challenges) == 0 || z.Challenges[0].Error == nil {
		t.Fatalf("the invalid authorization has no challenge with an error: %s", body(z))
	}
	return *z.Challenges[0].Error
}

// wantChallenges ends the test unless the authorization has n challenges, of which the first has that type.
func (z authz) wantChallenges(t testing.TB, n int, first string) {
	t.Helper()
	if len(z.Challenges) != n || z.Challenges[0].Type != first {
		t.Fatalf("the challenges are %s, want %d, beginning with %s", body(z.Challenges), n, first)
	}
}

// wantKind checks that the problem is of one of these kinds.
func (p problem) wantKind(t testing.TB, what string, kinds ...string) {
	t.Helper()
	if !slices.Contains(kinds, kind(p)) {
		t.Errorf("%s: got the problem %s (%s), want %s", what, kind(p), p.Detail, strings.Join(kinds, " or "))
	}
}

// wantDetail checks that the problem gives that reason.
func (p problem) wantDetail(t testing.TB, reason string) {
	t.Helper()
	if !strings.Contains(p.Detail, reason) {
		t.Errorf("the problem says %q, want %q in it", p.Detail, reason)
	}
}

// wants checks a problem document.
func (a answer) wants(t testing.TB, status int, kind string) problem {
	t.Helper()

	var p problem
	if err := json.Unmarshal(a.body, &p); err != nil || a.status != status || p.Type != "urn:ietf:params:acme:error:"+kind {
		t.Errorf("got %d %s, want %d %s", a.status, a.body, status, kind)
	}
	if p.Identifier != nil { // only in subproblems (RFC 8555 §6.7.1)
		t.Errorf("the problem has an identifier, which only subproblems may have: %s", a.body)
	}

	if a.header.Get("Content-Type") != "application/problem+json" {
		t.Errorf("the content type is %q, want application/problem+json", a.header.Get("Content-Type"))
	}
	if a.header.Get("Replay-Nonce") == "" || !strings.Contains(a.header.Get("Link"), `rel="index"`) {
		t.Errorf("no nonce or index link: %v", a.header)
	}

	return p
}

func dnsNames(names ...string) map[string]any {
	var ids []acme.Identifier
	for _, n := range names {
		kind := "dns"
		if _, err := netip.ParseAddr(n); err == nil {
			kind = "ip"
		}
		ids = append(ids, acme.Identifier{Type: kind, Value: n})
	}
	return map[string]any{"identifiers": ids}
}

func (c *client) order(names ...string) order {
	c.h.t.Helper()
	var o order
	a := c.post("/acme/new-order", dnsNames(names...))
	a.into(c.h.t, 201, &o)
	o.url = a.header.Get("Location")
	return o
}

func (c *client) authz(url string) authz {
	c.h.t.Helper()
	var z authz
	c.get(url, &z)
	return z
}

// answer puts the response in place.
func (c *client) provision(ch challenge) {
	c.h.web.put(ch.Token, ch.Token+"."+thumbprint(c.key.Public()))
}

// prove answers the challenge of an authorization and waits for the result.
func (c *client) prove(url string) authz {
	c.h.t.Helper()
	z := c.authz(url)
	if z.Status != "pending" {
		return z
	}
	c.provision(z.Challenges[0])
	if a := c.post(z.Challenges[0].URL, map[string]any{}); a.status != 200 {
		c.h.t.Fatalf("challenge: %d %s", a.status, a.body)
	}
	return c.settle(url)
}

func (c *client) settle(url string) authz {
	c.h.t.Helper()
	var z authz
	await.Until(c.h.t, "the authorization is no longer pending", func() bool { // the protocol has no event but polling
		z = c.authz(url)
		return z.Status != "pending"
	})
	return z
}

func (c *client) ready(names ...string) order {
	c.h.t.Helper()

	o := c.order(names...)
	for _, u := range o.Authorizations {
		if z := c.prove(u); z.Status != "valid" {
			c.h.t.Fatalf("authorization: %+v", z)
		}
	}

	c.get(o.url, &o)
	if o.Status != "ready" {
		c.h.t.Fatalf("order: %+v", o)
	}

	return o
}

func csr(t testing.TB, key crypto.Signer, tmpl *x509.CertificateRequest) string {
	t.Helper()
	der, err := x509.CreateCertificateRequest(rand.Reader, tmpl, key)
	if err != nil {
		t.Fatal(err)
	}
	return b64(der)
}

func csrFor(t testing.TB, names ...string) map[string]any {
	tmpl := &x509.CertificateRequest{}
	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			tmpl.IPAddresses = append(tmpl.IPAddresses, ip)
		} else {
			tmpl.DNSNames = append(tmpl.DNSNames, n)
		}
	}
	return map[string]any{"csr": csr(t, newKey(t), tmpl)}
}

// until polls the server for an order to reach a status.
func (c *client) until(o *order, status string) {
	c.h.t.Helper()

	await.Until(c.h.t, "the order is "+status, func() bool {
		if o.Status == status {
			return true
		}
		if o.Status == "invalid" { // which is final
			c.h.t.Fatalf("order is %s, not %s: %+v", o.Status, status, o)
		}
		c.get(o.url, o)
		return false
	})
}

// leaf is the first certificate of a PEM chain.
func leaf(t testing.TB, chain []byte) []byte {
	t.Helper()
	b, _ := pem.Decode(chain)
	if b == nil {
		t.Fatalf("no PEM: %s", chain)
	}
	return b.Bytes
}

var errInjected = errors.New("injected")

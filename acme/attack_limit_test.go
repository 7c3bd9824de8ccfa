package acme_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"database/sql"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// from sends a request as if it came from an address.
func (c *client) from(remote, path string, payload any) answer {
	url := c.h.url + path
	r := httptest.NewRequest(http.MethodPost, url, bytes.NewReader(body(sign(c.key, c.header(url), body(payload)))))
	r.Header.Set("Content-Type", "application/jose+json")
	r.RemoteAddr = remote
	w := httptest.NewRecorder()
	c.h.srv.Handler().ServeHTTP(w, r)
	return answer{w.Code, w.Header(), w.Body.Bytes()}
}

func (a answer) limited(t *testing.T) {
	t.Helper()
	a.wants(t, 429, "rateLimited")
	if n, err := strconv.Atoi(a.header.Get("Retry-After")); err != nil || n < 1 || n > 86400 {
		t.Errorf("Retry-After: %q", a.header.Get("Retry-After"))
	}
}

// One account that keeps opening orders gets exactly as many as are allowed, and harms nobody else.
func TestAttack_ACME_31_OpenOrders(t *testing.T) {
	t.Parallel()

	h := newHouse(t, func(c *acme.Config) { c.MaxOpenOrders = 7 })
	c := h.member()
	var got, limited atomic.Int64
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			for range 10 {
				if a := c.post("/acme/new-order", dnsNames("a.lab", "b.lab")); a.status == 201 {
					got.Add(1)
				} else {
					limited.Add(1)
					a.limited(t)
				}
			}
		})
	}

	wg.Wait()
	if got.Load() != 7 || limited.Load() != 93 {
		t.Errorf("%d orders were made, %d refused", got.Load(), limited.Load())
	}

	h.member().order("a.lab")
	var list struct{ Orders []string }
	c.get(c.kid+"/orders", &list)

	var o order
	c.get(list.Orders[0], &o)
	c.post(o.Authorizations[0], map[string]any{"status": "deactivated"}) // one slot is free again
	c.order("a.lab")
	c.post("/acme/new-order", dnsNames("a.lab")).limited(t)
	h.clock.advance(8 * 24 * time.Hour) // all have expired
	for range 7 {
		o := c.ready("c.lab")
		c.post(o.Finalize, csrFor(t, "c.lab")).into(t, 200, &o) // one that is finalized does not count
	}

	c.order("a.lab")
}

// Accounts from one address are bounded.
//
// Threat ACME-31 (ACME): Order or account flood. Defence: limits per account and address. See also TestAttack_ACME_31*.
func TestAttack_ACME_31_Accounts(t *testing.T) {
	t.Parallel()

	h := newHouse(t, with(`{"limits": {"accounts_per_hour": 3}}`))
	for i, remote := range []string{"203.0.113.9:1", "203.0.113.9:2", "[2001:db8:1:2::1]:1", "[2001:db8:1:2:ffff::9]:1"} {
		c := h.client()
		for range i % 2 { // so that there are three from each address
			h.client().from(remote, "/acme/new-account", struct{}{}).into(t, 201, &struct{}{})
		}
		c.from(remote, "/acme/new-account", struct{}{}).into(t, 201, &struct{}{})
		if i%2 == 1 {
			h.client().from(remote, "/acme/new-account", struct{}{}).limited(t)
			c.from(remote, "/acme/new-account", struct{}{}).into(t, 200, &struct{}{}) // looking up one's own account is not a registration
		}
	}

	h.client().from("203.0.113.10:1", "/acme/new-account", struct{}{}).into(t, 201, &struct{}{})
	h.clock.advance(time.Hour)
	h.client().from("203.0.113.9:1", "/acme/new-account", struct{}{}).into(t, 201, &struct{}{})
	for range 5 { // a proxy of ours
		h.client().register()
	}
}

// A finalization that is refused asks DNS about all names, so it cannot be tried forever; nor does one name make us climb
// through 127 labels.
func TestAttack_ACME_31_Finalize(t *testing.T) {
	t.Parallel()

	h := newHouse(t, with(`{"caa": ["ca.example"], "limits": {"failures_per_hour": 2}}`))
	c := h.member()
	o := c.ready("a.lab")
	h.dns.Add(t, `a.lab. CAA 0 issue ";"`)
	for range 2 {
		c.post(o.Finalize, csrFor(t, "a.lab")).wants(t, 403, "caa")
	}

	c.post(o.Finalize, csrFor(t, "a.lab")).limited(t)
	p := c.fails(strings.Repeat("a.", 100) + "lab")
	p.wantKind(t, "a name of 101 labels", "caa")
	p.wantDetail(t, "labels")
}

// Orders, repetitions of the same names and failures of one account have limits of their own, which survive a restart. A
// renewal that the CA asked for is free.
//
// Requirement (RFC 8555 §6.6, MUST): a client that exceeds a limit gets rateLimited.
//
// Requirement (RFC 8555 §6.6, SHOULD): a rateLimited response has Retry-After.
func TestAttack_ACME_31_Rates(t *testing.T) {
	t.Parallel()

	h := newHouse(t, with(`{"limits": {"orders_per_hour": 5, "same_names_per_day": 2, "failures_per_hour": 2}}`))
	c := h.member()
	_, id := c.got("a.lab")
	c.order("a.lab")
	c.post("/acme/new-order", dnsNames("a.lab")).limited(t)

	renewal := dnsNames("a.lab")
	renewal["replaces"] = id
	c.post("/acme/new-order", renewal).into(t, 201, &order{})
	stranger := h.member() // for this account it is not a renewal, and is charged like any order
	for range 2 {
		stranger.post("/acme/new-order", renewal).into(t, 201, &order{})
	}

	stranger.post("/acme/new-order", renewal).limited(t)
	h.dns.Set("bad.lab", "NXDOMAIN")
	h.dns.Set("worse.lab", "NXDOMAIN")
	c.fails("bad.lab")
	c.fails("worse.lab")
	c.post("/acme/new-order", dnsNames("b.lab")).limited(t) // it would need a validation
	c.post("/acme/new-authz", header{"identifier": header{"type": "dns", "value": "b.lab"}}).limited(t)

	h.restart()
	c.post("/acme/new-order", dnsNames("b.lab")).limited(t)
	h.member().order("b.lab")
	h.clock.advance(time.Hour)
	for _, name := range []string{"b.lab", "c.lab", "d.lab", "e.lab", "f.lab"} {
		c.order(name)
	}

	c.post("/acme/new-order", dnsNames("g.lab")).limited(t)
	h.clock.advance(13 * time.Minute) // the bucket fills up evenly
	c.order("g.lab")
}

// Someone with many accounts at one address cannot take every validation slot.
func TestAttack_ACME_31_Sources(t *testing.T) {
	hold := make(chan struct{})
	var evil, good atomic.Int64
	q := acme.NewQueue(func(account string) {
		if strings.HasPrefix(account, "good") {
			good.Add(1)
			return
		}
		evil.Add(1)
		<-hold
	})

	taken := 0
	for i := range 100 {
		taken += q.Add(fmt.Sprint("evil", i), "203.0.113.9", 200)
	}

	if taken != 8192 {
		t.Errorf("%d places were taken from one address", taken)
	}
	if n := q.Add("good", "203.0.113.10", 100) + q.Add("good2", "", 100); n != 200 {
		t.Errorf("others got %d of 200 places", n)
	}

	q.Open(t.Context())
	await.Until(t, "192 validations of one address run beside all of the others", func() bool { return good.Load()+evil.Load() >= 392 })
	if good.Load() != 200 || evil.Load() != 192 {
		t.Errorf("%d of 200 validations of others were carried out beside %d", good.Load(), evil.Load())
	}

	close(hold)
	await.Until(t, "the queue is empty", q.Empty)
	q.Drain()
	if !q.Empty() || evil.Load() != 8192 {
		t.Errorf("something is left: %d", evil.Load())
	}
}

// Expired orders do not stay forever; what led to a certificate does.
func TestSweep(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	used := c.ready("used.lab")
	c.post(used.Finalize, csrFor(t, "used.lab")).into(t, 200, &used)
	both := c.order("used.lab", "never.lab") // shares an authorization with it
	for range 12 {
		c.order("a.lab", "b.lab")
	}

	proved := c.ready("proved.lab")
	sweep := func(want int) {
		t.Helper()

		total := 0
		for range 5 {
			n, err := h.srv.SweepOnce(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			total += n
		}

		if total != want {
			t.Errorf("%d orders were deleted, not %d", total, want)
		}
	}

	h.clock.advance(36 * 24 * time.Hour)
	sweep(0)
	open := c.order("open.lab")
	h.clock.advance(2 * 24 * time.Hour)
	sweep(14)
	for _, url := range append([]string{both.url, proved.url, both.Authorizations[1]}, proved.Authorizations...) {
		c.post(url, nil).wants(t, 404, "unauthorized")
	}

	c.get(used.url, &used)
	used.mustBe(t, "valid")
	z := c.authz(used.Authorizations[0])
	z.mustBe(t, "expired")
	expect.Equal(t, "the number of its challenges", len(z.Challenges), 1)
	if c.post(used.Certificate, nil).status != 200 || c.prove(open.Authorizations[0]).Status != "valid" {
		t.Error("a living object was deleted")
	}

	for table, want := range map[string]int{"acme_order": 2, "acme_order_authz": 2, "acme_authz": 2, "acme_challenge": 6} {
		if n := h.rows(table); n != want {
			t.Errorf("%s has %d rows, not %d", table, n, want)
		}
	}
}

func (h *fixture) rows(table string) (n int) {
	h.t.Helper()
	db, err := sql.Open("sqlite3", h.path)
	if err != nil {
		h.t.Fatal(err)
	}
	defer db.Close()
	if err := db.QueryRowContext(context.Background(), "SELECT count(*) FROM "+table).Scan(&n); err != nil {
		h.t.Fatal(err)
	}
	return n
}

// A CSR with thousands of names is refused before the pairwise comparison.
func TestAttack_ACME_14_ManyNames(t *testing.T) {
	tier.Alone(t)

	h := newHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	tmpl := &x509.CertificateRequest{}
	for i := range 2500 {
		tmpl.DNSNames = append(tmpl.DNSNames, strconv.Itoa(i)+".lab")
	}

	many := map[string]any{"csr": csr(t, newKey(t), tmpl)}
	began := time.Now()
	for range 10 {
		c.post(o.Finalize, many).wants(t, 400, "badCSR")
	}

	await.Within(t, "refusing ten CSRs", time.Since(began), 3*time.Second)
	c.post(o.Finalize, csrFor(t, "a.lab")).into(t, 200, &o)
}

// A payload that is not a JSON object changes nothing, not even null, which decodes into everything.
func TestAttack_ACME_07_NotAnObject(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	waiting := c.order("b.lab").Authorizations[0]
	z := c.authz(waiting)
	for _, payload := range []string{"null", " null", "[]", "0", `""`, "true", "{}{}", "{", `{"status":"deactivated","status":"valid"}`} {
		for _, path := range []string{c.kid, "/acme/new-order", o.Finalize, o.Authorizations[0], z.Challenges[0].URL, "/acme/revoke-cert"} {
			if strings.HasPrefix(payload, "{") && path == z.Challenges[0].URL && json.Valid([]byte(payload)) {
				continue // a challenge accepts any object
			}
			c.post(path, payload).wants(t, 400, "malformed")
		}
		fresh := h.client()
		fresh.post("/acme/new-account", payload).wants(t, 400, "malformed")
	}

	c.authz(o.Authorizations[0]).mustBe(t, "valid")
	if z := c.authz(waiting); z.Challenges[0].Status != "pending" {
		t.Errorf("a validation was started: %+v", z)
	}
}

// A nonce that an earlier process made is good for minutes only.
func TestAttack_ACME_05_EarlierProcess(t *testing.T) {
	now := time.Unix(1.8e9, 0)
	clock := func() time.Time { return now }
	key := bytes.Repeat([]byte{7}, 32)
	first := acme.NewNonces(key, clock)
	early := first.Make()
	now = now.Add(9 * time.Minute)
	late, late2, late3 := first.Make(), first.Make(), first.Make()

	now = now.Add(2 * time.Minute)
	second := acme.NewNonces(key, clock)
	if second.Use(early) {
		t.Error("a nonce of an earlier process is good after 11 minutes")
	}
	if !second.Use(late) || second.Use(late) {
		t.Error("a recent one is not good, or is good twice")
	}

	now = now.Add(7 * time.Minute)
	if !second.Use(late2) {
		t.Error("not good after 9 minutes")
	}

	now = now.Add(2 * time.Minute)
	if second.Use(late3) || second.Use(late) {
		t.Error("still good after 11 minutes")
	}

	now = now.Add(5 * time.Hour) // two nodes behind a load balancer
	for range 3 {
		if n := first.Make(); !second.Use(n) || second.Use(n) {
			t.Error("a nonce of another node must be good once")
		}
	}
}

// The status of a redirect's target is not revealed: it may belong to someone else.
func TestAttack_ACME_22_RedirectOracle(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	var details []string
	for _, status := range []int{200, 401, 403, 404, 500} {
		h.web.with(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/internal" {
				w.Header().Set("Content-Encoding", map[bool]string{true: "gzip"}[status == 200])
				w.WriteHeader(status)
				return
			}
			http.Redirect(w, r, "/internal", http.StatusFound)
		})

		p := c.fails("a.lab")
		details = append(details, p.Type+p.Detail)
	}

	for _, d := range details[1:] {
		if d != details[0] {
			t.Errorf("%q and %q can be told apart", details[0], d)
		}
	}
}

// Everything at once: whatever the order of finalizations, deactivations, key changes
// and look-ups, an order ends with one certificate or with none.
func TestAttack_ACME_13_Storm(t *testing.T) {
	tier.Slow(t)
	t.Parallel()

	h := newHouse(t)
	for round := range 12 {
		c := h.member()
		name := fmt.Sprintf("r%d.lab", round)
		o := c.ready(name)
		before := h.ca.count()
		next := newKey(t)
		var wg sync.WaitGroup
		act := func(n int, f func()) {
			for range n {
				wg.Go(f)
			}
		}

		ok := func(a answer) {
			if a.status >= 500 {
				t.Errorf("got the status %d, want none of 500 or more: %s", a.status, a.body)
			}
		}

		finalize := csrFor(t, name)
		act(40, func() { ok(c.post(o.Finalize, finalize)) })
		act(20, func() { ok(c.post(o.url, nil)) })
		act(20, func() { ok(c.post("/acme/new-order", dnsNames(name))) })

		switch round % 3 {
		case 0:
			act(20, func() { ok(c.post(o.Authorizations[0], map[string]any{"status": "deactivated"})) })
		case 1:
			act(20, func() { ok(c.post(c.kid, map[string]any{"status": "deactivated"})) })
		case 2:
			url := h.url + "/acme/key-change"
			inner := sign(next, map[string]any{"alg": "ES256", "jwk": jwk(next.Public()), "url": url},
				body(map[string]any{"account": c.kid, "oldKey": jwk(c.key.Public())}))
			act(20, func() { ok(c.post(url, inner)) })
		}

		wg.Wait()
		stored, err := h.store.ACME().ACMEOrder(t.Context(), o.url[strings.LastIndexByte(o.url, '/')+1:])
		if err != nil {
			t.Fatal(err)
		}

		issued := h.ca.count() - before
		switch {
		case stored.Status == acme.Valid && issued == 1:
		case stored.Status == acme.Invalid && issued == 0 && round%3 == 0:
		// the account was deactivated, or its key changed, before any finalization
		case stored.Status == acme.Ready && issued == 0 && round%3 > 0:
		default:
			t.Errorf("round %d: order %s, %d certificates", round, stored.Status, issued)
		}
	}
}

// A panic in a validation or a resumption does not end the process, which would find
// the same work again after its restart.
func TestPanicDoesNotEndTheProcess(t *testing.T) {
	t.Parallel()
	h := newHouse(t)
	c := h.member()
	armed := atomic.Bool{}
	h.srv.OnDial(func(ctx context.Context, next func(context.Context, string, string) (net.Conn, error), addr string) (net.Conn, error) {
		if armed.Load() {
			panic("a bug in a parser")
		}
		return next(ctx, "tcp", addr)
	})
	armed.Store(true)
	p := c.fails("a.lab")
	p.wantKind(t, "a validation that panics", "serverInternal")
	if strings.Contains(p.Detail, "bug") {
		t.Errorf("the client is told the panic's text: %s", p.Detail)
	}
	armed.Store(false)

	o := c.ready("b.lab")
	h.ca.afterIntent.Store(new(func() error { return audit.ErrUnavailable })) // what a crash would leave
	c.post(o.Finalize, csrFor(t, "b.lab"))
	h.ca.afterIntent.Store(new(func() error { panic("a bug in an encoder") }))
	h.restart()
	c.until(&o, "invalid")
	if o.Error == nil || kind(*o.Error) != "serverInternal" {
		t.Errorf("after an issuance that panics the order is %s, want the error serverInternal", body(o))
	}
	h.ca.afterIntent.Store(nil)
	o = c.order("b.lab")
	c.post(o.Finalize, csrFor(t, "b.lab")).into(t, 200, &o)
}

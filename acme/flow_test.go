package acme_test

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"net/http"
	"regexp"
	"strings"
	"testing"

	xacme "golang.org/x/crypto/acme"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// The whole journey with the client that half the Go world uses.
//
// Requirement (RFC 8555 §6.2, MUST): ES256 is accepted.
func TestJourneyWithGoClient(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	ctx := t.Context()
	key := newKey(t)
	cl := &xacme.Client{Key: key, DirectoryURL: h.url + "/acme/directory", HTTPClient: await.Client}
	acct, err := cl.Register(ctx, &xacme.Account{Contact: []string{"mailto:a@example.org"}}, xacme.AcceptTOS)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := cl.GetReg(ctx, ""); err != nil || got.URI != acct.URI {
		t.Fatalf("GetReg = %v, %v; want the account %s", got, err, acct.URI)
	}

	names := []string{"a.lab", "b.lab"}
	o, err := cl.AuthorizeOrder(ctx, append(xacme.DomainIDs(names...), xacme.IPIDs("127.0.0.1")...))
	if err != nil {
		t.Fatal(err)
	}

	for _, u := range o.AuthzURLs {
		z, err := cl.GetAuthorization(ctx, u)
		if err != nil {
			t.Fatal(err)
		}

		ch := z.Challenges[0]
		resp, err := cl.HTTP01ChallengeResponse(ch.Token)
		if err != nil {
			t.Fatal(err)
		}

		h.web.put(ch.Token, resp)
		if _, err := cl.Accept(ctx, ch); err != nil {
			t.Fatal(err)
		}
		if _, err := cl.WaitAuthorization(ctx, u); err != nil {
			t.Fatal(err)
		}
	}

	if o, err = cl.WaitOrder(ctx, o.URI); err != nil {
		t.Fatal(err)
	}

	der, err := decode(csrFor(t, "a.lab", "b.lab", "127.0.0.1")["csr"].(string))
	if err != nil {
		t.Fatal(err)
	}
	chain, url, err := cl.CreateOrderCert(ctx, o.FinalizeURL, der, true)
	if err != nil {
		t.Fatal(err)
	}

	leaf, err := x509.ParseCertificate(chain[0])
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the certificate's names", leaf.DNSNames, names)
	expect.Equal(t, "the number of its addresses", len(leaf.IPAddresses), 1)
	expect.Equal(t, "the length of its chain", len(chain), 2)
	if !strings.HasPrefix(url, h.url+"/acme/certificate/") {
		t.Errorf("certificate URL %s", url)
	}

	if err := cl.RevokeCert(ctx, nil, chain[0], xacme.CRLReasonSuperseded); err != nil {
		t.Fatal(err)
	}
	if err := cl.RevokeCert(ctx, nil, chain[0], xacme.CRLReasonSuperseded); err != nil { // the client takes alreadyRevoked as success
		t.Fatalf("the second RevokeCert: %v", err)
	}

	if err := cl.AccountKeyRollover(ctx, newKey(t)); err != nil {
		t.Fatal(err)
	}
	if err := cl.DeactivateReg(ctx); err != nil {
		t.Fatal(err)
	}
	_, err = cl.AuthorizeOrder(ctx, xacme.DomainIDs("c.lab"))
	expect.Error(t, "an order of the deactivated account", err, "error:unauthorized")

	for _, host := range h.web.hosts {
		if strings.Contains(host, ":") {
			t.Errorf("Host %q has a port", host)
		}
	}
}

// Requirement (RFC 8555 §6.5.1, MUST): a Replay-Nonce is base64url.
//
// Requirement (RFC 8555 §7.1, MUST): the directory and newNonce exist.
//
// Requirement (RFC 8555 §7.2, MUST): HEAD of newNonce returns a nonce.
//
// Requirement (RFC 8555 §7.2, SHOULD): HEAD of newNonce gets status 200.
//
// Requirement (RFC 8555 §7.2, MUST): GET of newNonce returns a nonce with status 204 and no body.
//
// Requirement (RFC 8555 §7.2, MUST): responses of newNonce are not stored by caches.
func TestDirectoryAndNonce(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	for _, c := range []struct {
		method, path string
		status       int
	}{
		{"GET", "/acme/directory", 200}, {"HEAD", "/acme/directory", 200}, {"HEAD", "/acme/new-nonce", 200},
		{"GET", "/acme/new-nonce", 204},
		{"PUT", "/acme/directory", 405}, {"PUT", "/acme/new-nonce", 405}, {"GET", "/acme/new-order", 405}, {"GET", "/acme/", 404},
		{"GET", "/acme/order/x/finalize/y", 404}, {"DELETE", "/acme/order/x", 405},
	} {
		req, _ := http.NewRequest(c.method, h.url+c.path, nil)
		resp, err := await.Client.Do(req)
		if err != nil {
			t.Fatal(err)
		}

		resp.Body.Close()
		what := c.method + " " + c.path
		expect.Equal(t, "the status of "+what, resp.StatusCode, c.status)
		expect.Equal(t, "Cache-Control of "+what, resp.Header.Get("Cache-Control"), "no-store")
		expect.Equal(t, "Link of "+what, resp.Header.Get("Link"), "<"+h.url+`/acme/directory>;rel="index"`)
		nonce := resp.Header.Get("Replay-Nonce")
		if c.path == "/acme/directory" && c.status == http.StatusOK {
			expect.Equal(t, "the nonce of "+what, nonce, "")
		} else if !regexp.MustCompile(`^[A-Za-z0-9_-]{22,}$`).MatchString(nonce) {
			t.Errorf("the nonce of %s is %q, want at least 22 characters of base64url", what, nonce)
		}
	}
}

// Requirement (RFC 8555 §9.1, MUST): certificates are strict PEM.
//
// Requirement (RFC 8555 §9.1, MUST NOT): there is other text between certificates.
//
// Requirement (RFC 8555 §9.1, MUST): the first certificate is the end entity's.
//
// Requirement (RFC 8555 §9.1, SHOULD): each certificate certifies the preceding one.
func TestDownloadIsPEM(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	a := c.post(o.Finalize, csrFor(t, "a.lab"))
	a.into(t, 200, &o)
	o.mustBe(t, "valid")
	expect.Equal(t, "the Location after finalize", a.header.Get("Location"), o.url)

	got := c.post(o.Certificate, nil)
	got.wantStatus(t, 200)
	expect.Equal(t, "the certificate's Content-Type", got.header.Get("Content-Type"), "application/pem-certificate-chain")

	var chain []*x509.Certificate
	var strict []byte
	for b, rest := pem.Decode(got.body); b != nil; b, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		chain, strict = append(chain, cert), append(strict, pem.EncodeToMemory(b)...)
	}

	if len(chain) != 2 || chain[0].IsCA || chain[0].CheckSignatureFrom(chain[1]) != nil || string(strict) != string(got.body) {
		t.Errorf("%d certificates in the chain: %s", len(chain), got.body)
	}
}

// A second order for the same name needs no new proof, until the authorization is deactivated.
//
// Requirement (RFC 8555 §7.1.3, SHOULD): `authorizations` lists all that the order needs, including reused ones.
//
// Requirement (RFC 8555 §7.5.2, MUST NOT): a deactivated authorization is enough for a certificate.
func TestAuthzReuse(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	first := c.ready("a.lab")
	second := c.order("A.LAB", "a.lab")
	second.mustBe(t, "ready")
	expect.Equal(t, "the authorizations of the second order", second.Authorizations, first.Authorizations[:1])
	if other := h.member().order("a.lab"); other.Status != "pending" {
		t.Fatalf("another account profits: %+v", other)
	}

	var z authz
	c.post(first.Authorizations[0], map[string]any{"status": "deactivated"}).into(t, 200, &z)
	z.mustBe(t, "deactivated")

	for _, o := range []order{first, second} {
		c.get(o.url, &o)
		if o.Status != "invalid" || o.Error == nil {
			t.Errorf("after the deactivation the order is %+v, want it invalid, with an error", o)
		}
		c.post(o.Finalize, csrFor(t, "a.lab")).wants(t, 403, "orderNotReady")
	}

	c.order("a.lab").mustBe(t, "pending")
}

func TestFailedChallengeEndsOrderAtOnce(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.order("a.lab", "b.lab")
	z := c.authz(o.Authorizations[0])
	c.post(z.Challenges[0].URL, map[string]any{})
	z = c.settle(o.Authorizations[0])
	p := z.failure(t)
	expect.Equal(t, "the challenge's status", z.Challenges[0].Status, "invalid")
	if p.Identifier != nil || len(p.Subproblems) == 0 || p.Subproblems[0].Identifier.Value != "a.lab" {
		t.Errorf("the challenge's error is %s, want the identifier a.lab in a subproblem only", body(p))
	}

	c.get(o.url, &o)
	o.mustBe(t, "invalid")
	if o.Error == nil || o.Error.Type != "urn:ietf:params:acme:error:incorrectResponse" {
		t.Errorf("the order's error is %+v, want incorrectResponse", o.Error)
	}

	// Its other challenge leads nowhere, but does no harm.
	c.prove(o.Authorizations[1]).mustBe(t, "valid")

	c.get(o.url, &o)
	if o.Status != "invalid" {
		t.Fatalf("an invalid order rose again: %+v", o)
	}
}

// Requirement (RFC 8555 §7.4, SHOULD): an order that is not completed in time becomes invalid.
func TestExpiry(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	pending, ready := c.order("p.lab"), c.ready("r.lab")
	h.clock.advance(8 * 24 * 60 * 60 * 1e9)

	for _, o := range []order{pending, ready} {
		c.get(o.url, &o)
		if o.Status != "invalid" || o.Error == nil {
			t.Errorf("the expired order is %+v, want it invalid, with an error", o)
		}
		c.post(o.Finalize, csrFor(t, "r.lab")).wants(t, 403, "orderNotReady")
	}

	z := c.authz(pending.Authorizations[0])
	z.mustBe(t, "invalid")
	c.post(z.Challenges[0].URL, map[string]any{}).wants(t, 400, "malformed")
	c.authz(ready.Authorizations[0]).mustBe(t, "valid")

	h.clock.advance(23 * 24 * 60 * 60 * 1e9)
	c.authz(ready.Authorizations[0]).mustBe(t, "expired")
	c.order("r.lab").mustBe(t, "pending")
}

func TestOrdersList(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	var list struct{ Orders []string }
	c.get(c.kid+"/orders", &list)
	expect.Equal(t, "the orders of a new account", list.Orders, []string{})

	want := map[string]bool{}
	for range 230 {
		want[c.order("a.lab").url] = true
	}

	pages, url := 0, c.kid+"/orders"
	for url != "" {
		a := c.get(url, &list)
		pages++

		for _, o := range list.Orders {
			if !want[o] {
				t.Fatalf("%s is listed twice or is foreign", o)
			}
			delete(want, o)
		}

		url = ""
		for _, l := range a.header.Values("Link") {
			if next, ok := strings.CutSuffix(l, `>;rel="next"`); ok {
				url = strings.TrimPrefix(next, "<")
			}
		}
	}

	if pages != 3 || len(want) != 0 {
		t.Fatalf("the list has %d pages and lacks %d orders, want 3 pages with all", pages, len(want))
	}
	c.post(c.kid+"/orders?cursor=x", nil).wants(t, 400, "malformed")
}

func decode(s string) ([]byte, error) { return base64.RawURLEncoding.DecodeString(s) }

package acme_test

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"net/http"
	"strings"
	"testing"
	"time"

	"chancery/acme"
	"chancery/ca"
	"chancery/ca/renewal"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

type renewalInfo struct {
	SuggestedWindow struct{ Start, End time.Time }
	ExplanationURL  string
}

func (h *fixture) renewal(id string) (info renewalInfo, status int) {
	h.t.Helper()

	resp, err := await.Client.Get(h.url + "/acme/renewal-info/" + id)
	if err != nil {
		h.t.Fatal(err)
	}
	defer resp.Body.Close()

	if err := json.NewDecoder(resp.Body).Decode(&info); err != nil {
		h.t.Fatal(err)
	}
	if resp.StatusCode == 200 && resp.Header.Get("Retry-After") == "" {
		h.t.Error("no Retry-After (RFC 9773 §4.3)")
	}

	return info, resp.StatusCode
}

// got finalizes a new order and returns the certificate with its certID.
func (c *client) got(names ...string) (*x509.Certificate, string) {
	c.h.t.Helper()
	o := c.ready(names...)
	c.post(o.Finalize, csrFor(c.h.t, names...)).into(c.h.t, 200, &o)
	cert, err := x509.ParseCertificate(leaf(c.h.t, c.post(o.Certificate, nil).body))
	if err != nil {
		c.h.t.Fatal(err)
	}
	serial := cert.SerialNumber.Bytes()
	return cert, base64.RawURLEncoding.EncodeToString(cert.AuthorityKeyId) + "." + base64.RawURLEncoding.EncodeToString(serial)
}

// Clients are told when to renew: in the last third, at once if it was revoked, and
// earlier if the operator says so, never later.
//
// Requirement (RFC 9773 §4.2, MUST NOT): a window ends before it begins, or in the same second.
func TestHolderOfALostCertificateIsToldToRenew(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	got, _ := h.renewal("a2V5." + base64.RawURLEncoding.EncodeToString([]byte(lostSerial)))
	if w := got.SuggestedWindow; !w.End.Before(h.clock.now()) || !w.End.After(w.Start) {
		t.Errorf("the window is %+v, want one in the past", w)
	}
}

func TestRenewalInfo(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	cert, id := c.got("a.lab")
	usual, _ := h.renewal(id)
	lifetime := cert.NotAfter.Sub(cert.NotBefore)
	if w := usual.SuggestedWindow; w.Start.Sub(cert.NotBefore) < lifetime/2 || !w.End.After(w.Start) || !w.End.Before(cert.NotAfter) {
		t.Errorf("the window is %+v, want one inside the second half of %s to %s", w, cert.NotBefore, cert.NotAfter)
	}

	set := func(w acme.SetWindow) {
		t.Helper()
		w.Now = h.clock.now()
		if err := h.ledger.Write(t.Context(), w); err != nil {
			t.Fatal(err)
		}
	}

	now := time.Now().Truncate(time.Second)
	set(acme.SetWindow{
		Issuer: "soft", Window: renewal.Window{Start: now.Add(time.Minute), End: now.Add(2 * time.Minute), Why: "https://ca.example/why"},
	})
	got, _ := h.renewal(id)
	expect.Equal(t, "the start of the issuer's window", got.SuggestedWindow.Start, now.Add(time.Minute))
	expect.Equal(t, "its explanation", got.ExplanationURL, "https://ca.example/why")

	h.clock.advance(time.Second)
	set(acme.SetWindow{Serials: []string{cert.SerialNumber.Text(16)}, Window: renewal.Window{Start: now, End: now.Add(time.Minute)}})
	got, _ = h.renewal(id)
	expect.Equal(t, "the start of the certificate's own window", got.SuggestedWindow.Start, now)

	h.clock.advance(time.Second)
	set(acme.SetWindow{Serials: []string{cert.SerialNumber.Text(16)}, Window: renewal.Window{Start: now, End: now.Add(time.Millisecond)}})
	if w, _ := h.renewal(id); !w.SuggestedWindow.End.After(w.SuggestedWindow.Start) {
		t.Errorf("a window without an inside: %+v", w)
	}

	h.clock.advance(time.Second)
	set(acme.SetWindow{
		Serials: []string{cert.SerialNumber.Text(16)}, Window: renewal.Window{Start: now, End: cert.NotAfter.Add(time.Hour)},
	})
	if got, _ := h.renewal(id); got.SuggestedWindow.End.After(usual.SuggestedWindow.End) {
		t.Errorf("some are told to renew later than they would: %+v", got)
	}

	h.clock.advance(time.Second)
	set(acme.SetWindow{
		Serials: []string{cert.SerialNumber.Text(16)}, Window: renewal.Window{Start: cert.NotAfter, End: cert.NotAfter.Add(time.Hour)},
	})
	if got, _ := h.renewal(id); got.SuggestedWindow != usual.SuggestedWindow {
		t.Errorf("told to renew when it is too late: %+v", got)
	}

	issued, err := h.ca.Certificate(t.Context(), cert.SerialNumber.Text(16))
	if err != nil {
		t.Fatal(err)
	}

	issued.Cut = true
	if got, _ := h.renewal(id); !got.SuggestedWindow.End.Before(time.Now()) {
		t.Errorf("a certificate of a revoked issuer: %+v", got)
	}

	issued.Cut = false
	c.post("/acme/revoke-cert", header{"certificate": b64(cert.Raw)})
	if got, _ := h.renewal(id); !got.SuggestedWindow.End.Before(time.Now()) {
		t.Errorf("a revoked certificate: %+v", got)
	}
}

// An unknown certificate, someone else's, and one that was replaced.
//
// Requirement (RFC 9773 §4.1, MUST): certificate identifiers have no `=`; padded ones match nothing.
//
// Requirement (RFC 9773 §5, SHOULD): an order is refused if its `replaces` names a certificate that has a successor, or an order for
// one that is not invalid. DIFFERS: while the earlier order is not finalized, the new one is accepted and normal rate limits apply, so
// that an interrupted renewal does not block the next.
//
// Requirement (RFC 9773 §5, MUST): an order that replaces a certificate a second time gets 409 alreadyReplaced.
//
// Requirement (RFC 9773 §5, SHOULD): an order is refused if its `replaces` names a certificate of another account, or without a name in
// common. DIFFERS: `replaces` is ignored and normal rate limits apply, because clients that moved from another CA could not renew
// otherwise. See also TestAttack_ACME_31_Rates.
//
// Requirement (RFC 9773 §5, MUST): the order shows `replaces` in every response.
func TestAttack_ACME_29_ReplacingAnotherCertificate(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c, other := h.member(), h.member()
	cert, id := c.got("a.lab", "b.lab")
	key, serial, _ := strings.Cut(id, ".")
	wrong := base64.RawURLEncoding.EncodeToString(new(big.Int).Add(cert.SerialNumber, big.NewInt(99)).Bytes())
	for _, bad := range []string{
		"", ".", "x", id + "=", id + ".", key + "." + wrong, "AAAA." + serial, serial + "." + key, key + ".AA" + serial, "%00." + serial,
		strings.Repeat("A", 5000) + "." + serial,
	} {
		if _, status := h.renewal(bad); status != 404 {
			t.Errorf("renewalInfo of %.80q has the status %d, want 404", bad, status)
		}
	}

	order := func(c *client, replaces string, names ...string) answer {
		ids := dnsNames(names...)
		ids["replaces"] = replaces
		return c.post("/acme/new-order", ids)
	}

	for _, elsewhere := range []answer{
		order(other, id, "a.lab"), order(c, id, "c.lab"), order(c, key+"."+wrong, "a.lab"), order(c, "x", "a.lab"),
	} {
		var o wideOrder
		if elsewhere.into(t, 201, &o); o.Replaces != "" { // clients that moved here name earlier certificates
			t.Errorf("an order replaces what its account cannot renew: %s", elsewhere.body)
		}
	}

	var first wideOrder
	a := order(c, id, "a.lab")
	a.into(t, 201, &first)
	expect.Equal(t, "what the order replaces", first.Replaces, id)

	var retry wideOrder
	order(c, id, "a.lab", "b.lab").into(t, 201, &retry)
	expect.Equal(t, "what an order replaces after an interrupted renewal", retry.Replaces, id)

	c.post(first.Authorizations[0], header{"status": "deactivated"})
	order(c, id, "a.lab").into(t, 201, &first) // that one failed
	c.prove(first.Authorizations[0])
	var done wideOrder
	c.post(first.Finalize, csrFor(t, "a.lab")).into(t, 200, &done)
	done.mustBe(t, "valid")
	expect.Equal(t, "what the finalized order replaces", done.Replaces, id)
	order(c, id, "a.lab").wants(t, 409, "alreadyReplaced")
}

// For some certificates that came from another CA only the serial is known. A client that names one gets its order.
func TestRenewalOfBareSerial(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	cert, id := c.got("a.lab")

	h.ca.mu.Lock()
	serial := fmt.Sprintf("%04x", cert.SerialNumber)
	h.ca.issued[serial] = &ca.Certificate{Serial: serial, Issuer: "soft", NotAfter: cert.NotAfter, Predecessor: true}
	h.ca.mu.Unlock()
	if _, status := h.renewal(id); status != 404 {
		t.Errorf("renewal info: status %d", status)
	}

	ids := dnsNames("a.lab")
	ids["replaces"] = id
	c.post("/acme/new-order", ids).into(t, 201, &order{})
}

type wideOrder struct {
	order
	Replaces, Profile, NotAfter string
}

// A client chooses among the profiles that are offered, and times that they allow.
func TestProfilesAndTimes(t *testing.T) {
	t.Parallel()

	h := newHouse(t, with(`{"profile": "tls-server", "profiles": {"short-lived": "six days"}}`))
	c := h.member()
	ask := func(more header) answer {
		ids := dnsNames("a.lab")
		maps.Copy(ids, more)
		return c.post("/acme/new-order", ids)
	}

	ask(header{"profile": "code-signing"}).wants(t, 400, "invalidProfile")
	ask(header{"notAfter": "tomorrow"}).wants(t, 400, "malformed")
	ask(header{"notAfter": time.Now().Add(-time.Hour).Format(time.RFC3339)}).wants(t, 400, "malformed")
	ask(header{"notAfter": time.Now().Add(1000 * time.Hour).Format(time.RFC3339)}).wants(t, 400, "malformed")

	end := time.Now().Add(5 * time.Hour).UTC().Truncate(time.Second)
	var o wideOrder
	a := ask(header{"profile": "short-lived", "notAfter": end.Format(time.RFC3339)})
	a.into(t, 201, &o)
	expect.Equal(t, "the order's profile", o.Profile, "short-lived")
	expect.Equal(t, "the order's notAfter", o.NotAfter, end.Format(time.RFC3339))

	c.prove(o.Authorizations[0])
	c.post(o.Finalize, csrFor(t, "a.lab")).into(t, 200, &o)
	expect.Equal(t, "the profile that the CA was asked for", h.ca.order[0].Profile, "short-lived")
	expect.Equal(t, "the end that the CA was asked for", h.ca.order[0].NotAfter, end)

	var dir struct {
		Meta struct{ Profiles map[string]string }
	}
	c.get(h.url+"/acme/directory", &dir)
	if dir.Meta.Profiles["short-lived"] == "" {
		t.Errorf("the directory has the profiles %q, want short-lived among them", dir.Meta.Profiles)
	}
}

// All chains can be fetched; browsers may ask.
//
// Requirement (RFC 8555 §7.4.2, SHOULD): alternate chains begin with the same certificate.
func TestAlternateChains(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.ready("a.lab")
	c.post(o.Finalize, csrFor(t, "a.lab")).into(t, 200, &o)

	a := c.post(o.Certificate, nil)
	var other string
	for _, l := range a.header.Values("Link") {
		if strings.Contains(l, `rel="alternate"`) {
			other = l[1:strings.Index(l, ">")]
		}
	}

	count := func(b []byte) (n int) {
		for p, rest := pem.Decode(b); p != nil; p, rest = pem.Decode(rest) {
			n++
		}
		return n
	}

	alternate := c.post(other, nil).body
	expect.Equal(t, "the length of the usual chain", count(a.body), 2)
	expect.Equal(t, "the length of the alternate chain", count(alternate), 3)
	expect.Equal(t, "the first certificate of the alternate chain", leaf(t, alternate), leaf(t, a.body))
	c.post(o.Certificate+"?chain=2", nil).wants(t, 404, "malformed")

	req, _ := http.NewRequest(http.MethodOptions, h.url+"/acme/new-order", nil)
	resp, err := await.Client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	expect.Equal(t, "the status of OPTIONS", resp.StatusCode, 204)
	expect.Equal(t, "Access-Control-Allow-Origin", resp.Header.Get("Access-Control-Allow-Origin"), "*")
	if resp.Header.Get("Access-Control-Allow-Headers") == "" {
		t.Errorf("the headers are %v, want Access-Control-Allow-Headers among them", resp.Header)
	}
}

// In waves, each certificate of an issuer has one part of the time, always the same, and not all
// have the same.
func TestRenewalWaves(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	var ids []string
	for i := range 12 {
		_, id := c.got(fmt.Sprintf("w%d.lab", i))
		ids = append(ids, id)
	}

	now := time.Now().Truncate(time.Second)
	if _, err := h.srv.Office.RenewEarly(t.Context(), renewal.Window{Start: now, End: now.Add(6 * time.Minute), Waves: 3},
		"officer:ada", "soft", nil); err != nil {
		t.Fatal(err)
	}

	seen := map[time.Duration]bool{}
	for _, id := range ids {
		got, _ := h.renewal(id)
		again, _ := h.renewal(id)
		w := got.SuggestedWindow
		at := w.Start.Sub(now)
		if w.End.Sub(w.Start) != 2*time.Minute || at%(2*time.Minute) != 0 || at < 0 || at > 4*time.Minute || again.SuggestedWindow != w {
			t.Errorf("the window is %+v and then %+v, want twice the same of three waves from %s", w, again.SuggestedWindow, now)
		}
		seen[at] = true
	}

	if len(seen) < 2 { // all in one: once in 177,147 runs
		t.Errorf("all have the same wave: %v", seen)
	}

	for _, waves := range []int{-1, 1001, 7} { // 7 would have less than a minute each
		window := renewal.Window{Start: now, End: now.Add(6 * time.Minute), Waves: waves}
		_, err := h.srv.Office.RenewEarly(t.Context(), window, "x", "soft", nil)
		expect.Error(t, fmt.Sprintf("%d waves in six minutes", waves), err, "waves must be at most")
	}
}

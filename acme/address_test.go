package acme_test

import (
	"net/http"
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

// Clients keep their accounts when the server gets another address.
//
// Requirement (RFC 8555 §6.2, MUST): `kid` is the URL that newAccount gave the account, even after an address change; another server's
// URL is refused.
func TestEarlierAddress(t *testing.T) {
	t.Parallel()
	h := newHouse(t)
	c := h.member()
	id := c.kid[strings.LastIndex(c.kid, "/")+1:]
	const old = "https://old.example:8443"
	here := h.url
	c.kid = old + "/acme/account/" + id // as held by a client that registered earlier
	c.post("/acme/new-order", dnsNames("a.localhost")).wants(t, 400, "accountDoesNotExist")

	h.cfg.EarlierURLs = []string{here, old, "https://older.example"}
	h.restart()
	if o := c.ready("a.localhost"); !strings.HasPrefix(o.url, here) {
		t.Errorf("the order is at %s, want it below %s", o.url, here)
	}

	// The account's own URL is requested at the address that the client knows; the response names the current one.
	asked := func(url, host string) answer {
		return c.send(here+"/acme/account/"+id, body(sign(c.key, c.header(url), nil)), func(r *http.Request) { r.Host = host })
	}
	a := asked(c.kid, "OLD.example:8443")
	a.wantStatus(t, 200)
	expect.Equal(t, "the account's Location", a.header.Get("Location"), here+"/acme/account/"+id)

	// What was signed for one host is not valid at another.
	for _, pair := range [][2]string{
		{c.kid, "other.example:8443"}, {c.kid, strings.TrimPrefix(here, "http://")},
		{"https://other.example/acme/account/" + id, "other.example"},
		{old + "/acme/account/" + id + "/orders", "old.example:8443"}, {"http://old.example:8443/acme/account/" + id, "old.example:8443"},
	} {
		asked(pair[0], pair[1]).wants(t, 401, "unauthorized")
	}

	mine := c.kid
	for _, kid := range []string{"https://other.example/acme/account/" + id, old + "/acme/servers/account/" + id, old + "/acme/order/" + id,
		old + ":1/acme/account/" + id, "https://old.example/acme/account/" + id, mine + "/", mine + "?", "/acme/account/" + id, id, ""} {
		c.kid = kid
		c.post("/acme/new-order", header{}, func(h map[string]any) { delete(h, "jwk"); h["kid"] = kid }).
			wants(t, 400, "accountDoesNotExist")
	}
	c.kid = mine

	// CAA records and labels in DNS name the account as its owner knows it (RFC 8657 §3).
	with(`{"caa": ["ca.example"]}`)(&h.cfg)
	h.restart()
	h.dns.Add(t, `b.lab. CAA 0 issue "ca.example; accounturi=`+mine+`"`,
		`c.lab. CAA 0 issue "ca.example; accounturi=https://other.example/acme/account/`+id+`"`)
	c.prove(c.order("b.lab").Authorizations[0]).mustBe(t, "valid")
	c.prove(c.order("c.lab").Authorizations[0]).failure(t).wantKind(t, "a CAA record for an account elsewhere", "caa")

	// With a new key, the account is what the request's kid says (RFC 8555 §7.3.5).
	next, link := newKey(t), here+"/acme/key-change"
	change := func(account string) answer {
		return c.post(link, sign(next, header{"alg": "ES256", "url": link, "jwk": jwk(next.Public())},
			body(header{"account": account, "oldKey": jwk(c.key.Public())})))
	}
	change(here+"/acme/account/"+id).wants(t, 400, "malformed")
	change(mine).wantStatus(t, 200)
}

package acme_test

import (
	"context"
	"crypto/sha256"
	"slices"
	"testing"

	"chancery/acme"
	"chancery/acme/validation"
	"chancery/test/kit/expect"
)

// with is a fixture whose default provisioner is this JSON.
func with(provisioner string) func(*acme.Config) { return withText(&provisioner) }

// withText is with for a text that changes.
func withText(provisioner *string) func(*acme.Config) {
	return func(c *acme.Config) {
		c.Provisioner = func(_ context.Context, name string) (*acme.Provisioner, error) {
			return acme.ReadProvisioner(name, []byte(*provisioner))
		}
	}
}

// proveByDNS answers dns-01 and waits for the result.
func (c *client) proveByDNS(url string) authz {
	c.h.t.Helper()
	z := c.authz(url)
	i := slices.IndexFunc(z.Challenges, func(ch challenge) bool { return ch.Type == "dns-01" })
	if z.Status != "pending" || i < 0 {
		c.h.t.Fatalf("the authorization is %s, want it pending, with a challenge dns-01", body(z))
	}
	sum := sha256.Sum256([]byte(z.Challenges[i].Token + "." + thumbprint(c.key.Public())))
	c.h.dns.Add(c.h.t, "_acme-challenge."+z.Identifier.Value+". TXT "+b64(sum[:]))
	c.post(z.Challenges[i].URL, header{})
	return c.settle(url)
}

// A wildcard is proved by dns-01 alone, at the domain without it.
//
// Requirement (RFC 8555 §7.1.3, MUST NOT): `*.` appears in the identifier of an authorization.
//
// Requirement (RFC 8555 §7.1.3, MUST): the authorization for a wildcard has `wildcard` true.
func TestWildcard(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.order("*.a.lab", "a.lab")
	if len(o.Authorizations) != 2 {
		t.Fatalf("the order has the authorizations %q, want two", o.Authorizations)
	}

	z := c.authz(o.Authorizations[0])
	expect.Equal(t, "wildcard of the first authorization", z.Wildcard, true)
	expect.Equal(t, "its name", z.Identifier.Value, "a.lab")
	z.wantChallenges(t, 1, "dns-01")

	z = c.authz(o.Authorizations[1])
	expect.Equal(t, "wildcard of the second authorization", z.Wildcard, false)
	z.wantChallenges(t, 3, "http-01")

	c.proveByDNS(o.Authorizations[0])
	c.prove(o.Authorizations[1])
	c.post(o.Finalize, csrFor(t, "*.a.lab", "a.lab")).into(t, 200, &o)
	o.mustBe(t, "valid")
}

// An account that proves a domain with its subdomains needs no further proof for any name below.
//
// Requirement (RFC 9444 §4.1, MUST): an authorization that covers subdomains has `subdomainAuthAllowed` true.
func TestSubdomains(t *testing.T) {
	t.Parallel()

	under := func(ancestor string, names ...string) header {
		var ids []header
		for _, n := range names {
			ids = append(ids, header{"type": "dns", "value": n, "ancestorDomain": ancestor})
		}
		return header{"identifiers": ids}
	}

	text := `{"subdomains": true}`
	h := newHouse(t, withText(&text))
	c := h.member()
	var o order
	c.post("/acme/new-order", under("zone.lab", "a.zone.lab", "b.c.zone.lab")).into(t, 201, &o)
	if len(o.Authorizations) != 1 {
		t.Fatalf("the order has the authorizations %q, want one", o.Authorizations)
	}

	z := c.authz(o.Authorizations[0])
	expect.Equal(t, "subdomainAuthAllowed", z.SubdomainAuthAllowed, true)
	expect.Equal(t, "the authorization's name", z.Identifier.Value, "zone.lab")
	z.wantChallenges(t, 1, "dns-01")

	c.proveByDNS(o.Authorizations[0])
	c.post(o.Finalize, csrFor(t, "a.zone.lab", "b.c.zone.lab")).into(t, 200, &o)
	o.mustBe(t, "valid")

	for name, status := range map[string]string{
		"d.zone.lab": "ready", "*.zone.lab": "ready", "zone.lab": "ready", "otherzone.lab": "pending", "lab": "pending",
	} {
		expect.Equal(t, "the status of an order for "+name, c.order(name).Status, status)
	}

	if o := h.member().order("d.zone.lab"); o.Status != "pending" {
		t.Error("another account uses the proof")
	}

	for _, ancestor := range []string{"other.lab", "com", "*.lab", "a.zone.lab", "ZONE.lab", ".lab"} {
		c.post("/acme/new-order", under(ancestor, "a.zone.lab")).wants(t, 400, "malformed")
	}

	late := c.order("e.zone.lab")
	text = `{}`
	c.post(late.Finalize, csrFor(t, "e.zone.lab")).wants(t, 403, "rejectedIdentifier")

	plainHouse := newHouse(t)
	c = plainHouse.member()
	var alone authz
	c.post("/acme/new-authz", header{"identifier": header{"type": "dns", "value": "zone.lab", "subdomainAuthAllowed": true}}).
		into(t, 201, &alone)
	expect.Equal(t, "subdomainAuthAllowed where the provisioner has none", alone.SubdomainAuthAllowed, false)
	alone.wantChallenges(t, 3, "http-01")

	c.post("/acme/new-order", under("zone.lab", "a.zone.lab")).into(t, 201, &o)
	if z := authzOf(t, plainHouse, o); z.Name.Value != "a.zone.lab" || z.Subdomains {
		t.Errorf("the authorization is %+v, want one for a.zone.lab without subdomains", z)
	}
}

func authzOf(t *testing.T, h *fixture, o order) acme.Authz {
	t.Helper()
	list, err := h.store.ACME().ACMEAuthzs(t.Context(), o.Authorizations[0][len(h.url+"/acme/authz/"):])
	if err != nil {
		t.Fatal(err)
	}
	return list[0]
}

// CAA is checked for each name when it is proved, and again when the certificate is issued.
//
// Requirement (RFC 8555 §7.1.1, MUST): `caaIdentities` are exactly the names matched in CAA records.
func TestCAA(t *testing.T) {
	t.Parallel()

	h := newHouse(t, with(`{"caa": ["ca.example"]}`))
	c := h.member()
	var dir struct {
		Meta struct{ CAAIdentities []string }
	}
	c.get(h.url+"/acme/directory", &dir)
	expect.Equal(t, "the directory's caaIdentities", dir.Meta.CAAIdentities, []string{"ca.example"})

	h.dns.Add(t, `no.lab. CAA 0 issue "other.example"`)
	c.prove(c.order("no.lab").Authorizations[0]).failure(t).wantKind(t, "a name for another CA", string(validation.CAA))

	o := c.ready("a.lab", "b.lab", "c.lab")
	h.dns.Add(t, `b.lab. CAA 0 issue ";"`)
	p := c.post(o.Finalize, csrFor(t, "a.lab", "b.lab", "c.lab")).wants(t, 403, "caa")
	if len(p.Subproblems) != 1 || p.Subproblems[0].Identifier.Value != "b.lab" {
		t.Errorf("the problem is %s, want one subproblem, for b.lab", body(p))
	}

	h.dns.Set("b.lab", "127.0.0.1") // fixed: the order can continue
	c.post(o.Finalize, csrFor(t, "a.lab", "b.lab", "c.lab")).into(t, 200, &o)
	o.mustBe(t, "valid")
}

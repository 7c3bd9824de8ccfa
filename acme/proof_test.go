package acme_test

import (
	"context"
	"crypto/sha256"
	"slices"
	"testing"

	"chancery/acme"
	"chancery/acme/validation"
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
		c.h.t.Fatalf("%+v", z)
	}
	sum := sha256.Sum256([]byte(z.Challenges[i].Token + "." + thumbprint(c.key.Public())))
	c.h.dns.Add(c.h.t, "_acme-challenge."+z.Identifier.Value+". TXT "+b64(sum[:]))
	c.post(z.Challenges[i].URL, header{})
	return c.settle(url)
}

// A wildcard is proved by dns-01 alone, at the domain without it.
func TestWildcard(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	o := c.order("*.a.lab", "a.lab")
	if len(o.Authorizations) != 2 {
		t.Fatalf("%+v", o)
	}

	z := c.authz(o.Authorizations[0])
	if !z.Wildcard || z.Identifier.Value != "a.lab" || len(z.Challenges) != 1 || z.Challenges[0].Type != "dns-01" {
		t.Fatalf("%+v", z)
	}
	if z := c.authz(o.Authorizations[1]); z.Wildcard || len(z.Challenges) != 3 || z.Challenges[0].Type != "http-01" {
		t.Fatalf("%+v", z)
	}

	c.proveByDNS(o.Authorizations[0])
	c.prove(o.Authorizations[1])
	c.post(o.Finalize, csrFor(t, "*.a.lab", "a.lab")).into(t, 200, &o)
	if o.Status != "valid" {
		t.Errorf("%+v", o)
	}
}

// An account that proves a domain with its subdomains needs no further proof for any name below.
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
		t.Fatalf("%+v", o)
	}

	z := c.authz(o.Authorizations[0])
	if !z.SubdomainAuthAllowed || z.Identifier.Value != "zone.lab" || len(z.Challenges) != 1 || z.Challenges[0].Type != "dns-01" {
		t.Fatalf("%+v", z)
	}

	c.proveByDNS(o.Authorizations[0])
	c.post(o.Finalize, csrFor(t, "a.zone.lab", "b.c.zone.lab")).into(t, 200, &o)
	if o.Status != "valid" {
		t.Fatalf("%+v", o)
	}

	for name, status := range map[string]string{
		"d.zone.lab": "ready", "*.zone.lab": "ready", "zone.lab": "ready", "otherzone.lab": "pending", "lab": "pending",
	} {
		if o := c.order(name); o.Status != status {
			t.Errorf("%s: %+v", name, o)
		}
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
	if c.post("/acme/new-authz", header{"identifier": header{"type": "dns", "value": "zone.lab", "subdomainAuthAllowed": true}}).
		into(t, 201, &alone); alone.SubdomainAuthAllowed || len(alone.Challenges) != 3 {
		t.Errorf("%+v", alone)
	}

	c.post("/acme/new-order", under("zone.lab", "a.zone.lab")).into(t, 201, &o)
	if z := authzOf(t, plainHouse, o); z.Name.Value != "a.zone.lab" || z.Subdomains {
		t.Errorf("%+v", z)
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
func TestCAA(t *testing.T) {
	t.Parallel()

	h := newHouse(t, with(`{"caa": ["ca.example"]}`))
	c := h.member()
	var dir struct {
		Meta struct{ CAAIdentities []string }
	}
	if c.get(h.url+"/acme/directory", &dir); !slices.Equal(dir.Meta.CAAIdentities, []string{"ca.example"}) {
		t.Errorf("%+v", dir)
	}

	h.dns.Add(t, `no.lab. CAA 0 issue "other.example"`)
	if z := c.prove(c.order("no.lab").Authorizations[0]); z.Status != "invalid" || kind(*z.Challenges[0].Error) != string(validation.CAA) {
		t.Errorf("%+v", z)
	}

	o := c.ready("a.lab", "b.lab", "c.lab")
	h.dns.Add(t, `b.lab. CAA 0 issue ";"`)
	p := c.post(o.Finalize, csrFor(t, "a.lab", "b.lab", "c.lab")).wants(t, 403, "caa")
	if len(p.Subproblems) != 1 || p.Subproblems[0].Identifier.Value != "b.lab" {
		t.Errorf("%+v", p)
	}

	h.dns.Set("b.lab", "127.0.0.1") // fixed: the order can continue
	c.post(o.Finalize, csrFor(t, "a.lab", "b.lab", "c.lab")).into(t, 200, &o)
	if o.Status != "valid" {
		t.Errorf("%+v", o)
	}
}

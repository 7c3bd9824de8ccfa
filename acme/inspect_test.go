package acme_test

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"chancery/acme"
	"chancery/test/kit/expect"
)

// Anyone who asks why an order failed sees what this CA did and what to do; the client sees
// only the problem, whose instance leads there.
func TestInspector(t *testing.T) {
	t.Parallel()
	h := newHouse(t)
	c := h.member()
	h.dns.Set("bad.lab", "127.0.0.1", "::1")
	o := c.order("bad.lab")
	z := c.authz(o.Authorizations[0])
	c.post(z.Challenges[0].URL, header{})
	z = c.settle(o.Authorizations[0])
	tl, err := h.srv.Office.Inspect(t.Context(), path.Base(o.url))
	if err != nil {
		t.Fatal(err)
	}
	var done []string
	for _, ch := range tl.Authzs[0].Challenges {
		for _, s := range ch.Steps {
			done = append(done, fmt.Sprint(s.What, " ", s.Target, ": ", s.Result))
		}
	}
	text := strings.Join(done, "\n")
	for _, want := range []string{"dns bad.lab A @", "127.0.0.1", "connect", "not allowed"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in %s", want, text)
		}
	}
	if tl.Remedy.Text == "" {
		t.Errorf("Inspect gives no remedy: %+v", tl)
	}
	expect.Equal(t, "the order's account", tl.Account.ID, path.Base(c.kid))
	if shown, _ := json.Marshal(z); strings.Contains(string(shown), h.dns.Addr) {
		t.Errorf("the client sees the steps: %s", shown)
	}

	a := c.post(o.Finalize, csrFor(t, "bad.lab"))
	var p struct{ Instance string }
	a.into(t, 403, &p)
	i, err := h.store.ACME().ACMEIncident(t.Context(), path.Base(p.Instance))
	if err != nil {
		t.Fatalf("reading the incident of %s: %v", p.Instance, err)
	}
	expect.Equal(t, "the problem's instance", p.Instance, h.url+"/console/acme/problems/"+path.Base(p.Instance))
	expect.Equal(t, "the incident's order", i.Order, path.Base(o.url))
	expect.Equal(t, "the incident's type", i.Problem.Type, acme.OrderNotReady)
	if i.Remedy().Text == "" {
		t.Errorf("the incident has no remedy: %+v", i)
	}

	if tl, err = h.srv.Office.Inspect(t.Context(), path.Base(o.url)); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the number of the order's incidents", len(tl.Incidents), 1)

	h.dns.Set("bad.lab", "127.0.0.1") // fixed: the administrator can see so before the client tries again
	ch := tl.Authzs[0].Challenges[slices.IndexFunc(tl.Authzs[0].Challenges, func(c acme.Challenge) bool { return c.Type == "http-01" })]
	c.provision(challenge{Token: ch.Token})
	if r, err := h.srv.Office.Try(t.Context(), ch.ID); err != nil || r.Failure != nil || len(r.Steps) == 0 {
		t.Errorf("Try = %+v, %v; want steps and no failure", r, err)
	}
	if c.authz(o.Authorizations[0]).Status != "invalid" {
		t.Error("trying again changed the authorization")
	}
	for range 150 { // refused requests do not fill the disk
		h.client().post("/acme/new-order", dnsNames("a.lab")).wants(t, 400, "malformed")
		c.post("/acme/new-order", dnsNames("com")).wants(t, 400, "rejectedIdentifier")
	}
	if n := h.rows("acme_incident"); n > 202 {
		t.Errorf("%d problems are kept", n)
	}
}

// Administrators find orders of all accounts.
func TestSearchOrders(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	a, b := h.member(), h.member()
	a.order("a.lab", "x.lab")
	b.order("b.lab")
	b.ready("x.lab")

	for _, c := range []struct {
		f    acme.OrderFilter
		want int
	}{
		{acme.OrderFilter{}, 3}, {acme.OrderFilter{Account: path.Base(b.kid)}, 2},
		{acme.OrderFilter{Status: acme.Ready, Now: h.clock.now()}, 1}, {acme.OrderFilter{Name: "x.lab"}, 2},
		{acme.OrderFilter{Name: "lab"}, 0}, {acme.OrderFilter{NamePart: "lab"}, 3}, {acme.OrderFilter{NamePart: "X.l"}, 2},
		{acme.OrderFilter{NamePart: "dns"}, 0}, {acme.OrderFilter{NamePart: "x_lab"}, 0},
	} {
		list, err := h.store.ACME().ACMESearchOrders(t.Context(), c.f, acme.Cursor{}, 10)
		if err != nil || len(list) != c.want {
			t.Errorf("the filter %+v finds %d orders, %v; want %d", c.f, len(list), err, c.want)
		}
	}

	first, err := h.store.ACME().ACMESearchOrders(t.Context(), acme.OrderFilter{}, acme.Cursor{}, 2)
	if err != nil {
		t.Fatal(err)
	}

	rest, err := h.store.ACME().
		ACMESearchOrders(t.Context(), acme.OrderFilter{}, acme.Cursor{Created: first[1].Created, ID: first[1].ID}, 10)
	if err != nil || len(rest) != 1 {
		t.Errorf("the second page is %+v, %v; want one order", rest, err)
	}
	if list, err := h.store.ACME().ACMEAccounts(t.Context(), acme.Cursor{}, 10); err != nil || len(list) != 2 {
		t.Errorf("ACMEAccounts = %+v, %v; want two", list, err)
	}
}

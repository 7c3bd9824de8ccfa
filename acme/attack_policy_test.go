package acme_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"chancery/acme"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// What a stranger's host sends back can always be stored: a result that cannot be would be fetched again forever.
//
// Threat ACME-22 (ACME): Errors leak internal responses. Defence: details only for administrators. See also TestAttack_ACME_22*.
func TestAttack_ACME_22_NotText(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	for _, target := range []string{"/x?\xff\xfe", "http://[fe80::1%25\xff]/", "http://[fe80::1%25<script>]/"} {
		h.web.with(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "" {
				w.Header().Set("Location", target)
				w.WriteHeader(http.StatusFound)
			}
		})

		p := c.fails("a.lab")
		p.wantKind(t, fmt.Sprintf("a redirect to %q", target), "connection", "incorrectResponse")
		plain(t, []byte(p.Detail))
	}
}

// Steps are for administrators who may read them, not for reading hosts by redirects.
func TestAttack_ACME_22_Steps(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	h.web.with(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/admin" {
			http.Redirect(w, r, "/admin", http.StatusFound)
			return
		}
		w.Write([]byte("password=open sesame"))
	})

	o := c.order("a.lab")
	c.prove(o.Authorizations[0])
	steps := fmt.Sprint(authzOf(t, h, o).Challenges)
	if !strings.Contains(steps, "/admin") || strings.Contains(steps, "sesame") {
		t.Errorf("the steps are %s, want the redirect to /admin, and nothing of its body", steps)
	}
}

// A wildcard also covers denied names below it.
func TestAttack_ACME_26_Wildcard(t *testing.T) {
	t.Parallel()

	h := newHouse(t, with(
		`{"names": {"deny": ["secret.corp.lab"]}, "groups": {"all": {"preapproved": ["corp.lab"], "names": {"deny": ["hr.staff.lab"]}}}}`))
	c := h.client()
	c.enrol(h.binding(func(b *acme.Binding) { b.Group = "all" }))
	for _, name := range []string{"*.corp.lab", "*.staff.lab"} {
		c.post("/acme/new-order", dnsNames(name)).wants(t, 400, "rejectedIdentifier")
	}

	c.order("*.web.corp.lab", "corp.lab").mustBe(t, "ready")

	for _, rule := range []string{"*.secret.lab", "::ffff:10.0.0.0/104"} { // they would deny next to nothing
		_, err := acme.ReadProvisioner("web", []byte(`{"names": {"deny": ["`+rule+`"]}}`))
		expect.Error(t, "a provisioner that denies "+rule, err, "is neither a lower-case domain")
	}
}

// A permission that officers withdraw is also withdrawn for ready orders and earlier validations.
//
// Threat (ACME): Order placed before a policy was tightened. Defence: checked again at issuance.
func TestPolicyTakenBack(t *testing.T) {
	t.Parallel()

	const all = `{"profiles": {"short-lived": "six days"}, "groups": {"web": {"names": {"permit": ["web.lab", ` +
		`"example.com"]}}}, "subdomains": true}`
	for name, c := range map[string]struct{ from, to string }{
		"group":        {`"groups"`, `"caa": [], "groups": {}, "was": `},
		"profile":      {`"short-lived": "six days"`, ``},
		"method":       {`"subdomains"`, `"challenges": ["tls-alpn-01"], "subdomains"`},
		"private only": {`"permit"`, `"private_only": true, "permit"`},
	} {
		t.Run(name, func(t *testing.T) {
			text := all
			h := newHouse(t, withText(&text))
			cl := h.client()
			cl.enrol(h.binding(func(b *acme.Binding) { b.Group = "web" }))
			h.dns.Add(t, "a.example.com. A 127.0.0.1")

			ids := dnsNames("a.example.com")
			ids["profile"] = "short-lived"
			var o order
			cl.post("/acme/new-order", ids).into(t, 201, &o)
			cl.prove(o.Authorizations[0]).mustBe(t, "valid")

			text = strings.Replace(all, c.from, c.to, 1)
			if name == "group" {
				text = `{"profiles": {"short-lived": "six days"}}`
			}

			cl.post(o.Finalize, csrFor(t, "a.example.com")).wantStatus(t, 403)
			if a := cl.post("/acme/new-order", dnsNames("a.example.com")); name != "profile" &&
				strings.Contains(string(a.body), `"ready"`) {
				t.Errorf("the earlier proof is used: %s", a.body)
			}
		})
	}
}

// A removed provisioner does not leave its validations looping.
func TestProvisionerTakenBack(t *testing.T) {
	t.Parallel()

	var gone atomic.Bool
	h := newHouse(t, func(c *acme.Config) {
		c.Provisioner = func(_ context.Context, name string) (*acme.Provisioner, error) {
			if name != "web" || gone.Load() {
				return nil, nil
			}
			return &acme.Provisioner{}, nil
		}
	})

	c := h.client()
	a := c.post("/acme/web/new-account", header{})
	c.kid = a.header.Get("Location")

	var o order
	c.post("/acme/web/new-order", dnsNames("a.lab")).into(t, 201, &o)
	z := c.authz(o.Authorizations[0])
	h.stop()
	c.post(z.Challenges[0].URL, header{})
	gone.Store(true)
	h.restart()

	id := o.Authorizations[0][strings.LastIndexByte(o.Authorizations[0], '/')+1:]
	await.Until(t, "the authorization is invalid", func() bool {
		list, err := h.store.ACME().ACMEAuthzs(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		return list[0].Status == acme.Invalid
	})
}

// One certificate gives one order that is exempt from the rate limits, however many ask at once.
//
// Threat ACME-29 (ACME): Abuse of `replaces`. Defence: counts once, for the account's own certificate. See also TestAttack_ACME_29*.
func TestAttack_ACME_29_Race(t *testing.T) {
	t.Parallel()

	c := houseWith(t, &acme.Provisioner{Limits: acme.Limits{Orders: 1}}).member()
	_, id := c.got("a.lab")
	ids := dnsNames("a.lab")
	ids["replaces"] = id

	var won atomic.Int64
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			switch a := c.post("/acme/new-order", ids); a.status {
			case 201:
				won.Add(1)
			default:
				a.wants(t, 429, "rateLimited")
			}
		})
	}

	all.Wait()
	if won.Load() != 1 {
		t.Errorf("%d orders replace one certificate", won.Load())
	}
}

// Controlling a name under a provisioner's own resolvers does not mean controlling it elsewhere, so it gives no right to
// revoke others' certificates there.
func TestRevocationInAnotherZone(t *testing.T) {
	t.Parallel()

	var h *fixture
	h = newHouse(t, func(c *acme.Config) {
		c.Provisioner = func(_ context.Context, name string) (*acme.Provisioner, error) {
			p := &acme.Provisioner{}
			if name == "plant" {
				p.Validation.Resolvers = []string{h.dns.Addr}
			}
			return p, nil
		}
	})

	owner, neighbour := h.member(), h.member()
	cert, _ := owner.got("a.lab")
	c := h.client()
	c.kid = c.post("/acme/plant/new-account", header{}).header.Get("Location")

	var o order
	c.post("/acme/plant/new-order", dnsNames("a.lab")).into(t, 201, &o)
	c.prove(o.Authorizations[0]).mustBe(t, "valid")
	c.post("/acme/plant/revoke-cert", header{"certificate": b64(cert.Raw)}).wants(t, 403, "unauthorized")

	neighbour.ready("a.lab")
	neighbour.post("/acme/revoke-cert", header{"certificate": b64(cert.Raw)}).wantStatus(t, 200)
}

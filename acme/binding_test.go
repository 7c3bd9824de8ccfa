package acme_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/test/kit/expect"
)

const printers = `{"external_account_required": true, "names": {"permit": ["lab", "10.0.0.0/8"]},
	"groups": {"printers": {"names": {"permit": ["print.lab", "10.7.0.0/16"]}, "preapproved": ["hall.print.lab", "10.7.7.0/24"]}}}`

func (h *fixture) binding(change func(*acme.Binding)) acme.Binding {
	h.t.Helper()
	b := acme.Binding{Provisioner: "default", Label: "somebody", Expires: h.clock.now().Add(time.Hour)}
	if change != nil {
		change(&b)
	}
	b, err := h.srv.Office.NewBinding(h.t.Context(), b)
	if err != nil {
		h.t.Fatal(err)
	}
	return b
}

// bind signs the client's key with a binding, whatever the header and the payload say.
func (c *client) bind(b acme.Binding, head header, payload []byte) header {
	all := header{"alg": "HS256", "kid": b.ID, "url": c.h.url + "/acme/new-account"}
	for k, v := range head {
		if all[k] = v; v == nil {
			delete(all, k)
		}
	}

	if payload == nil {
		payload = jwk(c.key.Public())
	}

	text, _ := json.Marshal(all)
	p, body := b64(text), b64(payload)
	m := hmac.New(sha256.New, b.Key)
	m.Write([]byte(p + "." + body))
	return header{"protected": p, "payload": body, "signature": b64(m.Sum(nil))}
}

func (c *client) enrol(b acme.Binding) {
	c.h.t.Helper()
	a := c.post("/acme/new-account", header{"externalAccountBinding": c.bind(b, nil, nil)})
	if a.status != 201 {
		c.h.t.Fatalf("newAccount with a binding got the status %d, want 201: %s", a.status, a.body)
	}
	c.kid = a.header.Get("Location")
}

// Threat ACME-09 (ACME): Forged or reused external account key. Defence: verified and spent atomically.
//
// Requirement (RFC 8555 §7.3.4, MUST): the key identifier of a binding is ASCII.
//
// Requirement (RFC 8555 §7.3.4, SHOULD): if bindings are required, a missing or empty one gets externalAccountRequired. See also
// TestEmptyBinding.
//
// Requirement (RFC 8555 §7.3.4, MUST NOT): an account shows an unverified binding.
//
// Requirement (RFC 8555 §7.3.4, MUST): form, header, key identifier, MAC and account key of a binding are verified; if one fails no
// account is created.
func TestAttack_ACME_09_ForgedOrReusedBinding(t *testing.T) {
	t.Parallel()

	h := newHouse(t, with(printers))
	h.client().post("/acme/new-account", header{}).wants(t, 403, "externalAccountRequired")

	good := h.binding(nil)
	wrongKey := good
	wrongKey.Key = make([]byte, 32)
	expired, revoked := h.binding(func(b *acme.Binding) { b.Expires = h.clock.now().Add(time.Second) }), h.binding(nil)
	if err := h.ledger.Write(t.Context(), acme.RevokeBinding{ID: revoked.ID, At: h.clock.now()}); err != nil {
		t.Fatal(err)
	}

	foreign := h.binding(nil)
	foreign.ID = "AAAAAAAAAAAAAAAAAAAAAA"
	h.clock.advance(2 * time.Second)

	for name, c := range map[string]struct {
		b       acme.Binding
		head    header
		payload []byte
		status  int
		kind    string
	}{
		"wrong HMAC": {b: wrongKey, status: 401, kind: "unauthorized"}, "unknown kid": {b: foreign, status: 401, kind: "unauthorized"},
		"expired": {b: expired, status: 401, kind: "unauthorized"}, "revoked": {b: revoked, status: 401, kind: "unauthorized"},
		"alg ES256":   {b: good, head: header{"alg": "ES256"}, status: 400, kind: "malformed"},
		"alg none":    {b: good, head: header{"alg": "none"}, status: 400, kind: "malformed"},
		"another key": {b: good, payload: jwk(newKey(t).Public()), status: 400, kind: "malformed"},
		"another URL": {b: good, head: header{"url": h.url + "/acme/new-order"}, status: 400, kind: "malformed"},
		"a nonce": {
			b: good, head: header{"nonce": "x"}, status: 400, kind: "malformed",
		}, "bad kid": {b: good, head: header{"kid": "a\x00b"}, status: 401, kind: "unauthorized"},
		"no kid": {b: good, head: header{"kid": nil}, status: 401, kind: "unauthorized"},
	} {
		t.Run(name, func(t *testing.T) {
			cl := h.client()
			cl.post("/acme/new-account", header{"externalAccountBinding": cl.bind(c.b, c.head, c.payload)}).wants(t, c.status, c.kind)
		})
	}

	for _, bad := range []any{"x", header{"protected": "x"}, []any{}, 1} {
		h.client().post("/acme/new-account", header{"externalAccountBinding": bad}).wants(t, 400, "malformed")
	}

	var won atomic.Int64
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			c := h.client()
			switch a := c.post("/acme/new-account", header{"externalAccountBinding": c.bind(good, nil, nil)}); a.status {
			case 201:
				won.Add(1)
			default:
				a.wants(t, 401, "unauthorized")
			}
		})
	}

	all.Wait()
	if won.Load() != 1 {
		t.Errorf("%d accounts with a binding for one", won.Load())
	}

	many := h.binding(func(b *acme.Binding) { b.Reusable = true })
	h.client().enrol(many)
	h.client().enrol(many)
	if b, err := h.store.ACME().ACMEBinding(t.Context(), many.ID); err != nil || b.Accounts != 2 {
		t.Errorf("the reusable binding is %+v, %v; want two accounts", b, err)
	}
}

// What a group was granted needs no challenge, and appears in the evidence; what the policy withdraws is not issued even for
// an order that is ready.
func TestPreapproved(t *testing.T) {
	t.Parallel()

	text := printers
	h := newHouse(t, withText(&text))
	c, outsider := h.client(), h.client()
	c.enrol(h.binding(func(b *acme.Binding) { b.Group = "printers" }))
	outsider.enrol(h.binding(nil))

	for name, status := range map[string]string{
		"a.hall.print.lab": "ready", "hall.print.lab": "ready", "*.hall.print.lab": "ready", "10.7.7.1": "ready", "b.print.lab": "pending",
		"10.7.1.1": "pending",
	} {
		expect.Equal(t, "the status of an order for "+name, c.order(name).Status, status)
	}

	c.post("/acme/new-order", dnsNames("c.lab")).wants(t, 400, "rejectedIdentifier")
	outsider.order("a.hall.print.lab").mustBe(t, "pending")

	o := c.order("a.hall.print.lab")
	c.post(o.Finalize, csrFor(t, "a.hall.print.lab")).into(t, 200, &o)
	o.mustBe(t, "valid")
	if got := evidence(h.ca.order[0].Evidence); !strings.Contains(got, "approved beforehand for group printers") {
		t.Errorf("the evidence is %q, want that it names the group's approval", got)
	}

	late := c.order("b.hall.print.lab")
	text = strings.Replace(printers, `"hall.print.lab", `, "", 1)
	c.post(late.Finalize, csrFor(t, "b.hall.print.lab")).wants(t, 403, "rejectedIdentifier")
	if o := c.order("b.hall.print.lab"); o.Status != "pending" {
		t.Errorf("the earlier grant is used again: %+v", o)
	}
}

func evidence(e audit.Evidence) (out string) {
	for _, f := range e {
		out += f.Name + ": " + f.Value + "\n"
	}
	return out
}

// A name can be proved before there is an order, including its subdomains.
//
// Requirement (RFC 8555 §7.1.1, MUST): newAuthz is in the directory only if supported.
//
// Requirement (RFC 8555 §7.4.1, SHOULD): whether a name may be issued is decided before it is authorized.
//
// Requirement (RFC 8555 §7.4.1, SHOULD): a name that may not be issued gets 403 with the reason.
//
// Requirement (RFC 8555 §7.4.1, MUST): the new authorization is pending.
func TestPreauthorization(t *testing.T) {
	t.Parallel()

	h := newHouse(t, with(`{"subdomains": true}`), func(c *acme.Config) { c.MaxOpenOrders = 3 })
	c := h.member()
	ask := func(name string, subdomains bool) answer {
		return c.post("/acme/new-authz", header{"identifier": header{"type": "dns", "value": name, "subdomainAuthAllowed": subdomains}})
	}
	a := ask("a.lab", false)
	var z authz
	a.into(t, 201, &z)
	z.mustBe(t, "pending")
	z.wantChallenges(t, 3, "http-01")
	c.prove(a.header.Get("Location")).mustBe(t, "valid")
	c.order("a.lab").mustBe(t, "ready")

	a = ask("zone.lab", true)
	c.proveByDNS(a.header.Get("Location"))
	c.order("x.y.zone.lab").mustBe(t, "ready")
	ask("*.lab.lab", false).wants(t, 400, "malformed")
	ask("com", false).wants(t, 403, "rejectedIdentifier")

	ask("c.lab", false).into(t, 201, &z)
	ask("d.lab", false).limited(t)
	h.clock.advance(40 * 24 * time.Hour)
	if n, err := h.srv.SweepOnce(t.Context()); err != nil || n == 0 {
		t.Errorf("SweepOnce = %d, %v; want that it deletes some", n, err)
	}
}

// Clients that always write the member, like the Go client of eggsampler, have no binding.
func TestEmptyBinding(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	closed := newHouse(t, with(`{"external_account_required": true}`))
	for _, empty := range []string{`null`, `""`, `{}`, `{"protected": "", "payload": "", "signature": ""}`} {
		var account map[string]any
		a := h.client().post("/acme/new-account", `{"externalAccountBinding": `+empty+`}`)
		if a.into(t, 201, &account); account["externalAccountBinding"] != nil {
			t.Errorf("the account made with the binding %s is %s, want one without a binding", empty, a.body)
		}
		closed.client().post("/acme/new-account", `{"externalAccountBinding": `+empty+`}`).wants(t, 403, "externalAccountRequired")
	}

	for _, some := range []string{`"x"`, `[]`, `1`, `{"protected": "", "payload": "e30", "signature": ""}`, `{"protected": {}}`} {
		h.client().post("/acme/new-account", `{"externalAccountBinding": `+some+`}`).wants(t, 400, "malformed")
	}
}

package acme_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	xacme "golang.org/x/crypto/acme"

	"chancery/acme"
	"chancery/admin/policy"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// Each provisioner has URLs, accounts and names of its own: the same key is another
// account with each, and no URL of one serves an account of the other.
func TestProvisioners(t *testing.T) {
	t.Parallel()

	h := newHouse(t, func(c *acme.Config) {
		c.Provisioner = func(_ context.Context, name string) (*acme.Provisioner, error) {
			if name != "web" {
				return nil, nil
			}
			return acme.ReadProvisioner(name, []byte(`{"names":{"permit":["web.lab"]}}`))
		}
	})

	key := newKey(t)
	account := func(path string) string {
		t.Helper()
		c := &xacme.Client{Key: key, DirectoryURL: h.url + path, HTTPClient: await.Client}
		a, err := c.Register(t.Context(), &xacme.Account{}, xacme.AcceptTOS)
		if err != nil {
			t.Fatal(err)
		}
		return a.URI
	}

	c := h.client()
	c.key = key
	c.kid = account("/acme/directory")
	if c.order("a.lab").Status != "pending" {
		t.Error("no order with the default provisioner")
	}
	c.post("/acme/web/new-order", dnsNames("a.web.lab")).wants(t, 400, "accountDoesNotExist")

	c.kid = account("/acme/web/directory")
	c.post("/acme/new-order", dnsNames("a.web.lab")).wants(t, 400, "accountDoesNotExist")
	c.post("/acme/web/new-order", dnsNames("a.lab")).wants(t, 400, "rejectedIdentifier")

	var o order
	c.post("/acme/web/new-order", dnsNames("a.web.lab")).into(t, 201, &o)
	c.prove(o.Authorizations[0])
	var done order
	c.post(o.Finalize, csrFor(t, "a.web.lab")).into(t, 200, &done)
	done.mustBe(t, "valid")

	for _, path := range []string{"/acme/other/new-order", "/acme/default/new-order", "/acme/web/web/new-order", "/acme/web"} {
		c.post(path, dnsNames("a.web.lab")).wants(t, 404, "malformed")
	}

	for _, name := range []string{"order", "directory", "", "A", "a b", "-a", "a/b"} {
		_, err := acme.ReadProvisioner(name, []byte("{}"))
		expect.Error(t, fmt.Sprintf("a provisioner named %q", name), err, "a provisioner's name appears in its URL")
	}
}

// inForce is a source of policies that a test can change.
type inForce struct{ set atomic.Pointer[policy.Set] }

func (f *inForce) InForce(context.Context) (*policy.Set, error) { return f.set.Load(), nil }

func (f *inForce) put(name, document string) {
	f.set.Store(f.set.Load().With(policy.Change{Kind: acme.PolicyKind, Name: name, Document: []byte(document)}))
}

func houseWithPolicies(t *testing.T) (*fixture, *inForce) {
	policies := &inForce{}
	policies.set.Store(policy.NewSet())
	return newHouse(t, func(c *acme.Config) {
		c.Provisioner = acme.ProvisionersIn(policies)
		c.Reservations = acme.ReservationsIn(policies)
	}), policies
}

func TestOpenProvisionersRefuseReservedNames(t *testing.T) {
	t.Parallel()

	const guarded = `{"names": {"permit": ["web.corp.lab"]}, "external_account_required": true, "exclusive": %t}`
	h, policies := houseWithPolicies(t)
	policies.put("open", `{}`)

	for _, path := range []string{"/acme", "/acme/open"} {
		c := h.client()
		c.key = newKey(t)
		client := &xacme.Client{Key: c.key, DirectoryURL: h.url + path + "/directory", HTTPClient: await.Client}
		account, err := client.Register(t.Context(), &xacme.Account{}, xacme.AcceptTOS)
		expect.ErrorIs(t, "Register", err, nil)
		c.kid = account.URI

		var early, other order
		policies.put("web", fmt.Sprintf(guarded, false))
		c.post(path+"/new-order", dnsNames("a.web.corp.lab")).into(t, 201, &early)
		c.prove(early.Authorizations[0])

		policies.put("web", fmt.Sprintf(guarded, true))
		for _, name := range []string{"web.corp.lab", "b.web.corp.lab", "*.web.corp.lab", "*.corp.lab"} {
			c.post(path+"/new-order", dnsNames(name)).wants(t, 400, "rejectedIdentifier")
		}
		c.post(early.Finalize, csrFor(t, "a.web.corp.lab")).wants(t, 403, "rejectedIdentifier")
		c.post(path+"/new-order", dnsNames("otherweb.corp.lab")).into(t, 201, &other)
	}

	_, err := acme.ReadProvisioner("web", []byte(`{"exclusive": true, "names": {"permit": ["web.lab"]}}`))
	expect.Error(t, "an exclusive provisioner without a key", err, "exclusive needs external_account_required")
}

func TestAccountWithoutKeyNeverGetsReservedNames(t *testing.T) {
	t.Parallel()

	h, policies := houseWithPolicies(t)
	c := h.client()
	c.key = newKey(t)
	client := &xacme.Client{Key: c.key, DirectoryURL: h.url + "/acme/directory", HTTPClient: await.Client}
	account, err := client.Register(t.Context(), &xacme.Account{}, xacme.AcceptTOS)
	expect.ErrorIs(t, "Register", err, nil)
	c.kid = account.URI

	policies.put("web", `{"names": {"permit": ["web.corp.lab"]}, "external_account_required": true, "exclusive": true}`)
	policies.put(acme.DefaultProvisioner, `{"external_account_required": true}`)

	c.post("/acme/new-order", dnsNames("a.web.corp.lab")).wants(t, 400, "rejectedIdentifier")
	c.post("/acme/new-order", dnsNames("other.corp.lab")).into(t, 201, new(order))
}

func TestClosedProvisionerRefusesAccountsAndOrders(t *testing.T) {
	t.Parallel()

	h, policies := houseWithPolicies(t)
	register := func(c *xacme.Client) (*xacme.Account, error) {
		c.DirectoryURL = h.url + "/acme/directory"
		c.HTTPClient = await.Client
		return c.Register(t.Context(), &xacme.Account{}, xacme.AcceptTOS)
	}
	c := h.client()
	c.key = newKey(t)
	account, err := register(&xacme.Client{Key: c.key})
	expect.ErrorIs(t, "Register", err, nil)
	c.kid = account.URI

	policies.put(acme.DefaultProvisioner, `{"closed": true}`)
	c.post("/acme/new-order", dnsNames("a.lab")).wants(t, 400, "rejectedIdentifier")
	_, err = register(&xacme.Client{Key: newKey(t)})
	expect.Error(t, "Register", err, "the provisioner default is closed")
}

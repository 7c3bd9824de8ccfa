package acme_test

import (
	"context"
	"fmt"
	"testing"

	xacme "golang.org/x/crypto/acme"

	"chancery/acme"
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

package e2e

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"path"
	"strings"
	"testing"

	"golang.org/x/crypto/acme"

	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
)

// explained makes an order fail, since nobody answers its http-01 challenge, and expects to know why from the command line
// and from the console, which can test it again; then a binding made at the command line lets a client in.
func explained(t *testing.T, s *site.Site, b *site.Browser) {
	ctx := context.Background()
	c := s.AcmeClient("mailto:web@lab.example")
	o, err := c.AuthorizeOrder(ctx, acme.DomainIDs("why.localhost"))
	if err != nil {
		t.Fatal(err)
	}
	z, err := c.GetAuthorization(ctx, o.AuthzURLs[0])
	if err != nil {
		t.Fatal(err)
	}
	for _, ch := range z.Challenges {
		if ch.Type == "http-01" {
			if _, err := c.Accept(ctx, ch); err != nil {
				t.Fatal(err)
			}
		}
	}

	_, err = c.WaitAuthorization(ctx, o.AuthzURLs[0])
	if _, invalid := errors.AsType[*acme.AuthorizationError](err); !invalid {
		t.Fatalf("WaitAuthorization for a name that nobody answers for = %v, want an invalid authorization", err)
	}

	line := site.CommandLine{T: t, S: s}
	invalid := line.Run(0, "acme", "order", "list", "--state", "invalid")
	expect.Contains(t, "acme order list: output", invalid, path.Base(o.URI))
	expect.Contains(t, "acme order list: output", invalid, "why.localhost")

	want := []string{"why.localhost", "web@lab.example", "http-01", "connection refused", "127.0.0.1:", "Open the port"}
	shown := map[string]string{
		"order show": line.Run(0, "acme", "order", "show", o.URI), "order test": line.Run(1, "acme", "order", "test", o.URI),
	}
	base := site.ConsoleURL(s) + "acme/"
	b.Do(browse.Open(base+"orders"), browse.Shown(`#orders[data-rows="1"]`), browse.Click("#orders tbody a"),
		browse.Shown("#remedy"))
	shown["the order's page"] = b.Text("#main")
	b.Do(browse.Click("button.test"), browse.Shown("#tested"))
	shown["the test's page"] = b.Text("#main")
	for where, text := range shown {
		for i, w := range want {
			if strings.Contains(where, "test") && i < 3 { // it says what was done, not for whom
				continue
			}
			if !strings.Contains(text, w) {
				t.Errorf("%s does not say %q:\\n%s", where, w, text)
			}
		}
	}

	// What the client was told leads to the same order.
	_, _, err = c.CreateOrderCert(ctx, o.FinalizeURL, []byte("x"), true)
	instance, ok := err.(*acme.Error)
	if !ok || instance.Instance == "" {
		t.Fatalf("no instance in %v", err)
	}
	expect.Contains(t, "acme order show: output", line.Run(0, "acme", "order", "show", instance.Instance), path.Base(o.URI))

	var made struct {
		KID string
		Key string `json:"hmac_key"`
	}
	if err := json.Unmarshal([]byte(line.Run(0, "acme", "eab", "create", "web-team", "--json")), &made); err != nil {
		t.Fatal(err)
	}
	key, err := base64.RawURLEncoding.DecodeString(made.Key)
	if err != nil {
		t.Fatal(err)
	}
	bound := &acme.Client{Key: newECDSA(t), DirectoryURL: s.URL("/acme/directory"), HTTPClient: s.Client()}
	if _, err := bound.Register(ctx, &acme.Account{ExternalAccountBinding: &acme.ExternalAccountBinding{KID: made.KID, Key: key}},
		acme.AcceptTOS); err != nil {
		t.Errorf("the binding lets nobody in: %v", err)
	}

	keys := line.Run(0, "acme", "eab", "list")
	expect.Contains(t, "acme eab list: output", keys, "used")
	expect.Lacks(t, "acme eab list: output", keys, made.Key)

	early := line.Run(0, "acme", "renew-early", "--search", "state:good", "--within", "1h")
	expect.Contains(t, "acme renew-early: output", early, " certificates: to be renewed")
}

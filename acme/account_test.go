package acme_test

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"chancery/acme"
)

// unavailableAccounts is a database in which lookups by ID fail.
type unavailableAccounts struct{ acme.AccountRows }

func (unavailableAccounts) ACMESigner(context.Context, string) (acme.Account, error) {
	return acme.Account{}, errInjected
}
func (unavailableAccounts) ACMEBinding(context.Context, string) (acme.Binding, error) {
	return acme.Binding{}, errInjected
}

func TestMalformedKeyIDIsRefusedWithoutALookup(t *testing.T) {
	t.Parallel()
	h := newHouse(t, func(c *acme.Config) { c.Storage.Accounts = unavailableAccounts{c.Storage.Accounts} })

	c := h.member()
	c.post("/acme/new-order", dnsNames("a.lab")).wants(t, 500, "serverInternal")
	c.kid += "/x"
	c.post("/acme/new-order", dnsNames("a.lab")).wants(t, 400, "accountDoesNotExist")

	b := h.binding(nil)
	h.registerWith(b).wants(t, 500, "serverInternal")
	b.ID += "/x"
	h.registerWith(b).wants(t, 401, "unauthorized").wantDetail(t, "no such kid")
}

func TestRateLimitedRegistrationAttemptsNoWrite(t *testing.T) {
	t.Parallel()
	h := newHouse(t, with(`{"limits": {"accounts_per_hour": 1}}`))

	// Loopback clients have no limit, so the handler is called in memory, with httptest's remote address.
	register := func() answer {
		c := h.client()
		jws := sign(c.key, c.header(h.url+"/acme/new-account"), []byte("{}"))
		r := httptest.NewRequest(http.MethodPost, "/acme/new-account", bytes.NewReader(body(jws)))
		r.Header.Set("Content-Type", "application/jose+json")

		w := httptest.NewRecorder()
		h.srv.Handler().ServeHTTP(w, r)
		return answer{w.Code, w.Header(), w.Body.Bytes()}
	}
	register().wantStatus(t, 201)

	h.ledger.failOn(on[acme.CreateAccount](errInjected))
	register().wants(t, 429, "rateLimited")
}

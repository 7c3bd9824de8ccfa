package oidc_test

import (
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"chancery/admin/oidc"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
)

var errNoRoute = errors.New("no route")

// inMemory calls a provider's handler without a network.
type inMemory struct {
	provider http.Handler
	requests int
	isDown   bool
}

func (m *inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	m.requests++
	if m.isDown {
		return nil, errNoRoute
	}
	w := httptest.NewRecorder()
	m.provider.ServeHTTP(w, r.Clone(r.Context()))
	return w.Result(), nil
}

func TestAgesOfFetchedKeys(t *testing.T) {
	provider := idp.New(t)
	provider.Claims = map[string]any{"exp": now.AddDate(1, 0, 0).Unix()}
	good := provider.Token()
	provider.Sign = func(input string) string { return idp.Signature(provider.Other, input) }
	forged := provider.Token()

	for _, c := range []struct {
		name         string
		token        string
		age          time.Duration
		isDown       bool
		wantRequests int
		want         error
	}{
		{"fresh keys", good, 5 * time.Minute, false, 0, nil},
		{"older keys", good, 5*time.Minute + 1, false, 2, nil},
		{"an unknown key during the pause", forged, 10 * time.Second, false, 0, oidc.ErrNoKeyFits},
		{"an unknown key after the pause", forged, 10*time.Second + 1, false, 2, oidc.ErrNoKeyFits},
		{"the end of a day's outage", good, 24 * time.Hour, true, 1, nil},
		{"a longer outage", good, 24*time.Hour + 1, true, 1, oidc.ErrUnavailable},
	} {
		network := &inMemory{provider: provider.Config.Handler}
		client := func(*x509.CertPool) *http.Client { return &http.Client{Transport: network} }
		issuer := must(oidc.NewIssuer(oidc.Trust{Issuer: provider.URL}, client, true))
		must(issuer.Verify(t.Context(), good, now))

		network.requests, network.isDown = 0, c.isDown
		_, err := issuer.Verify(t.Context(), c.token, now.Add(c.age))
		expect.ErrorIs(t, c.name, err, c.want)
		expect.Equal(t, "the requests with "+c.name, network.requests, c.wantRequests)
		if c.isDown {
			expect.ErrorIs(t, "Failure after "+c.name, issuer.Failure(t.Context(), now.Add(c.age)), errNoRoute)
		}
	}
}

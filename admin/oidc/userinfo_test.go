package oidc_test

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"chancery/admin/oidc"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
)

func TestUnreadableUserInfoIsNamed(t *testing.T) {
	for reason, info := range map[string]map[string]any{
		"failed to decode userinfo": {"sub": 17},
		"its claims cannot be read": {"sub": "u-17", "groups": "pki", "age": json.Number("1e999")},
	} {
		_, err := finish(t, func(i *idp.Issuer) {
			i.Claims = map[string]any{"groups": nil}
			i.Info = info
		})
		expect.Error(t, "Finish", err, reason)
	}
}

func TestUserInfoIsNotFetchedInPlainText(t *testing.T) {
	i := idp.NewTLS(t)
	i.Now = now
	i.Claims = map[string]any{"groups": nil}
	i.Info = map[string]any{"sub": "u-17", "groups": "pki"}

	secure := i.URL + "/userinfo"
	withPlainEndpoint := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		original := httptest.NewRecorder()
		i.Config.Handler.ServeHTTP(original, r)

		w.Header().Set("Content-Type", "application/json")
		must(io.WriteString(w, strings.Replace(original.Body.String(), secure, strings.Replace(secure, "https", "http", 1), 1)))
	})

	cfg := config(i)
	cfg.Loopback = false
	cfg.Client = &http.Client{Transport: &inMemory{provider: withPlainEndpoint}}
	p := must(oidc.New(cfg))
	to, flow, err := p.Start(t.Context(), now, false)
	expect.ErrorIs(t, "Start", err, nil)

	authorize(t, i, to)
	_, err = p.Finish(t.Context(), now, flow, url.Values{"state": {flow.State}, "code": {"good"}})
	expect.Error(t, "Finish", err, "/userinfo\", which is not https")
}

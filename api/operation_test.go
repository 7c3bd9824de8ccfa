package api_test

import (
	"net/url"
	"testing"

	"chancery/api"
	"chancery/test/kit/expect"
)

func TestValuesCannotChangeTheRoute(t *testing.T) {
	op := api.Get[api.Raw]("/api/v1/policies/{kind}/{name}", api.Public)

	for value, want := range map[string]string{
		"profile": "/api/v1/policies/profile/web",
		"a/b":     "/api/v1/policies/a%2Fb/web",
		"a?b#c":   "/api/v1/policies/a%3Fb%23c/web",
		"{name}":  "/api/v1/policies/%7Bname%7D/web",
	} {
		expect.Equal(t, "the path for "+value, op.For(value, "web").Path, want)
	}
}

func TestWhereReplacesTheQuery(t *testing.T) {
	first := api.ListCertificates.Where(url.Values{"q": {"a&b"}})
	expect.Equal(t, "the first path", first.Path, "/api/v1/certificates?q=a%26b")
	expect.Equal(t, "the second path", first.Where(url.Values{"limit": {"1"}}).Path, "/api/v1/certificates?limit=1")
	expect.Equal(t, "the path without a query", first.Where(nil).Path, "/api/v1/certificates")
}

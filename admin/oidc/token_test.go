package oidc_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"chancery/admin/oidc"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
)

// trusting returns a verifier that has the provider's key, and so fetches nothing.
func trusting(provider *idp.Issuer) *oidc.Issuer {
	key := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(provider.Key.Public()))})
	return must(oidc.NewIssuer(oidc.Trust{Issuer: provider.URL, Keys: []string{string(key)}}, nil, true))
}

func TestVerifyChecksTheRegisteredClaims(t *testing.T) {
	provider := idp.New(t)
	issuer := trusting(provider)

	for _, c := range []struct {
		claim  string
		value  any
		reason string
	}{
		{"iss", provider.URL, ""},
		{"iss", provider.URL + "/other", "not the issuer of this login"},
		{"iss", nil, "no claim iss"},
		{"iss", 7, "its claims cannot be read"},
		{"exp", now.Unix() + 1, ""},
		{"exp", now.Unix(), "the token expired"},
		{"exp", nil, "never expires"},
		{"exp", "tomorrow", "not a number"},
		{"exp", json.Number("1e999"), "its claims cannot be read"},
		{"nbf", now.Unix() + 300, ""},
		{"nbf", now.Unix() + 301, "not valid yet"},
		{"sub", "", "sub must be plain text"},
		{"sub", "ada\nadmin", "sub must be plain text"},
		{"SUB", "admin", "another spelling"},
		{"padding", strings.Repeat("a", 16<<10), "at most 16384 bytes"},
	} {
		provider.Claims = map[string]any{c.claim: c.value}
		_, err := issuer.Verify(t.Context(), provider.Token(), now)
		expect.Outcome(t, fmt.Sprintf("%s = %.40s", c.claim, fmt.Sprint(c.value)), err, c.reason)
	}
}

func TestVerifyNeedsASignatureByTheIssuer(t *testing.T) {
	provider := idp.New(t)
	issuer := trusting(provider)

	for _, c := range []struct {
		algorithm string
		key       *ecdsa.PrivateKey
		reason    string
	}{
		{"ES256", provider.Key, ""},
		{"ES256", provider.Other, "no key of its issuer"},
		{"HS256", provider.Key, "unexpected signature algorithm"},
		{"none", provider.Key, "unexpected signature algorithm"},
	} {
		provider.Header = map[string]any{"alg": c.algorithm}
		provider.Sign = func(input string) string { return idp.Signature(c.key, input) }
		_, err := issuer.Verify(t.Context(), provider.Token(), now)
		expect.Outcome(t, c.algorithm, err, c.reason)
	}
}

func TestNewIssuerNeedsHTTPS(t *testing.T) {
	for address, reason := range map[string]string{"https://idp.example": "", "http://idp.example": "https"} {
		_, err := oidc.NewIssuer(oidc.Trust{Issuer: address}, nil, false)
		expect.Outcome(t, address, err, reason)
	}
}

func TestSignInNeedsReadableClaims(t *testing.T) {
	for number, reason := range map[json.Number]string{"1e9": "", "1e999": "its claims cannot be read"} {
		_, err := finish(t, func(i *idp.Issuer) { i.Claims = map[string]any{"auth_time": number} })
		expect.Outcome(t, "auth_time "+number.String(), err, reason)
	}
}

// withoutIDToken is a transport that calls a provider's handler in memory, and renames the ID token in its responses.
type withoutIDToken struct{ provider http.Handler }

func (p withoutIDToken) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	p.provider.ServeHTTP(w, r.Clone(r.Context()))
	w.Body = bytes.NewBufferString(strings.ReplaceAll(w.Body.String(), `"id_token"`, `"other"`))
	return w.Result(), nil
}

func TestSignInNeedsAnIDToken(t *testing.T) {
	provider := idp.New(t)
	cfg := config(provider)
	cfg.Client = &http.Client{Transport: withoutIDToken{provider.Config.Handler}}
	p := must(oidc.New(cfg))
	to, flow, err := p.Start(t.Context(), now, false)
	if err != nil {
		t.Fatal(err)
	}
	authorize(t, provider, to)

	_, err = p.Finish(t.Context(), now, flow, url.Values{"state": {flow.State}, "code": {"good"}})
	expect.Error(t, "Finish", err, "sent no ID token")
}

func TestIssuerIsAPlainURL(t *testing.T) {
	provider := idp.New(t)
	host := strings.TrimPrefix(provider.URL, "http://")

	for _, address := range []string{provider.URL + "?a", provider.URL + "#a", "http://user@" + host, "ftp://" + host, "https:///a", "%"} {
		_, err := oidc.NewIssuer(oidc.Trust{Issuer: address}, nil, true)
		expect.Error(t, address, err, "must be an https URL")
	}

	_, err := oidc.NewIssuer(oidc.Trust{Issuer: provider.URL}, nil, false)
	expect.Error(t, "HTTP on loopback, where that is not allowed", err, "must be an https URL")
}

func TestTokenHasThreeParts(t *testing.T) {
	provider := idp.New(t)
	_, err := trusting(provider).Verify(t.Context(), provider.Token()+".a", now)
	expect.Error(t, "a fourth part", err, "at most 16384 bytes")
}

func TestSignInNeedsAPlainSubject(t *testing.T) {
	for subject, reason := range map[string]string{"ada": "", "": "its subject is not", "ada\nadmin": "its subject is not"} {
		_, err := finish(t, func(i *idp.Issuer) { i.Claims = map[string]any{"sub": subject} })
		expect.Outcome(t, fmt.Sprintf("the subject %q", subject), err, reason)
	}
}

func TestSignInResponseBelongsToACurrentFlow(t *testing.T) {
	p := must(oidc.New(config(idp.New(t))))
	flow := oidc.Flow{State: "own", Begun: now.Unix()}

	for name, c := range map[string]struct {
		states []string
		after  time.Duration
		reason string
	}{
		"valid, so the code is next": {[]string{"own"}, 0, "has no code"},
		"another state":              {[]string{"other"}, 0, "another sign-in"},
		"two states":                 {[]string{"own", "other"}, 0, "another sign-in"},
		"just in time":               {[]string{"own"}, 10 * time.Minute, "has no code"},
		"too late":                   {[]string{"own"}, time.Hour, "took too long"},
		"before it began":            {[]string{"own"}, -time.Hour, "took too long"},
	} {
		_, err := p.Finish(t.Context(), now.Add(c.after), flow, url.Values{"state": c.states})
		expect.Error(t, name, err, c.reason)
	}
}

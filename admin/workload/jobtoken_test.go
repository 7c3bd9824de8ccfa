package workload_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"chancery/admin/oidc"
	"chancery/admin/workload"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
	"chancery/test/kit/logintest"
)

const audience = logintest.Audience

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// job makes the issuer's tokens those of a build.
func job(i *idp.Issuer) {
	i.Claims = map[string]any{
		"aud": audience, "sub": "repo:example/app:ref:refs/tags/v1", "repository": "example/app", "ref": "refs/tags/v1", "run_attempt": 1,
		"protected": true, "groups": nil, "nonce": nil,
	}
}

// exchange offers the issuer's next token to a service with one login.
func exchange(t *testing.T, i *idp.Issuer, login string) (*workload.Token, error) {
	f := logintest.New(t)
	f.SetLogins(map[string]string{"app": login})
	return f.Exchange(t.Context(), i.Token(), "")
}

func TestPoliciesSeeTheClaimsOfAJob(t *testing.T) {
	i := idp.New(t)
	job(i)

	token := must(exchange(t, i, signingLogin(i, "example/app")))
	expect.Equal(t, "the claim ref", token.Claims["ref"], "refs/tags/v1")
	expect.Equal(t, "the claim run_attempt", token.Claims["run_attempt"], "1")
	expect.Equal(t, "the claim exp, which policies do not see", token.Claims["exp"], "")
}

// Threat WEB-21 (API and console): Forged OIDC or CI token. Defence: issuer keys, audience and claims; nonce, state and PKCE for
// sign-in. See also TestAttack_WEB_21*.
func TestAttack_WEB_21_Workloads(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(i *idp.Issuer)
		cause string
	}{
		"alg none": {func(i *idp.Issuer) {
			i.Header = map[string]any{"alg": "none"}
			i.Sign = func(string) string { return "" }
		}, "not valid"},

		"HMAC by the public key": {func(i *idp.Issuer) {
			i.Header = map[string]any{"alg": "HS256"}
			i.Sign = func(in string) string {
				public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(i.Key.Public()))})
				m := hmac.New(sha256.New, public)
				m.Write([]byte(in))
				return idp.B64(m.Sum(nil))
			}
		}, "not valid"},

		"another issuer's key": {func(i *idp.Issuer) { i.Sign = func(in string) string { return idp.Signature(i.Other, in) } }, "no key"},
		"another issuer":       {func(i *idp.Issuer) { i.Claims["iss"] = "https://evil.example" }, "no login"},
		"another audience":     {func(i *idp.Issuer) { i.Claims["aud"] = "https://registry.example" }, "aud"},
		"no audience":          {func(i *idp.Issuer) { i.Claims["aud"] = nil }, "aud"},
		"expired":              {func(i *idp.Issuer) { i.Claims["exp"] = time.Now().Unix() - 1 }, "expired"},
		"never expires":        {func(i *idp.Issuer) { i.Claims["exp"] = nil }, "never expires"},
		"another repository":   {func(i *idp.Issuer) { i.Claims["repository"] = "example/app2" }, "repository"},
		"a branch":             {func(i *idp.Issuer) { i.Claims["ref"] = "refs/heads/refs/tags/v1" }, "ref"},
		"no repository":        {func(i *idp.Issuer) { i.Claims["repository"] = nil }, "repository"},
		"a list of others":     {func(i *idp.Issuer) { i.Claims["repository"] = []string{"example", "app"} }, "repository"},
		"a subject that lies":  {func(i *idp.Issuer) { i.Claims["sub"] = "admin\n" }, "sub"},
		"two subjects":         {func(i *idp.Issuer) { i.Claims["\u017fub"] = "repo:example/other" }, "sub"},
		"a long subject":       {func(i *idp.Issuer) { i.Claims["sub"] = strings.Repeat("x", 256) }, "sub"},
		"a long token":         {func(i *idp.Issuer) { i.Claims["more"] = strings.Repeat("x", 16<<10) }, "at most"},
	} {
		t.Run(name, func(t *testing.T) {
			i := idp.New(t)
			job(i)
			c.spoil(i)

			token, err := exchange(t, i, signingLogin(i, "example/app"))
			expect.Error(t, "Exchange", err, c.cause)
			expect.Equal(t, "whether there is a token", token != nil, false)
		})
	}
}

func TestLargeNumbersInClaimsAreComparedExactly(t *testing.T) {
	i := idp.New(t)
	job(i)
	login := strings.Replace(signingLogin(i, "example/app"), `"ref":`, `"project": ["9007199254740992"], "ref":`, 1)

	for project, want := range map[string]string{"9007199254740992": "", "9007199254740993": "project is"} {
		i.Claims["project"] = json.RawMessage(project)
		_, err := exchange(t, i, login)
		expect.Outcome(t, "Exchange for the project "+project, err, want)
	}
}

func TestExchangeWhileTheIssuerIsUnavailable(t *testing.T) {
	i := idp.New(t)
	job(i)
	i.Close()

	_, err := exchange(t, i, signingLogin(i, "example/app"))
	expect.ErrorIs(t, "Exchange", err, oidc.ErrUnavailable)
}

package workload_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"strings"
	"testing"
	"time"

	"chancery/admin/oidc"
	"chancery/admin/workload"
	"chancery/api/rbac"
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

var release = []rbac.Assignment{{Role: rbac.Signer, Key: "release"}}

// job makes the issuer's tokens those of a build.
func job(i *idp.Issuer) {
	i.Claims = map[string]any{
		"aud": audience, "sub": "repo:example/app:ref:refs/tags/v1", "repository": "example/app", "ref": "refs/tags/v1", "run_attempt": 1,
		"protected": true, "groups": nil, "nonce": nil,
	}
}

func workloads(t *testing.T, i *idp.Issuer, more ...workload.Build) *workload.Service {
	rules := append([]workload.Build{{Issuer: i.URL, Audience: audience, Roles: release,
		Claims: map[string][]string{"repository": {"example/lib", "example/app"}, "ref": {"refs/tags/*"}}}}, more...)
	return logintest.New(t, rules...).Service
}

func TestExchange(t *testing.T) {
	i := idp.New(t)
	job(i)

	w := workloads(t, i, workload.Build{
		Issuer: i.URL, Audience: audience, Claims: map[string][]string{"protected": {"true"}},
		Roles: []rbac.Assignment{{Role: rbac.Signer, Key: "nightly"}},
	},
		workload.Build{
			Issuer: i.URL, Audience: audience, Claims: map[string][]string{"repository": {"example/other"}},
			Roles: []rbac.Assignment{{Role: rbac.Signer}},
		})

	who := must(w.Principal(t.Context(), must(w.Exchange(t.Context(), i.Token(), "")).Text))
	host := strings.TrimPrefix(i.URL, "http://")
	expect.Equal(t, "the requester", who.Requester(), "oidc:"+host+"/repo:example/app:ref:refs/tags/v1")
	expect.Equal(t, "the claim ref", who.Claims["ref"], "refs/tags/v1")
	expect.Equal(t, "the claim run_attempt", who.Claims["run_attempt"], "1")
	expect.Equal(t, "the claim exp, which policies do not see", who.Claims["exp"], "")

	for key, want := range map[string]bool{"release": true, "nightly": true, "document": false} {
		expect.Equal(t, "may sign with the key "+key, who.May(rbac.SignDocuments, rbac.Resource{Key: key}), want)
	}
}

// WEB-21, for builds: whatever is wrong with an ID token, there is no access for it.
func TestAttack_WEB_21_Workloads(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(i *idp.Issuer)
		claim string
	}{
		"alg none": {func(i *idp.Issuer) {
			i.Header = map[string]any{"alg": "none"}
			i.Sign = func(string) string { return "" }
		}, ""},
		"HMAC by the public key": {func(i *idp.Issuer) {
			i.Header = map[string]any{"alg": "HS256"}
			i.Sign = func(in string) string {
				public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(i.Key.Public()))})
				m := hmac.New(sha256.New, public)
				m.Write([]byte(in))
				return idp.B64(m.Sum(nil))
			}
		}, ""},
		"another issuer's key": {func(i *idp.Issuer) { i.Sign = func(in string) string { return idp.Signature(i.Other, in) } }, ""},
		"another issuer":       {func(i *idp.Issuer) { i.Claims["iss"] = "https://evil.example" }, "iss"},
		"another audience":     {func(i *idp.Issuer) { i.Claims["aud"] = "https://registry.example" }, "aud"},
		"several audiences":    {func(i *idp.Issuer) { i.Claims["aud"] = []string{audience, "https://registry.example"} }, "aud"},
		"no audience":          {func(i *idp.Issuer) { i.Claims["aud"] = nil }, "aud"},
		"expired":              {func(i *idp.Issuer) { i.Claims["exp"] = time.Now().Unix() - 1 }, "exp"},
		"never expires":        {func(i *idp.Issuer) { i.Claims["exp"] = nil }, "exp"},
		"another repository":   {func(i *idp.Issuer) { i.Claims["repository"] = "example/app2" }, "repository"},
		"a branch":             {func(i *idp.Issuer) { i.Claims["ref"] = "refs/heads/refs/tags/v1" }, "ref"},
		"no repository":        {func(i *idp.Issuer) { i.Claims["repository"] = nil }, "repository"},
		"a list of others":     {func(i *idp.Issuer) { i.Claims["repository"] = []string{"example", "app"} }, "repository"},
		"a subject that lies":  {func(i *idp.Issuer) { i.Claims["sub"] = "admin\n" }, "sub"},
		"two subjects":         {func(i *idp.Issuer) { i.Claims["\u017fub"] = "repo:example/other" }, "sub"},
		"a long subject":       {func(i *idp.Issuer) { i.Claims["sub"] = strings.Repeat("x", 256) }, "sub"},
		"a long token":         {func(i *idp.Issuer) { i.Claims["more"] = strings.Repeat("x", 16<<10) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			i := idp.New(t)
			job(i)
			c.spoil(i)
			pass, err := workloads(t, i).Exchange(t.Context(), i.Token(), "")
			var spoiled *oidc.TokenError
			if !errors.As(err, &spoiled) || spoiled.Claim != c.claim || pass != nil {
				t.Errorf("ATTACK WORKED: %v %v; want the claim %q", pass, err, c.claim)
			}
		})
	}
}

// Two issuers on one host are two: a workload of one is never taken for one of the other.
//
// Threat WEB-21 (API and console): Forged OIDC or CI token. Defence: issuer keys, audience and claims; nonce, state and PKCE for
// sign-in. See also TestAttack_WEB_21*.
func TestAttack_WEB_21_IssuersOfOneHost(t *testing.T) {
	seen := map[string]string{}
	for _, x := range [][2]string{
		{"https://ci.example", "a/b"}, {"https://ci.example/a", "b"}, {"https://ci.example/org/1", "x"}, {"https://ci.example/org/2", "x"},
		{"https://ci.example/org", "1/x"}, {"https://ci.example/", "a/b"},
	} {
		name := must(workload.IssuerName(x[0])) + "/" + x[1]
		if other, taken := seen[name]; taken {
			t.Errorf("ATTACK WORKED: %s of %s is called as one of %s: %s", x[1], x[0], other, name)
		}
		seen[name] = x[0]
	}

	// Neither is a number taken for the next one.
	i := idp.New(t)
	job(i)
	i.Claims["project"] = json.RawMessage("9007199254740993")

	w := workloads(t, i, workload.Build{
		Issuer: i.URL, Audience: audience, Claims: map[string][]string{"project": {"9007199254740992"}},
		Roles: []rbac.Assignment{{Role: rbac.Signer, Key: "nightly"}},
	})
	nightly := rbac.Resource{Key: "nightly"}
	if who := must(w.Principal(t.Context(), must(w.Exchange(t.Context(), i.Token(), "")).Text)); who.May(rbac.SignDocuments, nightly) {
		t.Error("ATTACK WORKED: project …993 is taken for …992")
	}
}

func TestWorkloadRules(t *testing.T) {
	i := idp.New(t)
	claims := map[string][]string{"repository": {"example/app"}}
	for name, c := range map[string]struct {
		build  workload.Build
		reason string
	}{
		"no issuer": {workload.Build{Audience: audience, Claims: claims, Roles: release}, "issuer is missing"},
		"plain http": {
			workload.Build{Issuer: "http://ci.example", Audience: audience, Claims: claims, Roles: release}, "must be an https URL",
		},
		"no audience": {workload.Build{Issuer: i.URL, Claims: claims, Roles: release}, "audience is missing"},
		"everybody":   {workload.Build{Issuer: i.URL, Audience: audience, Roles: release}, "claims is empty"},
		"everybody, by *": {
			workload.Build{Issuer: i.URL, Audience: audience, Claims: map[string][]string{"repository": {"*"}}, Roles: release},
			"each with more than a *",
		},
		"no role": {workload.Build{Issuer: i.URL, Audience: audience, Claims: claims}, "must have the role signer"},
		"more than sign": {
			workload.Build{Issuer: i.URL, Audience: audience, Claims: claims, Roles: []rbac.Assignment{{Role: rbac.RegistrationOfficer}}},
			"must have the role signer",
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := workload.New(workload.Config{Builds: []workload.Build{c.build}, Loopback: true})
			expect.Error(t, "New", err, c.reason)
		})
	}

	unavailable := logintest.New(t, workload.Build{Issuer: "http://127.0.0.1:1", Audience: audience, Claims: claims, Roles: release})
	job(i)
	i.Claims["iss"] = "http://127.0.0.1:1"
	_, err := unavailable.Exchange(t.Context(), i.Token(), "")
	expect.ErrorIs(t, "Exchange with an issuer that is down", err, oidc.ErrUnavailable)
}

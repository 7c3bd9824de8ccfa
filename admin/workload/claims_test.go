package workload_test

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"testing"

	"chancery/admin/oidc"
	"chancery/admin/workload"
	"chancery/internal/phrase"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
)

// claimsIn reads the members of a JSON object, and leaves their values as they are written.
func claimsIn(members string) map[string]any {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal([]byte("{"+members+"}"), &raw); err != nil {
		panic(err)
	}

	claims := map[string]any{"aud": audience, "groups": nil}
	for name, value := range raw {
		claims[name] = value
	}
	return claims
}

func TestNestedClaimsAreRefusedWithTheirPointer(t *testing.T) {
	const login = `{"method": "jwt", "issuer": "https://id.test", "roles": {"r": {"claims": {"realm_access": {"roles": ["ca"]}}}}}`
	_, err := workload.ReadLogin("ci", []byte(login))
	expect.Error(t, "ReadLogin", err, "roles.r.claims: write a nested claim as one name, like /realm_access/roles")
}

func TestClaimsAsIssuersSendThem(t *testing.T) {
	const (
		deployers = `"claims": {"groups": ["deployers"]}`
		anyMain   = `"claims": {"sub": ["repo:corp/*:ref:main"]}`
	)

	c := newCluster(t)
	for _, one := range []struct{ role, token, refusal string }{
		{deployers, `"groups": ["dev", "deployers"]`, ""},
		{deployers, `"groups": "deployers"`, ""},
		{deployers, `"groups": ["dev", 7]`, `groups is ["dev",7], which`},
		{deployers, `"groups": []`, "groups is [], which"},
		{deployers, `"groups": ""`, `groups is "", which`},
		{deployers, `"groups": null`, "groups is null, which"},
		{deployers, `"groups": [["deployers"]]`, `groups is [["deployers"]], which`},
		{deployers, `"groups": {"deployers": true}`, `groups is {"deployers":true}, which`},
		{deployers, `"roles": ["deployers"]`, "groups is missing from the token"},
		{deployers, `"groups": "` + strings.Repeat("x", 400) + `"`, "x…, which"},
		{`"claims": {"groups": ["team-*"]}`, `"groups": ["dev", "team-a"]`, ""},
		{`"claims": {"/realm_access/roles": ["ca"]}`, `"realm_access": {"roles": ["mail", "ca"]}`, ""},
		{`"claims": {"realm_access.roles": ["ca"]}`, `"realm_access": {"roles": ["ca"]}`, "nested claim as /realm_access/roles"},
		{`"claims": {"corp.example/team.id": ["a"]}`, `"corp.example": {"team": {"id": "a"}}`, "nested claim as /corp.example/team/id"},
		{`"claims": {"/amr/0": ["hwk"]}`, `"amr": ["hwk", "pin"]`, ""},
		{`"claims": {"/amr/2": ["hwk"]}`, `"amr": ["hwk", "pin"]`, "/amr/2 is missing"},
		{`"claims": {"https://corp.example/team": ["a"]}`, `"https://corp.example/team": "a"`, ""},
		{`"claims": {"aud": ["other"]}`, `"aud": ["other", "` + audience + `"]`, ""},
		{`"claims": {"verified": ["true"], "teams": ["7"]}`, `"verified": true, "teams": [3, 7]`, ""},
		{`"claims": {"verified": ["true"]}`, `"verified": false`, "verified is false, which"},
		{`"claims": {"id": ["1000"]}`, `"id": 1e3`, ""},
		{`"claims": {"id": ["9007199254740993"]}`, `"id": 9007199254740993`, ""},
		{`"claims": {"id": ["9007199254740992"]}`, `"id": 9007199254740993`, "id is 9007199254740993, which"},
		{deployers, `"groups": "deployers", "exp": "never"`, "exp is not a number"},

		{anyMain + `, "glob": true`, `"sub": "repo:corp/app:ref:main"`, ""},
		{anyMain + `, "glob": true`, `"sub": "repo:corp/app:ref:main2"`, `sub is "repo:corp/app:ref:main2", which`},
		{`"claims": {"groups": ["*-eu-*"]}, "glob": true`, `"groups": ["dev", "ops-eu-1"]`, ""},
		// A role that an earlier release put into force admits nobody new.
		{anyMain, `"sub": "repo:corp/app:ref:main"`, `sub is "repo:corp/app:ref:main", which`},
	} {
		c.SetLogins(map[string]string{"ci": fmt.Sprintf(`{"method": "jwt", "issuer": %q, "roles": {"r": {%s}}}`, c.issuer.URL, one.role)})
		c.issuer.Claims = claimsIn(one.token)

		_, err := c.LogIn(t.Context(), "ci", workload.Proof{Role: "r", JWT: c.issuer.Token()})
		expect.Outcome(t, fmt.Sprintf("the role %s and the token %.80s", one.role, one.token), err, one.refusal)
	}
}

func TestStarsAnywhereInTheNamesOfKubernetes(t *testing.T) {
	c := newCluster(t)
	c.setRoles(`"web": {"namespaces": ["*-prod"], "service_accounts": ["a*i"]}`)

	for namespace, refusal := range map[string]string{"shop-prod": "", "shop-prod2": "namespace shop-prod2 is not authorized"} {
		c.issuer.Claims = idp.Pod(audience, namespace, "api")
		_, err := c.logIn()
		expect.Outcome(t, "a pod of "+namespace, err, refusal)
	}
}

func pastedKey(i *idp.Issuer) string {
	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(i.Key.Public()))})
	return fmt.Sprintf(`"keys": [%q]`, public)
}

func TestNomadLogsInWithoutAnIssuer(t *testing.T) {
	c := newCluster(t)
	logIn := func(trust string, iss any) error {
		c.SetLogins(map[string]string{"jwt-nomad": `{"method": "jwt", ` + trust + `, "audiences": ["vault.io"], "default_role": "jobs",
			"roles": {"jobs": {"claims": {"nomad_namespace": ["default"]}}}}`})
		c.issuer.Claims = map[string]any{
			"iss": iss, "aud": "vault.io", "sub": "global:default:web:app:api:vault", "nomad_namespace": "default",
		}

		_, err := c.LogIn(t.Context(), "jwt-nomad", workload.Proof{JWT: c.issuer.Token()})
		return err
	}
	fetched := fmt.Sprintf(`"keys_url": "%s/keys"`, c.issuer.URL)

	expect.ErrorIs(t, "with fetched keys", logIn(fetched, nil), nil)
	expect.ErrorIs(t, "with pasted keys", logIn(pastedKey(c.issuer), nil), nil)
	expect.Error(t, "a token with an issuer", logIn(fetched, "https://other.example"), `iss is "https://other.example"`)
	expect.Error(t, "a login with an issuer", logIn(fetched+`, "issuer": "https://nomad.example"`, nil), "the token has no claim iss")
}

func TestPastedKeysOfAManagedCluster(t *testing.T) {
	c := newCluster(t)
	login := func(issuer, keys string) string {
		return fmt.Sprintf(`{"method": "kubernetes", "issuer": %q, %s, "roles": {%s}}`, issuer, keys, webRole)
	}
	warnings := func(issuer, keys string) string {
		return strings.Join(phrase.Strings(must(workload.ReadLogin("k8s", []byte(login(issuer, keys)))).Warnings()), "\n")
	}

	for _, issuer := range []string{
		"https://oidc.eks.eu-west-1.amazonaws.com/id/8EBD", "https://oidc-eks.eu-west-1.api.aws/id/8EBD",
		"https://container.googleapis.com/v1/projects/p/locations/l/clusters/c", "https://eastus.oic.prod-aks.azure.com/t/c/",
	} {
		expect.Contains(t, "the warnings for "+issuer, warnings(issuer, pastedKey(c.issuer)), "leave keys out")
		expect.Equal(t, "the warnings without keys for "+issuer, warnings(issuer, `"keys": []`), "")
	}
	expect.Equal(t, "the warnings for a cluster of one's own", warnings("https://kubernetes.default.svc", pastedKey(c.issuer)), "")

	c.SetLogins(map[string]string{"k8s": login(c.issuer.URL, pastedKey(c.issuer))})
	c.issuer.Key = c.issuer.Other
	_, err := c.logIn()
	denied, ok := errors.AsType[*workload.Denial](err)
	if !ok {
		t.Fatalf("LogIn after the cluster replaced its key = %v, want a denial", err)
	}
	expect.Contains(t, "the cause", denied.Cause, "are pasted into its policy")
}

func FuzzClaims(f *testing.F) {
	f.Add("/a/0/b", `{"a": [{"b": 1e3}]}`)
	f.Add("x", `["\u202e", null]`)

	issuer := idp.New(f)
	verifier := must(oidc.NewIssuer(oidc.Trust{Issuer: issuer.URL}, nil, true))
	f.Fuzz(func(t *testing.T, name, value string) {
		if !json.Valid([]byte(value)) {
			return
		}
		issuer.Claims = map[string]any{"x": json.RawMessage(value)}
		token, err := verifier.Verify(t.Context(), issuer.Token(), issuer.Now)
		if err != nil {
			return
		}

		for _, claim := range []string{name, "/x" + name} {
			if text, single := token.Claim(claim); single {
				expect.Equal(t, "the values of "+claim, token.Values(claim), []string{text})
			}
			expect.Lacks(t, "the description of "+claim, token.Describe(claim), "\n")
		}
	})
}

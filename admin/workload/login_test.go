package workload_test

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/oidc"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/test/fake/idp"
	"chancery/test/fake/stub"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/logintest"
)

// cluster is a login of Kubernetes, with the pod api of the namespace shop.
type cluster struct {
	*logintest.Fixture
	t      *testing.T
	issuer *idp.Issuer
}

const webRole = `"web": {"namespaces": ["shop", "team-*"], "service_accounts": ["api"], "grants": ["enroller", "encrypt,key=orders"],
	"ttl": "1h", "max_ttl": "3h"}`

func newCluster(t *testing.T) *cluster {
	c := &cluster{Fixture: logintest.New(t), t: t, issuer: idp.New(t)}
	c.issuer.Claims = idp.Pod(audience, "shop", "api")
	c.setRoles(webRole)
	return c
}

func (c *cluster) setRoles(roles string) {
	c.SetLogins(map[string]string{"k8s": fmt.Sprintf(`{"method": "kubernetes", "issuer": %q, "roles": {%s}}`, c.issuer.URL, roles)})
}

func (c *cluster) logIn() (*workload.Token, error) {
	return c.LogIn(c.t.Context(), "k8s", workload.Proof{Role: "web", JWT: c.issuer.Token()})
}

func (c *cluster) expect(what string, token *workload.Token, works bool) {
	c.t.Helper()
	otherNode := workload.New(c.Config)
	_, err := otherNode.Authenticate(c.t.Context(), token.Text)
	_, denied := errors.AsType[*workload.Denial](err)
	switch {
	case works && err != nil:
		c.t.Errorf("%s: Authenticate = %v, want that the token works", what, err)
	case !works && !denied:
		c.t.Errorf("%s: Authenticate = %v, want a denial", what, err)
	}
}

func TestPodLogsIn(t *testing.T) {
	c := newCluster(t)
	who := must(c.Principal(t.Context(), must(c.logIn()).Text))
	expect.Equal(t, "the requester", who.Requester(), "login:k8s/web/shop/api")
	if record := string(who.Evidence().Record()); !strings.Contains(record, "workload pod=api-1\n") {
		t.Errorf("the evidence is %q, want a line that names the pod api-1", record)
	}
	for _, p := range rbac.Permissions() {
		want := p == rbac.EnrolCertificates || p == rbac.EncryptData
		expect.Equal(t, fmt.Sprintf("May(%s) of a pod", p), who.May(p, rbac.Resource{Key: "orders"}), want)
	}
}

func TestLoginsThatAreRefused(t *testing.T) {
	c := newCluster(t)
	for _, one := range []struct {
		claims      map[string]any
		told, cause string
	}{
		{idp.Pod(audience, "blog", "api"), "namespace blog", `"team-*"`},
		{idp.Pod(audience, "shop2", "api"), "namespace shop2", `"shop"`},
		{idp.Pod(audience, "shop", "other"), "service account other", `"api"`},
		{idp.Pod(audience, "team-*", "api"), "not the token of a Kubernetes", ""},
		{idp.Pod(audience, "team-a/api", "api"), "not the token of a Kubernetes", ""},
		{idp.Pod("https://registry.example", "shop", "api"), "aud is", audience},
		{map[string]any{"aud": nil}, "aud is missing", audience},
		{map[string]any{"sub": "system:serviceaccount:blog:api"}, "not the token of a Kubernetes", ""},
		{map[string]any{"iss": "https://other.example"}, "iss is", c.issuer.URL},
		{map[string]any{"iss": "kubernetes/serviceaccount"}, "serviceAccountRef", ""},
		{map[string]any{"exp": nil}, "never expires", ""},
		{map[string]any{"exp": time.Now().Unix() - 60}, "expired", ""},
		{map[string]any{"nbf": time.Now().Unix() + 3600}, "not valid yet", ""},
	} {
		c.issuer.Claims = idp.Pod(audience, "shop", "api")
		maps.Copy(c.issuer.Claims, one.claims)
		token, err := c.logIn()
		denied, ok := errors.AsType[*workload.Denial](err)
		if !ok || token != nil {
			t.Errorf("claims %v: LogIn = %v, %v; want a denial and no token", one.claims, token, err)
			continue
		}

		if !strings.Contains(denied.Told, one.told) {
			t.Errorf("claims %v: the caller is told %q, want %q in it", one.claims, denied.Told, one.told)
		}
		if !strings.Contains(denied.Cause, one.cause) {
			t.Errorf("claims %v: the cause is %q, want %q in it", one.claims, denied.Cause, one.cause)
		}
		if one.cause != "" && strings.Contains(denied.Told, one.cause) {
			t.Errorf("a stranger is told what is expected: %s", denied.Told)
		}
	}
}

func TestSourcesOfKeys(t *testing.T) {
	c := newCluster(t)
	public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(c.issuer.Key.Public()))})
	bearer, pin := filepath.Join(t.TempDir(), "token"), filepath.Join(t.TempDir(), "pin")
	if err := errors.Join(os.WriteFile(bearer, []byte(c.issuer.Token()), 0o600), os.WriteFile(pin, []byte("123456"), 0o600)); err != nil {
		t.Fatal(err)
	}

	for members, want := range map[string]error{
		fmt.Sprintf(`"keys": [%q]`, "\ufeff"+strings.ReplaceAll(string(public), "\n", "\r\n")): nil,
		fmt.Sprintf(`"keys_url": "%s/keys", "bearer_file": %q`, c.issuer.URL, bearer):          nil,
		fmt.Sprintf(`"keys_url": "%s/keys", "bearer_file": %q`, c.issuer.URL, pin):             oidc.ErrUnavailable,
		fmt.Sprintf(`"keys_url": "%s/none"`, c.issuer.URL):                                     oidc.ErrUnavailable,
	} {
		c.SetLogins(map[string]string{
			"k8s": fmt.Sprintf(`{"method": "kubernetes", "issuer": %q, %s, "roles": {%s}}`, c.issuer.URL, members, webRole),
		})
		_, err := c.logIn()
		expect.ErrorIs(t, "LogIn with "+members, err, want)
		if failures := must(c.Failures(t.Context())); (failures["k8s"] != nil) != (want != nil) {
			t.Errorf("with %s health has the failures %v; want one of k8s: %t", members, failures, want != nil)
		}
	}
}

func TestIssuerReplacesItsKey(t *testing.T) {
	c := newCluster(t)
	old := c.issuer.Token()
	must(c.logIn())
	c.issuer.Key = c.issuer.Other
	c.Ahead = 11 * time.Second
	must(c.logIn())
	_, err := c.LogIn(t.Context(), "k8s", workload.Proof{Role: "web", JWT: old})
	expect.Error(t, "LogIn with the key that was withdrawn", err, "no key of its issuer made its signature")

	c.issuer.Close()
	c.Ahead = 30 * time.Minute
	must(c.logIn())
}

// hanging stops answering once it is told to, until the test ends.
type hanging struct {
	atomic.Bool
	end <-chan struct{}
}

func (h *hanging) RoundTrip(r *http.Request) (*http.Response, error) {
	if h.Load() {
		<-h.end
	}
	return await.Client.Transport.RoundTrip(r)
}

func TestAnIssuerThatHangsStopsNoLogin(t *testing.T) {
	c := newCluster(t)
	network := &hanging{end: t.Context().Done()}
	c.Config.Client = func(*x509.CertPool) *http.Client { return &http.Client{Transport: network} }
	c.Service = workload.New(c.Config)
	must(c.logIn())
	network.Store(true)
	c.Ahead = 30 * time.Minute

	result := make(chan error, 1)
	go func() {
		_, err := c.logIn()
		result <- err
	}()
	if err := await.Receive(t, "the login with the keys that are known", result); err != nil {
		t.Error(err)
	}
}

func TestEveryByteOfATokenCounts(t *testing.T) {
	c := newCluster(t)
	token := must(c.logIn())
	for i := range len(token.Text) {
		bad := []byte(token.Text)
		bad[i] ^= 1
		if who, err := c.Principal(t.Context(), string(bad)); err == nil {
			t.Fatalf("ATTACK WORKED: byte %d changed: %+v", i, who)
		}
	}
}

func TestRenewal(t *testing.T) {
	c := newCluster(t)
	idle, token := must(c.logIn()), must(c.logIn())
	for _, minutes := range []time.Duration{50, 100, 150} {
		c.Ahead = minutes * time.Minute
		renewed := must(c.Renew(t.Context(), must(c.Authenticate(t.Context(), token.Text)), 48*time.Hour, nil))
		if got, want := renewed.Expires.Sub(token.Created), min(c.Ahead+time.Hour, 3*time.Hour); got != want || renewed.Text != token.Text {
			t.Errorf("after %d minutes it lasts %s, not %s", minutes, got, want)
		}
	}

	c.expect("without a renewal", idle, false)
	c.expect("renewed", token, true)
	c.Ahead = 3 * time.Hour
	c.expect("at max_ttl", token, false)
}

func TestChildren(t *testing.T) {
	c := newCluster(t)
	parent := must(c.logIn())
	child := must(c.Child(t.Context(), parent, workload.Child{TTL: 20 * time.Hour, Roles: []string{"enroller"}, Renewable: true}))
	expect.Equal(t, "the child's MaySome(EncryptData)", child.MaySome(rbac.EncryptData), false)
	expect.Equal(t, "the child's MaySome(EnrolCertificates)", child.MaySome(rbac.EnrolCertificates), true)
	expect.Equal(t, "the child's end", child.Expires, parent.Expires)

	for _, role := range []string{"encrypt,key=orders", "encrypt", "administrator", "root"} {
		_, err := c.Child(t.Context(), child, workload.Child{Roles: []string{role}})
		expect.Error(t, "a grandchild with "+role, err, "must be subset of parent")
	}

	grandchild, sibling := must(c.Child(t.Context(), child, workload.Child{})), must(c.Child(t.Context(), parent, workload.Child{}))
	if grandchild.MaySome(rbac.EncryptData) {
		t.Error("ATTACK WORKED: a grandchild got back what its parent gave up")
	}
	if err := c.Revoke(t.Context(), child); err != nil {
		t.Fatal(err)
	}
	c.expect("the child of a revoked token", grandchild, false)
	c.expect("its sibling", sibling, true)

	c.Ahead = 30 * time.Minute
	if _, err := c.Renew(t.Context(), child, 0, nil); err == nil { // a renewal that was in progress on another node
		c.expect("renewed after its revocation", child, false)
	}

	c.Ahead = time.Hour
	c.expect("after the end of its parent", sibling, false)
}

func TestChildOfTheAdminTokenCannotLookWeaker(t *testing.T) {
	parent := &workload.Token{Kind: admin.ByAdminToken}
	_, err := logintest.New(t).Child(t.Context(), parent, workload.Child{Roles: []string{}})
	expect.Error(t, "a child without roles", err, "all its rights")
}

func TestRevocation(t *testing.T) {
	c := newCluster(t)
	token := must(c.logIn())
	c.setRoles(webRole + `, "other": {"namespaces": ["blog"], "service_accounts": ["*"]}`)
	c.expect("after another role was added", token, true)

	c.setRoles(strings.Replace(webRole, `"shop", `, "", 1))
	c.expect("after its role has changed", token, false)
	c.setRoles(webRole)

	for scope, ends := range map[string]bool{
		"*": true, "login:k8s": true, "login:k8s/web": true, "login:k8s/web/shop/api": true, "login:k8s/web/shop/db": false,
		"login:cert": false, "login:k8s/web/*": true,
	} {
		token := must(c.logIn())
		if err := c.RevokeScope(t.Context(), admin.Principal{Kind: admin.ByAdminToken}, scope, "leaked"); err != nil {
			t.Fatal(err)
		}
		c.expect(scope, token, !ends)
	}

	for _, scope := range []string{"", "k8s", "login:k9s", "login:k8s/wbe", "login:k8s/w*", "login:k8s/web/shop/*"} {
		err := c.RevokeScope(t.Context(), admin.Principal{Kind: admin.ByAdminToken}, scope, "leaked")
		expect.Error(t, fmt.Sprintf("RevokeScope(%q), which ends nothing", scope), err, "name a login, role or service account that exists")
	}

	err := c.RevokeScope(t.Context(), admin.Principal{Kind: admin.ByAdminToken}, "admin-token", "leaked")
	expect.Error(t, "RevokeScope(admin-token), which would leave that token", err, "service-account revoke admin-token")
}

func TestTheClockJumps(t *testing.T) {
	c := newCluster(t)
	c.issuer.Claims["exp"] = time.Now().AddDate(2, 0, 0).Unix()
	revoked, kept := must(c.logIn()), must(c.logIn())
	err := c.Revoke(t.Context(), revoked)
	c.Ahead = 365 * 24 * time.Hour
	early := must(c.logIn())
	if err := errors.Join(err, c.Revoke(t.Context(), must(c.logIn()))); err != nil { // which removes rows that seem old
		t.Fatalf("revoking a token now, and one a year ahead: %v", err)
	}

	c.Ahead = 0
	c.expect("issued a year ahead", early, false)
	c.expect("revoked before", revoked, false)
	c.expect("issued before", kept, true)
}

func TestAppRole(t *testing.T) {
	c := newCluster(t)
	account := admin.Principal{Kind: admin.ByServiceAccount, Name: "deploy", Owner: "officer:ada", Expires: time.Now().
		Add(10 * time.Minute),
		Assignments: []rbac.Assignment{{Role: rbac.Signer}, {Role: rbac.Encrypter}}}
	c.Accounts["secret"] = account
	for _, p := range []workload.Proof{{RoleID: "deploy"}, {RoleID: "other", SecretID: "secret"}, {SecretID: "secret"}} {
		token, err := c.LogIn(t.Context(), "approle", p)
		expect.Error(t, fmt.Sprintf("LogIn with %+v", p), err, "invalid role or secret ID")
		if token != nil {
			t.Errorf("LogIn with %+v returns a token, want none", p)
		}
	}

	token := must(c.LogIn(t.Context(), "approle", workload.Proof{RoleID: "deploy", SecretID: "secret\n"}))
	expect.Equal(t, "the token's requester", token.Requester(), account.Requester())
	if token.Expires.After(account.Expires) {
		t.Errorf("the token ends at %s, want no later than its account at %s", token.Expires, account.Expires)
	}
	_, err := c.LogIn(t.Context(), "approle", workload.Proof{RoleID: "deploy", SecretID: token.Text})
	expect.Error(t, "LogIn with a short token as the secret", err, "invalid role or secret ID")

	account.Assignments = account.Assignments[:1]
	c.Accounts["secret"] = account
	if must(c.Principal(t.Context(), token.Text)).MaySome(rbac.EncryptData) {
		t.Error("the token keeps a role that its account has lost")
	}

	delete(c.Accounts, "secret")
	c.expect("of a revoked account", token, false)
}

var badLogins = map[string]string{
	`{}`:                                     "method must be",
	`{"method": "approle", "path": "token"}`: "taken",
	`{"method": "approle", "path": "a/../b"}`:                                                        "path must be",
	`{"method": "approle", "ttl": "2d"}`:                                                             "at most 1d",
	`{"method": "approle", "ttl": "2h", "max_ttl": "1h"}`:                                            "longer than",
	`{"method": "cert", "roles": {"a": {}}}`:                                                         "only path",
	`{"method": "jwt", "roles": {"a": null}}`:                                                        "empty",
	`{"method": "jwt", "roles": {"a": {}}}`:                                                          "claims is empty",
	`{"method": "jwt", "roles": {"a": {"claims": {"sub": ["*"]}}}}`:                                  "list values",
	`{"method": "jwt", "roles": {"a": {"claims": {"sub": ["x"]}}}}`:                                  "issuer is missing",
	`{"method": "jwt", "roles": {"a": {"claims": {"sub": ["x"]}, "grants": ["crypto-officer"]}}}`:    "cannot have the role",
	`{"method": "jwt", "issuer": "x", "keys": ["junk"], "roles": {"a": {"claims": {"sub": ["x"]}}}}`: "keys[0]",
	`{"method": "kubernetes", "roles": {"a": {"namespaces": ["a"]}}}`:                                "list namespaces",

	`{"method": "jwt", "roles": {"a": {"claims": {"sub": ["**"]}, "glob": true}}}`:                                "list values",
	`{"method": "jwt", "keys_url": "https://a", "bearer_file": "/pin", "roles": {"a": {"claims": {"a": ["b"]}}}}`: "issuer is missing",

	`{"method": "kubernetes", "keys_url": "https://a", "roles": {` + webRole + `}}`:                "issuer is missing",
	`{"method": "kubernetes", "roles": {"a": {"namespaces": ["a,b"], "service_accounts": ["*"]}}}`: "one in each item",
}

func TestLoginsThatCannotWork(t *testing.T) {
	for text, want := range badLogins {
		_, err := workload.ReadLogin("x", []byte(text))
		expect.Error(t, "ReadLogin of "+text, err, want)
	}
}

func FuzzReadLogin(f *testing.F) {
	f.Add(`{"method": "kubernetes", "issuer": "https://cluster.example", "roles": {` + webRole + `}}`)
	for text := range badLogins {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		l, err := workload.ReadLogin("x", []byte(text))
		if err != nil {
			return
		}
		for name, r := range l.Roles {
			if lifetime := l.Lifetime(r); lifetime.TTL <= 0 || lifetime.TTL > lifetime.MaxTTL ||
				admin.CheckProgramRoles(r.Assignments()) != nil {
				t.Errorf("role %s: %+v", name, r)
			}
		}
	})
}

func TestUnchangedLoginKeepsItsFetchedKeys(t *testing.T) {
	c := newCluster(t)
	policies := c.Config.Policies
	c.Config.Policies = stub.Policies(func(ctx context.Context) (*policy.Set, error) { return must(policies.InForce(ctx)).With(), nil })
	c.Service = workload.New(c.Config)

	must(c.logIn())
	asked := c.issuer.Asked()
	must(c.logIn())
	expect.Equal(t, "the requests to the issuer", c.issuer.Asked(), asked)
}

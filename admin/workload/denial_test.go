package workload_test

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
)

func TestLogInNeedsAUsableLoginARoleAndAToken(t *testing.T) {
	c := newCluster(t)
	jwt := c.issuer.Token()

	for _, attempt := range []struct{ path, role, jwt, reason string }{
		{"k8s", "web", jwt, ""},
		{"other", "web", jwt, "there is no login at auth/other"},
		{"k8s", "", jwt, "role is missing"},
		{"k8s", "db", jwt, "invalid role name"},
		{"k8s", "web", "", "jwt is missing"},
	} {
		_, err := c.LogIn(t.Context(), attempt.path, workload.Proof{Role: attempt.role, JWT: attempt.jwt})
		expect.Outcome(t, "LogIn", err, attempt.reason)
	}

	c.setRoles(strings.Replace(webRole, "enroller", "administrator", 1))
	_, err := c.logIn()
	expect.Error(t, "LogIn under an invalid policy", err, "cannot use the login")
}

func TestTokenLifetimeOfARoleIsLimited(t *testing.T) {
	const login = `{"method": "jwt", "issuer": "https://ci.example", "roles": {"a": {"claims": {"sub": ["x"]}, "ttl": %q}}}`
	for ttl, reason := range map[string]string{"1d": "", "2d": "at most 1d"} {
		_, err := workload.ReadLogin("ci", fmt.Appendf(nil, login, ttl))
		expect.Outcome(t, "a ttl of "+ttl, err, reason)
	}
}

func TestRetiredAdminTokenAndItsChildrenAreDenied(t *testing.T) {
	c := newCluster(t)
	retired := false
	c.Config.AdminToken = func(token string) bool { return token == "admin" }
	c.Config.TokenOver = func(context.Context) (bool, error) { return retired, nil }
	c.Service = workload.New(c.Config)
	parent := must(c.Authenticate(t.Context(), "admin"))
	child := must(c.Child(t.Context(), parent, workload.Child{}))

	retired = true
	wantDenial(t, c, parent.Text, "unknown, revoked or expired")
	wantDenial(t, c, child.Text, "made from is revoked or expired")
}

func TestTokenIsDeniedOnceItsCertificateIsRevoked(t *testing.T) {
	c := newCluster(t)
	trusted := true
	c.Config.Trusted = func(context.Context, []byte) (bool, error) { return trusted, nil }
	c.Service = workload.New(c.Config)
	c.SetLogins(map[string]string{"cert": `{"method": "cert"}`})

	expires := time.Now().Add(time.Hour)
	c.Accounts["app"] = admin.Principal{Kind: admin.ByServiceAccount, Name: "app", Credential: "app", Expires: expires}
	client := func() (admin.Principal, *x509.Certificate, error) {
		return c.Accounts["app"], &x509.Certificate{Raw: []byte{1}, NotAfter: expires}, nil
	}
	token := must(c.LogIn(t.Context(), "cert", workload.Proof{Client: client}))

	trusted = false
	wantDenial(t, c, token.Text, "is revoked, or its key is blocked")
}

func TestTokenWithAValidMACMustBeWellFormed(t *testing.T) {
	c := newCluster(t)
	c.Secret.InDatabase = false
	token := must(c.logIn())

	for _, change := range []struct {
		member string
		value  any
		reason string
	}{
		{"s", "shop/api", ""},
		{"s", 7, "not issued by this CA"},
		{"p", nil, "not issued by this CA"},
	} {
		content := contentOf(token.Text)
		content[change.member] = change.value
		_, err := c.Authenticate(t.Context(), forge(c.Secret.Key, content))
		expect.Outcome(t, fmt.Sprintf("%s = %v", change.member, change.value), err, change.reason)
	}
}

func TestStoredCreatorHasOnlyValidProgramRoles(t *testing.T) {
	c := newCluster(t)
	who := must(c.logIn()).Principal

	for role, want := range map[string]error{
		"signer,key=release":     nil,
		"signer,unknown=release": admin.ErrAccessEnded,
		"administrator":          admin.ErrAccessEnded,
	} {
		// Without the name of a login, no policy limits the roles.
		origin := who.Origin()
		origin.Token.Login = ""
		origin.Token.Roles = []string{role}
		_, err := c.Creator(t.Context(), admin.Creator{Requester: who.Requester(), Origin: origin})
		expect.ErrorIs(t, role, err, want)
	}
}

func TestLoginWithoutAnIssuerAcceptsOnlyTokensWithoutOne(t *testing.T) {
	c := newCluster(t)
	key := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must(x509.MarshalPKIXPublicKey(c.issuer.Key.Public()))})
	const login = `{"method": "jwt", "keys": [%q], "roles": {"web": {"claims": {"sub": [%q]}}}}`
	c.SetLogins(map[string]string{"k8s": fmt.Sprintf(login, key, c.issuer.Claims["sub"])})

	_, err := c.logIn()
	denial, ok := errors.AsType[*workload.Denial](err)
	if !ok {
		t.Fatalf("LogIn with iss = %v, want a denial", err)
	}
	expect.Contains(t, "the cause", denial.Cause, "only tokens without iss")

	c.issuer.Claims["iss"] = nil
	_, err = c.logIn()
	expect.Outcome(t, "LogIn without iss", err, "")
}

func TestPodNeedsPlainNamesThatMatchItsSubject(t *testing.T) {
	c := newCluster(t)
	for _, pod := range []struct{ namespace, account, subject string }{
		{"shop", "web", "shop:other"},
		{"shop", "w*", "shop:w*"},
		{"shop:a", "web", "shop:a:web"},
	} {
		c.issuer.Claims["sub"] = "system:serviceaccount:" + pod.subject
		c.issuer.Claims["kubernetes.io"] = map[string]any{"namespace": pod.namespace, "serviceaccount": map[string]any{"name": pod.account}}
		_, err := c.logIn()
		expect.Error(t, pod.subject, err, "not the token of a Kubernetes service account")
	}
}

func TestLoginMustGiveEveryRoleOfItsToken(t *testing.T) {
	c := newCluster(t)
	c.Secret.InDatabase = false
	content := contentOf(must(c.logIn()).Text)
	_, err := c.Authenticate(t.Context(), forge(c.Secret.Key, content))
	expect.Outcome(t, "the unchanged roles", err, "")

	content["r"] = append(content["r"].([]any), "registration-officer")
	wantDenial(t, c, forge(c.Secret.Key, content), "login or role")
}

func TestRoleNeedsAValidNameAndValidGrants(t *testing.T) {
	const login = `{"method": "jwt", "issuer": "https://ci.example", "roles": {%q: {"claims": {"sub": ["x"]}, "grants": [%q]}}}`
	for _, c := range []struct {
		role, grant, reason string
		signs               bool
	}{
		{"a", "enroller", "", false},
		{"a", "signer,key=release", "", true},
		{"a/b", "enroller", "a/b", false},
		{"a", "other", `"other" is not one of`, false},
	} {
		l, err := workload.ReadLogin("ci", fmt.Appendf(nil, login, c.role, c.grant))
		expect.Outcome(t, c.role+" with "+c.grant, err, c.reason)
		expect.Equal(t, "IsForSigningJobs with "+c.grant, err == nil && l.IsForSigningJobs(), c.signs)
	}
}

// lastEntry remembers what was appended last.
type lastEntry struct {
	workload.Ledger
	fields map[audit.Tag]string
}

func (l *lastEntry) Append(ctx context.Context, e audit.Entry, changes ...audit.RowChange) (audit.Appended, error) {
	l.fields = map[audit.Tag]string{}
	for _, field := range e.Fields {
		l.fields[field.Tag] = string(field.Value)
	}
	return l.Ledger.Append(ctx, e, changes...)
}

func TestRevokeScopeRecordsWhoRevokedWhatAndWhy(t *testing.T) {
	cfg := newCluster(t).Config
	ledger := &lastEntry{Ledger: cfg.Ledger}
	cfg.Ledger = ledger

	err := workload.New(cfg).RevokeScope(t.Context(), admin.Principal{Kind: admin.ByOfficer, Name: "ada"}, "login:k8s", "leaked")
	expect.Outcome(t, "RevokeScope", err, "")
	expect.Equal(t, "the entry", ledger.fields, map[audit.Tag]string{
		audit.TagRequester: "officer:ada", audit.TagOutcome: "tokens-revoked", audit.TagReason: "login:k8s: leaked",
	})
}

func TestFetchedKeysAreNotCalledPasted(t *testing.T) {
	c := newCluster(t)
	c.issuer.Sign = func(input string) string { return idp.Signature(c.issuer.Other, input) }

	_, err := c.logIn()
	denied, ok := errors.AsType[*workload.Denial](err)
	if !ok || denied.Cause != "" {
		t.Errorf("LogIn with an unknown key = %#v, want a denial without a cause", err)
	}
}

func TestHolderWhoseNameCannotBeEncodedGetsNoToken(t *testing.T) {
	c := newCluster(t)
	c.Accounts["app"] = admin.Principal{Kind: admin.ByServiceAccount, Name: "app", Owner: "\xff", Credential: "app"}

	_, err := c.LogIn(t.Context(), "approle", workload.Proof{RoleID: "app", SecretID: "app"})
	expect.Error(t, "LogIn", err, "encoding a token")
}

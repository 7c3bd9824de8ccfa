package workload_test

import (
	"context"
	"crypto/x509"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/test/fake/stub"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/logintest"
)

// faultyStorage can fail to read the states of tokens.
type faultyStorage struct{ workload.Storage }

func (s faultyStorage) States(ctx context.Context, ids []string) (map[string]workload.State, error) {
	if err := inject.Point("reading states"); err != nil {
		return nil, err
	}
	return s.Storage.States(ctx, ids)
}

// faultyAccounts can fail to read service accounts.
type faultyAccounts struct{ logintest.Accounts }

func (a faultyAccounts) ByToken(ctx context.Context, token string) (admin.Principal, error) {
	if err := inject.Point("reading an account"); err != nil {
		return admin.Principal{}, err
	}
	return a.Accounts.ByToken(ctx, token)
}

func (a faultyAccounts) ByID(ctx context.Context, id string) (admin.Principal, error) {
	return a.ByToken(ctx, id)
}

func (faultyAccounts) List(context.Context) ([]admin.ServiceAccount, error) {
	return []admin.ServiceAccount{{Name: "app"}}, inject.Point("listing accounts")
}

// faultyService returns a second node, each of whose reads is an [inject.Point].
func (c *cluster) faultyService() *workload.Service {
	cfg := c.Config
	cfg.ServiceAccounts = faultyAccounts{c.Accounts}
	cfg.AdminToken = func(token string) bool { return token == "admin" }
	cfg.TokenOver = func(context.Context) (bool, error) { return false, inject.Point("reading the admin token's state") }
	cfg.Trusted = func(context.Context, []byte) (bool, error) { return true, inject.Point("reading a certificate") }
	cfg.Storage = faultyStorage{cfg.Storage}
	cfg.Secret = func(context.Context) (workload.Secret, error) { return c.Secret, inject.Point("reading the secret") }
	cfg.Policies = stub.Policies(func(ctx context.Context) (*policy.Set, error) {
		return must(c.Config.Policies.InForce(ctx)), inject.Point("reading the policies")
	})
	return workload.New(cfg)
}

func TestTokensReportEachFault(t *testing.T) {
	c := newCluster(t)
	ctx := inject.Ledger(t.Context())
	service := c.faultyService()

	var token *workload.Token
	eachFault := func(what string, operation func() (*workload.Token, error)) {
		t.Helper()
		err := inject.EachFault(t, what, func() error {
			next, err := operation()
			if err == nil {
				token = next
			}
			return err
		})
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}

	eachFault("LogIn", func() (*workload.Token, error) {
		return service.LogIn(ctx, inject.Name("k8s"), workload.Proof{Role: inject.Name("web"), JWT: inject.Name(c.issuer.Token())})
	})
	eachFault("Authenticate", func() (*workload.Token, error) { return service.Authenticate(ctx, inject.Name(token.Text)) })
	eachFault("Principal", func() (*workload.Token, error) {
		_, err := service.Principal(ctx, token.Text)
		return token, err
	})
	c.Ahead = 30 * time.Minute
	eachFault("Renew", func() (*workload.Token, error) { return service.Renew(ctx, token, 0, nil) })
	eachFault("Child", func() (*workload.Token, error) { return service.Child(ctx, token, workload.Child{}) })
	eachFault("Revoke", func() (*workload.Token, error) { return token, service.Revoke(ctx, token) })
	eachFault("RevokeScope", func() (*workload.Token, error) {
		return token, service.RevokeScope(ctx, admin.Principal{Kind: admin.ByAdminToken}, inject.Name("login:k8s"), "leaked")
	})
}

func TestTokenLimits(t *testing.T) {
	c := newCluster(t)
	token := must(c.logIn())
	authenticateAt := func(ahead time.Duration) error {
		c.Ahead = ahead
		_, err := c.Authenticate(t.Context(), token.Text)
		return err
	}
	expect.Boundary(t, "the age of a token", time.Hour-time.Second, time.Hour, authenticateAt)
	expect.Boundary(t, "a clock that is behind", -300*time.Second, -301*time.Second, authenticateAt)

	// A renewal is recorded only if it gains a tenth of the TTL.
	for _, step := range []struct{ ahead, gain time.Duration }{{6*time.Minute - time.Second, 0}, {6 * time.Minute, 6 * time.Minute}} {
		c.Ahead = step.ahead
		renewed := must(c.Renew(t.Context(), token, 0, nil))
		expect.Equal(t, "the gain of a renewal after "+step.ahead.String(), renewed.Expires.Sub(token.Expires), step.gain)
	}

	logInWith := func(lifetimes string) (*workload.Token, error) {
		c.setRoles(`"web": {"namespaces": ["shop"], "service_accounts": ["api"], "grants": ["enroller"], ` + lifetimes + `}`)
		return c.logIn()
	}
	for accepted, refused := range map[string]string{
		`"ttl": "86400s"`:                `"ttl": "86401s"`,
		`"max_ttl": "2764800s"`:          `"max_ttl": "2764801s"`,
		`"ttl": "60s", "max_ttl": "60s"`: `"ttl": "61s", "max_ttl": "60s"`,
	} {
		expect.Boundary(t, "a role", accepted, refused, func(lifetimes string) error {
			_, err := logInWith(lifetimes)
			return err
		})
	}
	expect.Equal(t, "whether a token is renewable if ttl is max_ttl", must(logInWith(`"ttl": "1h", "max_ttl": "1h"`)).Renewable, false)
}

func errorOf[T any](_ T, err error) error { return err }

func TestEveryKindOfLoginReportsEachFault(t *testing.T) {
	c := newCluster(t)
	ctx := inject.Ledger(t.Context())
	service := c.faultyService()
	eachFault := func(what string, operation func() error) {
		t.Helper()
		expect.Outcome(t, what, inject.EachFault(t, what, operation), "")
	}

	pod := must(c.logIn()).Principal
	for what, origin := range map[string]admin.Origin{"Creator": pod.Origin(), "Creator by its name": {}} {
		eachFault(what, func() error {
			return errorOf(service.Creator(ctx, admin.Creator{Requester: pod.Requester(), Origin: origin}))
		})
	}
	eachFault("Failures", func() error { return errorOf(service.Failures(ctx)) })
	eachFault("Record", func() error { return errorOf(service.Record(ctx, workload.Refusal{})) })

	expires := time.Now().Add(time.Hour)
	c.Accounts["secret"] = admin.Principal{Kind: admin.ByServiceAccount, Name: "app", Credential: "secret", Expires: expires}
	for _, token := range []string{"admin", "secret"} {
		eachFault("Authenticate with "+token, func() error { return errorOf(service.Authenticate(ctx, token)) })
	}
	eachFault("AppRole", func() error {
		return errorOf(service.LogIn(ctx, "approle", workload.Proof{RoleID: "app", SecretID: "secret"}))
	})

	job(c.issuer)
	c.issuer.Claims["repository_id"] = "17"
	c.SetLogins(map[string]string{"cert": `{"method": "cert"}`, "app": signingLogin(c.issuer, "example/app")})
	eachFault("Exchange", func() error { return errorOf(service.Exchange(ctx, c.issuer.Token(), "")) })

	client := func() (admin.Principal, *x509.Certificate, error) {
		return c.Accounts["secret"], &x509.Certificate{Raw: []byte{1}, NotAfter: expires}, inject.Point("reading the client")
	}
	eachFault("LogIn by certificate", func() error { return errorOf(service.LogIn(ctx, "cert", workload.Proof{Client: client})) })
	eachFault("RevokeScope", func() error { return service.RevokeScope(ctx, pod, "machine:app", "leaked") })
}

package workload_test

import (
	"context"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/test/fake/stub"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// faultyStorage can fail to read the states of tokens.
type faultyStorage struct{ workload.Storage }

func (s faultyStorage) States(ctx context.Context, ids []string) (map[string]workload.State, error) {
	if err := inject.Point("reading states"); err != nil {
		return nil, err
	}
	return s.Storage.States(ctx, ids)
}

func TestTokensReportEachFault(t *testing.T) {
	c := newCluster(t)
	ctx := inject.Ledger(t.Context())

	cfg := c.Config
	cfg.Storage = faultyStorage{cfg.Storage}
	cfg.Secret = func(context.Context) (workload.Secret, error) { return c.Secret, inject.Point("reading the secret") }
	cfg.Policies = stub.Policies(func(ctx context.Context) (*policy.Set, error) {
		return must(c.Config.Policies.InForce(ctx)), inject.Point("reading the policies")
	})
	service := workload.New(cfg)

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

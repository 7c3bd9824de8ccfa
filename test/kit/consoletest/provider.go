package consoletest

import (
	"context"
	"fmt"
	neturl "net/url"
	"time"

	"chancery/admin/oidc"
	"chancery/api/rbac"
)

// fakeProvider vouches for one person.
type fakeProvider struct{ state string }

func (p *fakeProvider) Start(_ context.Context, now time.Time, _ bool) (string, oidc.Flow, error) {
	return "https://idp.example/authorize", oidc.Flow{State: p.state, Nonce: "n", Verifier: "v", Begun: now.Unix()}, nil
}

func (p *fakeProvider) Finish(_ context.Context, now time.Time, f oidc.Flow, q neturl.Values) (oidc.Person, error) {
	if q.Get("state") != f.State {
		return oidc.Person{}, fmt.Errorf("%w: the answer belongs to another sign-in", oidc.ErrRefused)
	}
	return oidc.Person{Subject: "u-17", Roles: []rbac.Assignment{{Role: rbac.RegistrationOfficer}}, At: now}, nil
}

func (p *fakeProvider) Fingerprint() [32]byte { return [32]byte{1} }

// WithProvider gives a fixture an OpenID provider.
func WithProvider(f *Fixture, c *Backend) { c.Provider = &fakeProvider{"state"} }

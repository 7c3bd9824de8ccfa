package health

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/enrol"
	"chancery/internal/ops/notices"
)

// LoginFails is about a login of programs.
var LoginFails = &Kind{Name: "login-fails", Job: Certificates, Event: notices.IssuanceStopped}

// readPrograms reads the logins, and adds a route for each role of a mount.
func (p *Parts) readPrograms(ctx context.Context, s *Stored, set *policy.Set, profiles map[string]*certprofile.Profile) (err error) {
	if s.Logins, err = p.Logins(ctx); err != nil {
		return err
	}
	registry := p.Authority.Registry
	for _, m := range enrol.MountsOf(set, false) {
		if m.Broken != nil {
			s.Routes = append(s.Routes, Route{Mount: "mount " + m.Name, Err: m.Broken})
		}
		for _, name := range m.RoleNames() {
			r := routeOf(ctx, registry, m, m.Roles[name], profiles[m.Roles[name].Profile])
			r.Mount = "mount " + m.Name + " role " + name
			s.Routes = append(s.Routes, r)
		}
		if i := m.Intermediate; i != nil {
			r := Route{Mount: "mount " + m.Name + " intermediate", Profile: ca.BriefCAProfile, Validity: i.MaxTTL.Std()}
			if r.Issuer, r.Err = ca.ServingIssuer(ctx, registry, i.Issuer); r.Err == nil {
				r.Err = ca.MaySignBriefCAs(registry, i.Approval())
			}
			s.Routes = append(s.Routes, r)
		}
	}
	return nil
}

func routeOf(ctx context.Context, registry *ca.Registry, m *enrol.Mount, role *enrol.Role, profile *certprofile.Profile) Route {
	r := Route{Profile: role.Profile}
	if profile == nil {
		r.Err = fmt.Errorf("there is no profile %q", role.Profile)
		return r
	}
	r.Validity = profile.Validity.Std()
	if role.MaxTTL != 0 {
		r.Validity = min(r.Validity, role.MaxTTL.Std())
	}
	if r.Err = role.CheckProfile(profile); r.Err != nil {
		return r
	}
	issuer := m.Issuer
	if issuer != "" {
		issuer, _ = ca.ServingIssuer(ctx, registry, issuer) // it fails only without a name
	}
	route, err := registry.Route(profile, issuer)
	r.Issuer = route.Issuer
	r.Err = err
	return r
}

func (j *judge) logins() {
	for _, name := range slices.Sorted(maps.Keys(j.Logins)) {
		j.add(Finding{
			Kind: LoginFails, Severity: Broken, Subject: name,
			Text:   say("The login %s cannot get the keys of its issuer: %s", name, j.Logins[name]),
			Cure:   say("Check that the issuer answers, and may be reached. Otherwise paste its keys into the login's policy"),
			Public: "a login of programs cannot get the keys of its issuer",
		})
	}
}

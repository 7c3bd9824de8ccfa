package mounts

import (
	"context"
	"maps"
	"slices"

	"chancery/audit"
	"chancery/ca"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// LoginFails reports that a workload login cannot fetch the public keys of its identity provider. See
// docs/operating/service-accounts.md.
var LoginFails = &healthcheck.Kind{Name: "login-fails", Job: healthcheck.Certificates, Event: event.IssuanceStopped}

// API describes what Vault's API serves besides the mounts, as far as the health check must know it.
type API struct {
	// LoginFailures is [workload.Service.Failures].
	LoginFailures func(context.Context) (map[string]error, error)
	// Purposes are the purposes of the keys of other features that programs can use through the API.
	Purposes []audit.Purpose
	// LoginsOn says whether [feature.Logins] is on, which it can be without the rest of the API.
	LoginsOn bool
}

// health checks the logins and the mounts.
type health struct {
	api API
	ca  *ca.Authority
}

func (s *Service) healthCheck(api API) healthcheck.Check {
	h := health{api: api, ca: s.cfg.CA}
	return healthcheck.Check{Gather: h.collect, Guard: h.collectLogins, Used: h.mayBeUsed}
}

// mayBeUsed reports whether there is a key that programs can use through the API. That takes neither a login nor a mount, and nothing
// records by which API a key was used. Advice to turn the feature off must not stop those programs.
func (h health) mayBeUsed(_ context.Context, setup *healthcheck.Setup) (bool, error) {
	isServed := func(k hsmstore.KeyInfo) bool { return slices.Contains(h.api.Purposes, k.Purpose) }
	return slices.ContainsFunc(setup.Keys, isServed), nil
}

func (h health) collect(ctx context.Context, setup *healthcheck.Setup) (healthcheck.Facts, error) {
	facts, err := h.collectLogins(ctx, setup)
	if err != nil {
		return healthcheck.Facts{}, err
	}

	for _, m := range MountsOf(setup.Policies, false) {
		facts.Routes = append(facts.Routes, h.routesOf(ctx, setup, m)...)
	}
	return facts, nil
}

func (h health) collectLogins(ctx context.Context, _ *healthcheck.Setup) (healthcheck.Facts, error) {
	if !h.api.LoginsOn {
		return healthcheck.Facts{}, nil
	}

	failures, err := h.api.LoginFailures(ctx)
	if err != nil {
		return healthcheck.Facts{}, err
	}
	return healthcheck.Facts{Evaluator: failingLogins(failures).evaluate}, nil
}

// routesOf returns a route for each role of a mount, and one for the CAs that it may sign.
func (h health) routesOf(ctx context.Context, setup *healthcheck.Setup, m *Mount) (routes []healthcheck.Route) {
	mount := "mount " + m.Name
	if m.Broken != nil {
		routes = append(routes, healthcheck.Route{Policy: mount, Err: m.Broken})
	}

	for _, name := range m.RoleNames() {
		role := m.Roles[name]
		r := setup.Route(ctx, m.Issuer, role.Profile, role.CheckProfile)
		r.Policy = mount + " role " + name
		if role.MaxTTL != 0 {
			r.Validity = min(r.Validity, role.MaxTTL.Std())
		}
		routes = append(routes, r)
	}

	if i := m.Intermediate; i != nil {
		r := healthcheck.Route{Policy: mount + " intermediate", Profile: ca.BriefCAProfile, Validity: i.MaxTTL.Std()}
		r.Issuer, r.Err = setup.Registry.ServingIssuer(ctx, i.Issuer)
		if r.Err == nil {
			r.Err = h.ca.Hierarchy.MaySignBriefCAs(i.Approval())
		}
		routes = append(routes, r)
	}
	return routes
}

// failingLogins says why logins refuse every program, by their names.
type failingLogins map[string]error

func (logins failingLogins) evaluate(*healthcheck.Present) (v healthcheck.Verdict) {
	for _, name := range slices.Sorted(maps.Keys(logins)) {
		v.Add(healthcheck.Finding{
			Kind: LoginFails, Severity: healthcheck.Broken, Subject: name,
			Text:   phrase.Of("The login %s cannot get the keys of its issuer: %s", name, logins[name]),
			Remedy: phrase.Of("Check that the issuer answers, and may be reached. Otherwise paste its keys into the login's policy"),
			Public: "a login of programs cannot get the keys of its issuer",
		})
	}
	return v
}

package acme

import (
	"context"
	"fmt"
	"slices"
	"time"

	"chancery/admin/policy"
	"chancery/feature/healthcheck"
)

// health checks the provisioners.
type health struct {
	records Inspector
	names   Names // of the default provisioner, until officers define it
}

func (s *Server) healthCheck() healthcheck.Check {
	h := health{records: s.cfg.Storage.Inspector, names: s.cfg.Names}
	return healthcheck.Check{Gather: h.collect, Used: h.hasAccount}
}

// hasAccount reports whether a client has registered.
func (h health) hasAccount(ctx context.Context, _ *healthcheck.Setup) (bool, error) {
	accounts, err := h.records.ACMEAccounts(ctx, Cursor{}, 1)
	if err != nil {
		return false, fmt.Errorf("reading ACME accounts: %w", err)
	}
	return len(accounts) > 0, nil
}

// collect returns a route for each profile that a provisioner offers.
func (h health) collect(ctx context.Context, setup *healthcheck.Setup) (healthcheck.Facts, error) {
	documents := setup.Policies.Kind(PolicyKind)
	_, defined := setup.Policies.Find(PolicyKind, DefaultProvisioner)
	if !defined {
		documents = append(documents, policy.Document{Name: DefaultProvisioner, JSON: []byte("{}")})
	}

	var facts healthcheck.Facts
	for _, d := range documents {
		builtIn := d.Name == DefaultProvisioner && !defined
		routes, err := h.routesOf(ctx, setup, d, builtIn)
		if err != nil {
			return healthcheck.Facts{}, err
		}
		facts.Routes = append(facts.Routes, routes...)
	}
	return facts, nil
}

// routesOf says for each profile of a provisioner which issuer would sign, or why none would. builtIn is true for the default
// provisioner as long as officers have not defined it.
func (h health) routesOf(ctx context.Context, setup *healthcheck.Setup, d policy.Document, builtIn bool) ([]healthcheck.Route, error) {
	name := "provisioner " + d.Name
	p, err := ReadProvisioner(d.Name, d.JSON)
	if err != nil {
		return []healthcheck.Route{{Policy: name, Err: err}}, nil
	}

	if p.Closed {
		return nil, nil
	}

	// An operator who lists names in the configuration file has set the built-in provisioner up.
	shipped := builtIn && len(h.names.Permit) == 0
	if builtIn {
		p.Names = h.names
	}

	var routes []healthcheck.Route
	for _, offered := range p.Offered() {
		r := healthcheck.Route{Policy: name, Profile: offered, Shipped: shipped, Err: fmt.Errorf("there is no profile %q", offered)}
		if profile := setup.Profiles[offered]; profile != nil {
			r.Validity = profile.Validity.Std()
			r.Issuer, r.Err = p.Route(profile, setup.FindRoute)
		}
		if p.Attestation != nil {
			r.RootsEnd = p.Attestation.RootsEnd()
		}

		// A built-in provisioner that cannot issue may have been closed on purpose. It is a fault only while it has clients.
		if r.Shipped && r.Err != nil {
			if r.InUse, err = h.hasClients(ctx, d.Name, r.Validity); err != nil {
				return nil, err
			}
		}
		routes = append(routes, r)
	}
	return routes, nil
}

// hasClients reports whether one of the newest orders got a certificate from a provisioner, which its client will want to renew.
//
// Only the newest 500 valid orders are read, so the health check can miss a blocked provisioner that is rarely used.
func (h health) hasClients(ctx context.Context, provisioner string, validity time.Duration) (bool, error) {
	newest, err := h.records.ACMESearchOrders(ctx, OrderFilter{Status: Valid}, Cursor{}, 500)
	if err != nil {
		return false, fmt.Errorf("reading ACME orders: %w", err)
	}

	willRenew := func(o Order) bool { return o.Provisioner == provisioner && time.Since(o.Created) < validity }
	return slices.ContainsFunc(newest, willRenew), nil
}

// OrderSearch is [Inspector.ACMESearchOrders].
type OrderSearch func(ctx context.Context, f OrderFilter, after Cursor, limit int) ([]Order, error)

// FailedLately counts the orders that were made in the last day and have failed, up to a limit.
func (search OrderSearch) FailedLately(ctx context.Context, now time.Time, limit int) (int, error) {
	failed, err := search(ctx, OrderFilter{Status: Invalid, Now: now}, Cursor{}, limit)
	if err != nil {
		return 0, fmt.Errorf("listing failed ACME orders: %w", err)
	}

	n := 0
	for _, o := range failed {
		if now.Sub(o.Created) < 24*time.Hour {
			n++
		}
	}
	return n, nil
}

package sshca

import (
	"context"
	"slices"
	"strings"
	"time"

	"chancery/feature/healthcheck"
	"chancery/internal/event"
	"chancery/internal/phrase"
)

// HostEnds reports that SSH hosts have not renewed their certificates. Once a certificate has expired, the state is broken until that
// host enrols again or is revoked, for at most 400 days. See docs/certificates/ssh.md.
var HostEnds = &healthcheck.Kind{Name: "ssh-host-ends", Job: healthcheck.Certificates, Event: event.Expiring}

func (s *Service) healthCheck() healthcheck.Check {
	return healthcheck.Check{
		Gather: s.collectHealth,
	}
}

// collectHealth returns a route for each signer that officers have put into force, and reads the hosts that are overdue.
func (s *Service) collectHealth(ctx context.Context, _ *healthcheck.Setup) (healthcheck.Facts, error) {
	all, err := s.CAs(ctx)
	if err != nil {
		return healthcheck.Facts{}, err
	}

	var routes []healthcheck.Route
	for _, c := range all {
		if c.Entry == 0 { // the built-in CA gets its keys with their first use
			continue
		}
		if c.Broken != nil {
			routes = append(routes, healthcheck.Route{Policy: "ssh " + c.Name, Err: c.Broken})
		}

		for _, signer := range c.Signers() {
			r := healthcheck.Route{Policy: "ssh " + c.Name + " " + string(signer.Type) + "s", KeyAlone: true}
			r.Key, r.Err = s.Check(ctx, signer)
			routes = append(routes, r)
		}
	}

	overdue, err := s.Overdue(ctx)
	if err != nil {
		return healthcheck.Facts{}, err
	}
	var hosts overdueHosts
	for _, c := range overdue {
		// Retiring a CA cuts off its hosts on purpose.
		if !slices.ContainsFunc(all, func(inForce *CA) bool { return inForce.Name == c.CA }) {
			continue
		}

		_, ends := Validity(c.Certificate)
		hosts = append(hosts, overdueHost{name: c.ValidPrincipals[0], ends: ends})
	}
	slices.SortFunc(hosts, func(a, b overdueHost) int { return a.ends.Compare(b.ends) })

	return healthcheck.Facts{Routes: routes, Evaluator: hosts.evaluate}, nil
}

// overdueHost is a host that should have renewed its certificate.
type overdueHost struct {
	name string
	ends time.Time
}

// overdueHosts are sorted by expiry.
type overdueHosts []overdueHost

// evaluate makes one finding for all overdue hosts, as one cause often stops many. A host whose certificate has expired stays in the
// finding until it has enrolled again or is revoked.
func (hosts overdueHosts) evaluate(now *healthcheck.Present) (v healthcheck.Verdict) {
	if len(hosts) == 0 {
		return v
	}

	expired := slices.IndexFunc(hosts, func(h overdueHost) bool { return h.ends.After(now.Now) })
	if expired < 0 {
		expired = len(hosts)
	}

	f := healthcheck.Finding{Kind: HostEnds, Subject: "ssh", Ends: hosts[0].ends}
	if expired == 0 {
		f.Severity = healthcheck.Warning
		f.Text = phrase.Of("SSH hosts that have not renewed their certificates: %d. From %s on, these expire first: %s",
			len(hosts), healthcheck.Date(hosts[0].ends), hosts.firstNames())
		f.Remedy = phrase.Of("Renew on the hosts, or revoke those that are gone: %s",
			"chancery ssh list --type host --ends-within 30d")
	} else {
		f.Severity = healthcheck.Broken
		f.Text = phrase.Of("SSH hosts whose certificates have expired: %d, among them %s. Others that have not renewed: %d",
			expired, hosts[:expired].firstNames(), len(hosts)-expired)
		f.Remedy = phrase.Of("Invite them again, or revoke those that are gone: %s",
			"chancery ssh list --type host --expired --ends-within 30d")
	}

	v.Add(f)
	return v
}

func (hosts overdueHosts) firstNames() string {
	var first []string
	for _, h := range hosts[:min(len(hosts), 5)] {
		first = append(first, h.name)
	}
	return strings.Join(first, ", ")
}

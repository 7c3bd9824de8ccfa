package devices

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery/audit"
	"chancery/enrol/intune"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/event"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// NoESTListener reports that devices cannot renew by EST, because `listen.est` is not set. See docs/certificates/devices.md.
var NoESTListener = &healthcheck.Kind{Name: "no-est-listener", Job: healthcheck.Certificates, Event: event.IssuanceStopped}

// Lapsed reports that a certificate that a device obtained by EST or SCEP, without a service account, has expired and was not replaced.
// The state is broken until the device enrols again, or the certificate is revoked, dismissed or archived. See
// docs/certificates/devices.md.
var Lapsed = &healthcheck.Kind{Name: "device-lapsed", Job: healthcheck.Certificates, Event: event.Expiring}

// Node holds what the health check must know of the server that it runs in.
type Node struct {
	ESTListener bool // the server has a listener that asks for client certificates

	// Key finds a key of the cluster in any state.
	Key func(name string) (*hsmstore.Key, error)
	// CheckRA tries what a request by SCEP does first, without signing; see scep.Server.CheckRA.
	CheckRA func(ctx context.Context, p *Provisioner, issuer string) error
	// Lapsed counts the certificates of some requesters that have expired without a successor or a revocation, and names a few.
	Lapsed func(ctx context.Context, requesters []string, now time.Time) (count int, first []string, err error)
}

// health checks the provisioners on one node.
type health struct {
	node   Node
	intune *intune.Client
	dev    bool // there is a built-in provisioner
	now    func() time.Time
}

func (s *Service) healthCheck(node Node) healthcheck.Check {
	return healthcheck.Check{
		Gather: health{node: node, intune: s.cfg.Intune, dev: s.cfg.Dev, now: s.cfg.Now}.collect,
	}
}

func (h health) collect(ctx context.Context, setup *healthcheck.Setup) (healthcheck.Facts, error) {
	var routes []healthcheck.Route
	var stranded withoutListener
	for _, p := range ProvisionersOf(setup.Policies, false) {
		routes = append(routes, h.routesOf(ctx, setup, p)...)
		if p.TakesClientCertificates() && !h.node.ESTListener {
			stranded = append(stranded, routeName(p))
		}
	}
	routes = append(routes, h.builtInSCEP(ctx, setup)...)

	for i := range routes {
		routes[i].Remedy = remedyOf(routes[i].Err)
	}

	lapsed, err := h.lapsedDevices(ctx, setup)
	if err != nil {
		return healthcheck.Facts{}, err
	}

	evaluate := func(now *healthcheck.Present) healthcheck.Verdict {
		v := stranded.evaluate(now)
		v.Findings = append(v.Findings, lapsed...)
		return v
	}
	return healthcheck.Facts{Routes: routes, Evaluator: evaluate}, nil
}

// lapsedDevices returns a finding for each provisioner in force whose devices have let their certificates expire. Such a device
// cannot renew, so it stays in the finding until it has enrolled again, or its certificate is revoked or dismissed.
func (h health) lapsedDevices(ctx context.Context, setup *healthcheck.Setup) (all []healthcheck.Finding, err error) {
	for _, p := range ProvisionersOf(setup.Policies, h.dev) {
		if p.Broken != nil {
			continue
		}

		count, first, err := h.node.Lapsed(ctx, p.Requesters(), h.now())
		if err != nil {
			return nil, fmt.Errorf("looking for devices whose certificates have expired: %w", err)
		}
		if count == 0 {
			continue
		}

		all = append(all, healthcheck.Finding{
			Kind: Lapsed, Severity: healthcheck.Broken, Subject: routeName(p),
			Text: phrase.Of("Devices of %s whose certificates have expired: %d, among them %s",
				routeName(p), count, audit.Text(strings.Join(first, ", "), 500)),
			Remedy: phrase.Of(
				"Enrol them again, and revoke the certificates of those that are gone, or dismiss them in the console: %s",
				"chancery cert list state:lapsed"),
		})
	}

	return all, nil
}

func routeName(p *Provisioner) string { return "enrolment " + p.Name }

// routesOf returns the route of a provisioner, and another for its SCEP if that can fail alone.
func (h health) routesOf(ctx context.Context, setup *healthcheck.Setup, p *Provisioner) (routes []healthcheck.Route) {
	r := healthcheck.Route{Err: p.Broken}
	if p.Broken == nil {
		r = setup.Route(ctx, p.Issuer, p.Profile, p.CheckProfile)
	}
	r.Policy = routeName(p)
	r.RootsEnd = p.RootsEnd()
	if r.Err != nil || !p.Serves(SCEP) {
		return []healthcheck.Route{r}
	}

	if len(p.Protocols) > 1 {
		routes = append(routes, r)
		r = healthcheck.Route{Policy: r.Policy + " by SCEP", Profile: r.Profile, Issuer: r.Issuer, Validity: r.Validity}
	}
	r.Key = p.SCEP.Key
	r.Err = h.checkSCEP(ctx, setup, p, r.Issuer)
	return append(routes, r)
}

// builtInSCEP returns a route for the provisioner of development only if its key gets no certificate. Nobody has set it up, and its
// key is created with the first request, so nothing else about it is a finding.
func (h health) builtInSCEP(ctx context.Context, setup *healthcheck.Setup) (routes []healthcheck.Route) {
	for _, p := range ProvisionersOf(setup.Policies, h.dev) {
		if p.Entry != 0 {
			continue
		}

		issuer := setup.Registry.IssuerFor(ctx, p.Profile, p.Issuer)
		if err := h.checkRA(ctx, p, issuer); err != nil {
			routes = append(routes, healthcheck.Route{Policy: routeName(p) + " by SCEP", Profile: p.Profile, Issuer: issuer, Err: err})
		}
	}

	return routes
}

// errRAKey means that the key of a provisioner's SCEP must be replaced.
var errRAKey = errors.New("its key cannot be certified")

// checkRA tries what a request by SCEP does first. A stopped key, a stopped issuer and an outage have their own findings.
func (h health) checkRA(ctx context.Context, p *Provisioner, issuer string) error {
	refused := refusal.As(h.node.CheckRA(ctx, p, issuer))
	switch {
	case refused == nil, refused.Code == refusal.IssuerUnavailable:
		return nil
	case refused.Code == refusal.BadPublicKey:
		return fmt.Errorf("%w: %s: %s", errRAKey, p.SCEP.Key, refused.Detail)
	}
	return refused
}

// intuneWait bounds how long a report waits for a login at Microsoft, which goes on without it.
const intuneWait = 2 * time.Second

func (h health) checkSCEP(ctx context.Context, setup *healthcheck.Setup, p *Provisioner, issuer string) error {
	key, err := h.node.Key(p.SCEP.Key) // its state is evaluated with the states of all keys
	if err != nil {
		return fmt.Errorf("there is no key %s; ask for it: chancery key create %[1]s --purpose envelope", p.SCEP.Key)
	}
	if err := p.CheckKeyPurpose(key.Purpose()); err != nil {
		return err
	}

	ofRA := setup.Profiles[RAProfile]
	if ofRA == nil || ofRA.Purpose != audit.PurposeEnvelope {
		return fmt.Errorf("profile %s must certify keys for %s", RAProfile, audit.PurposeEnvelope)
	}
	if _, err := setup.Registry.Route(ofRA, issuer); err != nil {
		return err
	}
	if err := h.checkRA(ctx, p, issuer); err != nil {
		return err
	}
	if p.Intune == nil {
		return nil
	}

	wait, cancel := context.WithTimeout(ctx, intuneWait)
	defer cancel()
	if err := h.intune.Check(wait, *p.Intune); err != nil {
		return fmt.Errorf("%w: %w", intune.ErrUnavailable, err)
	}
	return nil
}

// remedyOf says what to do about the error of a route, or nothing if correcting the policy is all that it takes.
func remedyOf(err error) phrase.Phrase {
	switch {
	case errors.Is(err, errRAKey):
		return phrase.Of("Generate another key, and name it as scep.key in the provisioner: %s",
			"chancery key create NAME --purpose envelope")
	case !errors.Is(err, intune.ErrUnavailable):
		return phrase.Phrase{}
	case errors.Is(err, intune.ErrSecret):
		return phrase.Of("Give this node the application's client secret, in the setting enrol.intune_secrets")
	case errors.Is(err, intune.ErrOutage):
		return phrase.Of("Check that this node can reach Microsoft's services, and that they are up")
	case errors.Is(err, intune.ErrLogin):
		return phrase.Of(
			"Compare the secret in enrol.intune_secrets, and the policy's tenant and client_id, with the application in Entra ID")
	}

	return phrase.Of(
		"In Entra ID, check the application's permissions, an administrator's consent to them, and the licence for Intune")
}

// withoutListener names the provisioners whose devices have certificates to show, while this node asks for none.
type withoutListener []string

func (names withoutListener) evaluate(*healthcheck.Present) (v healthcheck.Verdict) {
	for _, name := range names {
		v.Add(healthcheck.Finding{
			Kind: NoESTListener, Severity: healthcheck.Warning, Subject: name,
			Text:   phrase.Of("The devices of %s cannot show a certificate by EST, so they cannot renew", name),
			Remedy: phrase.Of("Add the setting listen.est and restart the server"),
		})
	}
	return v
}

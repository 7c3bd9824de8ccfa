package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/enrol/devices"
	"chancery/enrol/intune"
	"chancery/enrol/mounts"
	"chancery/feature/checkup"
	"chancery/internal/event"
	"chancery/internal/refusal"
)

// LoginFails is about a login of programs.
var LoginFails = &checkup.Kind{Name: "login-fails", Job: checkup.Certificates, Event: event.IssuanceStopped}

// DeviceRootEnds is about the roots that vouch for a provisioner's devices.
var DeviceRootEnds = &checkup.Kind{Name: "device-root-ends", Job: checkup.Certificates, Event: event.IssuerExpiring}

// NoESTListener is about devices that cannot renew.
var NoESTListener = &checkup.Kind{Name: "no-est-listener", Job: checkup.Certificates, Event: event.IssuanceStopped}

// readPrograms reads the logins, and adds a route for each role of a mount and each provisioner of devices.
func (p *Parts) readPrograms(ctx context.Context, s *Stored, set *policy.Set, profiles map[string]*certprofile.Profile) (err error) {
	if s.Logins, err = p.Logins(ctx); err != nil {
		return err
	}
	registry := p.Authority.Registry
	for _, m := range mounts.MountsOf(set, false) {
		if m.Broken != nil {
			s.Routes = append(s.Routes, checkup.Route{Mount: "mount " + m.Name, Err: m.Broken})
		}
		for _, name := range m.RoleNames() {
			role := m.Roles[name]
			r := routeOf(ctx, registry, m.Issuer, role.Profile, profiles, role.CheckProfile)
			if role.MaxTTL != 0 {
				r.Validity = min(r.Validity, role.MaxTTL.Std())
			}
			r.Mount = "mount " + m.Name + " role " + name
			s.Routes = append(s.Routes, r)
		}
		if i := m.Intermediate; i != nil {
			r := checkup.Route{Mount: "mount " + m.Name + " intermediate", Profile: ca.BriefCAProfile, Validity: i.MaxTTL.Std()}
			if r.Issuer, r.Err = registry.ServingIssuer(ctx, i.Issuer); r.Err == nil {
				r.Err = p.Authority.Hierarchy.MaySignBriefCAs(i.Approval())
			}
			s.Routes = append(s.Routes, r)
		}
	}
	s.Routes = append(s.Routes, p.deviceRoutes(ctx, set, profiles)...)
	return nil
}

// intuneWait bounds how long a report waits for a login at Microsoft, which goes on without it.
const intuneWait = 2 * time.Second

// deviceRoutes returns a route for each provisioner of devices, and another for its SCEP, which can fail alone.
func (p *Parts) deviceRoutes(ctx context.Context, set *policy.Set, profiles map[string]*certprofile.Profile) (routes []checkup.Route) {
	for _, d := range devices.ProvisionersOf(set, false) {
		r := checkup.Route{Err: d.Broken}
		if d.Broken == nil {
			r = routeOf(ctx, p.Authority.Registry, d.Issuer, d.Profile, profiles, d.CheckProfile)
		}
		r.Mount = "enrolment " + d.Name
		r.RootsEnd = d.RootsEnd()
		r.NoListener = d.TakesClientCertificates() && !p.ESTListener
		if r.Err == nil && d.Serves(devices.SCEP) {
			if len(d.Protocols) > 1 {
				routes = append(routes, r)
				r = checkup.Route{Mount: r.Mount + " by SCEP", Profile: r.Profile, Issuer: r.Issuer, Validity: r.Validity}
			}
			r.Key = d.SCEP.Key
			r.Err = p.checkSCEP(ctx, d, r.Issuer, profiles[devices.RAProfile])
		}
		routes = append(routes, r)
	}

	return append(routes, p.builtInSCEP(ctx, set)...)
}

// builtInSCEP returns a route for the provisioner of development only if its key gets no certificate. Nobody has set it up, and its
// key is created with the first request, so nothing else about it is a finding.
func (p *Parts) builtInSCEP(ctx context.Context, set *policy.Set) (routes []checkup.Route) {
	for _, d := range devices.ProvisionersOf(set, p.Dev) {
		if d.Entry != 0 {
			continue
		}

		issuer := p.Authority.Registry.IssuerFor(ctx, d.Profile, d.Issuer)
		if err := p.checkRA(ctx, d, issuer); err != nil {
			routes = append(routes, checkup.Route{Mount: "enrolment " + d.Name + " by SCEP", Profile: d.Profile, Issuer: issuer, Err: err})
		}
	}

	return routes
}

// errRAKey means that the key of a provisioner's SCEP must be replaced.
var errRAKey = errors.New("its key cannot be certified")

// checkRA tries what a request by SCEP does first. A stopped key, a stopped issuer and an outage have their own findings.
func (p *Parts) checkRA(ctx context.Context, d *devices.Provisioner, issuer string) error {
	refused := refusal.As(p.SCEP(ctx, d, issuer))
	switch {
	case refused == nil, refused.Code == refusal.IssuerUnavailable:
		return nil
	case refused.Code == refusal.BadPublicKey:
		return fmt.Errorf("%w: %s: %s", errRAKey, d.SCEP.Key, refused.Detail)
	}
	return refused
}

func (p *Parts) checkSCEP(ctx context.Context, d *devices.Provisioner, issuer string, ofRA *certprofile.Profile) error {
	key, err := p.HSM.KeyInAnyState(d.SCEP.Key) // its state is judged with those of all keys
	if err != nil {
		return fmt.Errorf("there is no key %s; ask for it: chancery key generate %[1]s --purpose envelope", d.SCEP.Key)
	}
	if err := d.CheckKeyPurpose(key.Purpose()); err != nil {
		return err
	}
	if ofRA == nil || ofRA.Purpose != audit.PurposeEnvelope {
		return fmt.Errorf("profile %s must certify keys for %s", devices.RAProfile, audit.PurposeEnvelope)
	}
	if _, err := p.Authority.Registry.Route(ofRA, issuer); err != nil {
		return err
	}
	if err := p.checkRA(ctx, d, issuer); err != nil {
		return err
	}
	if d.Intune == nil {
		return nil
	}

	wait, cancel := context.WithTimeout(ctx, intuneWait)
	defer cancel()
	if err := p.Intune(wait, *d.Intune); err != nil {
		return fmt.Errorf("%w: %w", intune.ErrUnavailable, err)
	}
	return nil
}

// routeCure says what to do about the error of a route.
func routeCure(err error) string {
	switch {
	case errors.Is(err, errRAKey):
		return checkup.Say("Generate another key, and name it as scep.key in the provisioner: %s",
			"chancery key generate NAME --purpose envelope")
	case !errors.Is(err, intune.ErrUnavailable):
		return checkup.Say("Correct the policy: %s", "chancery apply -f DIR")
	case errors.Is(err, intune.ErrSecret):
		return checkup.Say("Give this node the application's client secret, in the setting enrol.intune_secrets")
	case errors.Is(err, intune.ErrOutage):
		return checkup.Say("Check that this node can reach Microsoft's services, and that they are up")
	case errors.Is(err, intune.ErrLogin):
		return checkup.Say(
			"Compare the secret in enrol.intune_secrets, and the policy's tenant and client_id, with the application in Entra ID")
	}
	return checkup.Say("In Entra ID, check the application's permissions, an administrator's consent to them, and the licence for Intune")
}

// routeOf follows a profile, which must fit a policy, to the issuer that signs in the place of the named one.
func routeOf(
	ctx context.Context, registry *ca.Registry, issuer, name string,
	profiles map[string]*certprofile.Profile, fits func(*certprofile.Profile) error,
) checkup.Route {
	r := checkup.Route{Profile: name}
	profile := profiles[name]
	if profile == nil {
		r.Err = fmt.Errorf("there is no profile %q", name)
		return r
	}
	r.Validity = profile.Validity.Std()
	if r.Err = fits(profile); r.Err != nil {
		return r
	}
	if issuer != "" {
		issuer, _ = registry.ServingIssuer(ctx, issuer) // it fails only without a name
	}
	route, err := registry.Route(profile, issuer)
	r.Issuer = route.Issuer
	r.Err = err
	return r
}

func (j *judge) logins() {
	for _, name := range slices.Sorted(maps.Keys(j.Logins)) {
		j.add(checkup.Finding{
			Kind: LoginFails, Severity: checkup.Broken, Subject: name,
			Text:   checkup.Say("The login %s cannot get the keys of its issuer: %s", name, j.Logins[name]),
			Cure:   checkup.Say("Check that the issuer answers, and may be reached. Otherwise paste its keys into the login's policy"),
			Public: "a login of programs cannot get the keys of its issuer",
		})
	}
}

func deviceRootEnds(j *judge) {
	told := map[string]bool{} // a provisioner has a route for each profile
	for _, r := range j.Routes {
		if r.RootsEnd.IsZero() || !j.within(3*checkup.Horizon, r.RootsEnd) || told[nameOf(r)] {
			continue
		}
		told[nameOf(r)] = true
		f := checkup.Finding{
			Kind: DeviceRootEnds, Severity: checkup.Warning, Subject: nameOf(r), Ends: r.RootsEnd,
			Text: checkup.Say("A root that vouches for the devices of %s ends on %s", nameOf(r), checkup.Date(r.RootsEnd)),
			Cure: checkup.Say("Add its successor to the policy: %s", "chancery apply -f DIR"),
		}
		if j.within(0, r.RootsEnd) {
			f.Severity = checkup.Broken
			f.Text = checkup.Say("A root that vouches for the devices of %s expired on %s, so they are refused",
				nameOf(r), checkup.Date(r.RootsEnd))
			f.Public = "a root that vouches for devices has expired"
		}
		j.add(f)
	}
}

func missingListeners(j *judge) {
	for _, r := range j.Routes {
		if r.NoListener {
			j.add(checkup.Finding{
				Kind: NoESTListener, Severity: checkup.Warning, Subject: nameOf(r),
				Text: checkup.Say("The devices of %s cannot show a certificate by EST, so they cannot renew", nameOf(r)),
				Cure: checkup.Say("Add the setting listen.est and restart the server"),
			})
		}
	}
}

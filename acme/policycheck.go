package acme

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"reflect"
	"slices"
	"time"

	"chancery/acme/attest"
	"chancery/admin"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/internal/refusal"
)

// PolicyKind is the kind of policy that says what ACME clients get: a [Provisioner].
const PolicyKind = feature.ProvisionerPolicy

func policyKind() feature.PolicyKind {
	return feature.PolicyKind{
		Name:     PolicyKind,
		Folder:   "provisioners",
		Read:     feature.Reads(ReadProvisioner),
		Issuance: readIssuance,
		Implied:  func(name string) bool { return name == DefaultProvisioner },
		Example:  `{}`,
		Form: []feature.Field{
			{Path: "profile", Control: feature.OneLine, Values: "tls-server", Offers: feature.ProfileNames},
			{Path: "issuer", Control: feature.OneLine, Values: "issuing", Offers: feature.IssuerNames},
			{Path: "names.permit", Control: feature.Lines, Values: "example.internal"},
			{Path: "names.deny", Control: feature.Lines, Values: "admin.example.internal"},
			{Path: "names.private_only", Control: feature.Flag},
			{Path: "challenges", Control: feature.Ticks, Values: "http-01 dns-01 tls-alpn-01", AllIfNone: true},
			{Path: "external_account_required", Control: feature.Flag},
			{Path: "limits.orders_per_hour", Control: feature.Number, Values: "10000"},
			{Path: "limits.failures_per_hour", Control: feature.Number, Values: "1000"},
		},
	}
}

func readIssuance(name string, document []byte) (feature.Issuance, error) {
	p, err := ReadProvisioner(name, document)
	if err != nil {
		return feature.Issuance{}, err
	}
	return feature.Issuance{Issuer: p.Issuer, Default: p.Offered()[0], Profiles: p.Profiles}, nil
}

// ImpliedProvisioner returns the document of the default provisioner with these names, or nil once officers have defined it.
func (p Names) ImpliedProvisioner(set *policy.Set) ([]byte, error) {
	if _, defined := set.Find(PolicyKind, DefaultProvisioner); defined {
		return nil, nil
	}
	return json.Marshal(Provisioner{Names: p})
}

// review is a change of policies as ACME sees it.
type review struct {
	*feature.Review
	names Names // of the default provisioner, until officers define it
}

func (s *Server) checkPolicies(_ context.Context, change *feature.Review) error {
	r := review{change, s.cfg.Names}
	if err := r.checkProfilesStay(); err != nil {
		return err
	}
	return r.checkProvisioners()
}

func (s *Server) warnOfPolicies(_ context.Context, change *feature.Review, _ admin.Principal) (feature.Warnings, error) {
	r := review{change, s.cfg.Names}
	return feature.Warnings{
		Access:  r.admittedDevices(),
		Routes:  r.escapedConstraints(),
		Stopped: append(r.stoppedProvisioners(), r.droppedNames()...),
	}, nil
}

// checkProfilesStay refuses to take a profile out of force while a provisioner names it.
func (r review) checkProfilesStay() error {
	for _, c := range r.Changes {
		if c.Kind != ca.ProfilePolicy || feature.HasProfile(r.After, c.Name) {
			continue
		}
		for _, d := range r.Before.Kind(PolicyKind) {
			if !r.Changed(d.Kind, d.Name) && slices.Contains(feature.ReferencesIn(d.JSON).Profiles, c.Name) {
				return fmt.Errorf("profile %s is used by provisioner %s; change that first", c.Name, d.Name)
			}
		}
	}

	return nil
}

// checkProvisioners refuses a change that gives a provisioner whose every order would fail.
func (r review) checkProvisioners() error {
	for _, c := range r.Changes {
		if c.Kind != PolicyKind || c.Document == nil {
			continue
		}

		p, err := ReadProvisioner(c.Name, c.Document)
		if err != nil {
			return err
		}
		if err := r.checkOrders(r.After, p); err != nil && !r.movesBroken(c.Name, *p) {
			return fmt.Errorf("provisioner %s could issue nothing: %w", c.Name, err)
		}
	}

	return nil
}

// movesBroken reports whether a provisioner fails already and only gets another issuer. A rotation must not stop at that.
func (r review) movesBroken(name string, next Provisioner) bool {
	d, _ := r.Before.Find(PolicyKind, name)
	old, err := ReadProvisioner(name, d.JSON)
	if err != nil {
		return false
	}

	next.Issuer = old.Issuer
	return reflect.DeepEqual(*old, next) && r.checkOrders(r.Before, old) != nil
}

func provisionerNames(set *policy.Set) []string {
	names := []string{DefaultProvisioner}
	for _, d := range set.Kind(PolicyKind) {
		if d.Name != DefaultProvisioner {
			names = append(names, d.Name)
		}
	}
	return names
}

// stoppedProvisioners says which orders work now and would fail after a change. That may be meant, so it is not refused.
func (r review) stoppedProvisioners() (warnings []string) {
	for _, name := range provisionerNames(r.After) {
		old, next := r.provisioner(r.Before, name), r.provisioner(r.After, name)
		if old == nil || next == nil {
			continue
		}
		for _, profile := range next.Offered() {
			if err := r.checkProfile(r.After, next, profile); err != nil && r.checkProfile(r.Before, old, profile) == nil {
				warnings = append(warnings, fmt.Sprintf("provisioner %s would refuse every order with profile %s: %v", name, profile, err))
			}
		}
	}

	return warnings
}

// droppedNames warns of a first policy of the default provisioner that lacks the limits of acme.names, which it replaces.
func (r review) droppedNames() []string {
	if _, defined := r.Before.Find(PolicyKind, DefaultProvisioner); defined {
		return nil
	}

	next := r.provisioner(r.After, DefaultProvisioner)
	if next == nil {
		return nil
	}

	denied := func(name string) bool { return slices.Contains(next.Names.Deny, name) }
	opens := len(r.names.Permit) > 0 && len(next.Names.Permit) == 0
	if !opens && !slices.ContainsFunc(r.names.Deny, func(name string) bool { return !denied(name) }) {
		return nil
	}
	return []string{"the policy of the default provisioner replaces acme.names of the settings, and lacks its limits"}
}

// admittedDevices says which devices and roots a changed provisioner lets in.
func (r review) admittedDevices() (warnings []string) {
	for _, c := range r.Changes {
		if c.Kind != PolicyKind {
			continue
		}

		next, err := ReadProvisioner(c.Name, c.Document)
		if err != nil || next.Attestation == nil { // one that is removed lets nobody in
			continue
		}

		var earlier *Attestation
		if old := r.provisioner(r.Before, c.Name); old != nil {
			earlier = old.Attestation
		}
		warnings = append(warnings, next.Attestation.Warnings(c.Name, earlier, time.Now())...)
		for _, format := range attest.Formats {
			warnings = append(warnings, feature.UnusableRoots(c.Name, next.Attestation.Roots[format].Certificates, time.Now())...)
		}
	}

	return warnings
}

// provisioner returns one as a set of policies has it, or nil. The default one exists without a policy too.
func (r review) provisioner(set *policy.Set, name string) *Provisioner {
	d, defined := set.Find(PolicyKind, name)
	if !defined && name == DefaultProvisioner {
		return &Provisioner{Names: r.names}
	}

	p, err := ReadProvisioner(name, d.JSON)
	if err != nil {
		return nil
	}
	return p
}

// checkOrders returns why orders would fail under a set of policies, which have been checked one by one.
func (r review) checkOrders(set *policy.Set, p *Provisioner) error {
	for _, name := range p.Offered() {
		if err := r.checkProfile(set, p, name); err != nil && !refusal.Is(err, refusal.NotFound) { // a profile may list a future issuer
			return err
		}
	}
	return nil
}

// routeOf returns the way that a profile takes under a set of policies; issuer may be "".
func (r review) routeOf(set *policy.Set, name, issuer string) (ca.Route, error) {
	profile, err := r.Profile(set, name)
	if err != nil {
		return ca.Route{}, err
	}
	return r.RouteUnder(set)(profile, issuer)
}

// checkProfile is checkOrders for those with one profile.
func (r review) checkProfile(set *policy.Set, p *Provisioner, name string) error {
	profile, err := r.Profile(set, name)
	if err != nil {
		return err
	}

	issuer, err := p.Route(profile, r.RouteUnder(set))
	if err != nil {
		return err
	}

	var settings ca.IssuerSettings
	if d, ok := set.Find(ca.IssuerPolicy, issuer); ok && json.Unmarshal(d.JSON, &settings) == nil && settings.Closed {
		return fmt.Errorf("issuer %s is closed; leave the issuer out, or name another one", issuer)
	}
	return nil
}

// escapedConstraints names the profiles whose orders would go to an issuer without the name constraints that bind them now, or, for
// a profile that is newly offered, bind the provisioner's usual one. Those may be all that limits its names.
func (r review) escapedConstraints() (warnings []string) {
	for _, name := range provisionerNames(r.After) {
		old, next := r.provisioner(r.Before, name), r.provisioner(r.After, name)
		if old == nil || next == nil {
			continue
		}

		for _, profile := range next.Offered() {
			earlier := old.Offered()[0]
			if slices.Contains(old.Offered(), profile) {
				earlier = profile
			}

			was, err := r.routeOf(r.Before, earlier, old.Issuer)
			if err != nil {
				continue
			}
			if route, err := r.routeOf(r.After, profile, next.Issuer); err == nil && !keepsConstraints(route, was) {
				warnings = append(warnings, fmt.Sprintf("issuer %s lacks the name constraints of %s, so with profile %s "+
					"the clients of provisioner %s may get names that they are refused now", route.Issuer, was.Issuer, profile, name))
			}
		}
	}

	return warnings
}

func keepsConstraints(route, of ca.Route) bool {
	for _, wanted := range of.Constraints {
		if !slices.ContainsFunc(route.Constraints, func(c *certprofile.Constraints) bool { return reflect.DeepEqual(c, wanted) }) {
			return false
		}
	}
	return true
}

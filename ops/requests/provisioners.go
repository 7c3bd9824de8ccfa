package requests

import (
	"encoding/json/v2"
	"fmt"
	"reflect"
	"slices"
	"time"

	"chancery/acme"
	"chancery/acme/attest"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// checkProvisioners refuses a change that gives a provisioner whose every order would fail.
func (a Policies) checkProvisioners(now *policy.Set, changes []policy.Change) error {
	after := applied(now, changes)
	for _, c := range changes {
		if c.Kind != ProvisionerPolicy || c.Document == nil {
			continue
		}
		p, err := acme.ReadProvisioner(c.Name, c.Document)
		if err != nil {
			return err
		}
		if err := a.checkOrders(after, p); err != nil && !a.movesBroken(now, c.Name, *p) {
			return fmt.Errorf("provisioner %s could issue nothing: %w", c.Name, err)
		}
	}
	return nil
}

// movesBroken reports whether a provisioner fails already and only gets another issuer. A rotation must not stop at that.
func (a Policies) movesBroken(now *policy.Set, name string, next acme.Provisioner) bool {
	d, _ := now.Find(ProvisionerPolicy, name)
	old, err := acme.ReadProvisioner(name, d.JSON)
	if err != nil {
		return false
	}
	next.Issuer = old.Issuer
	return reflect.DeepEqual(*old, next) && a.checkOrders(now, old) != nil
}

func provisionerNames(set *policy.Set) []string {
	names := []string{acme.DefaultProvisioner}
	for _, d := range set.Kind(ProvisionerPolicy) {
		if d.Name != acme.DefaultProvisioner {
			names = append(names, d.Name)
		}
	}
	return names
}

// stoppedProvisioners says which orders work now and would fail after a change. That may be meant, so it is not refused.
func (a Policies) stoppedProvisioners(now *policy.Set, changes []policy.Change) (warnings []string) {
	after := applied(now, changes)
	for _, name := range provisionerNames(after) {
		old, next := a.provisioner(now, name), a.provisioner(after, name)
		if old == nil || next == nil {
			continue
		}
		for _, profile := range next.Offered() {
			if err := a.checkProfile(after, next, profile); err != nil && a.checkProfile(now, old, profile) == nil {
				warnings = append(warnings, fmt.Sprintf("provisioner %s would refuse every order with profile %s: %v", name, profile, err))
			}
		}
	}
	return warnings
}

// droppedNames warns of a first policy of the default provisioner that lacks the limits of acme.names, which it replaces.
func (a Policies) droppedNames(now *policy.Set, changes []policy.Change) []string {
	if _, defined := now.Find(ProvisionerPolicy, acme.DefaultProvisioner); defined {
		return nil
	}
	next := a.provisioner(applied(now, changes), acme.DefaultProvisioner)
	if next == nil {
		return nil
	}
	denied := func(name string) bool { return slices.Contains(next.Names.Deny, name) }
	opens := len(a.ACMENames.Permit) > 0 && len(next.Names.Permit) == 0
	if !opens && !slices.ContainsFunc(a.ACMENames.Deny, func(name string) bool { return !denied(name) }) {
		return nil
	}
	return []string{"the policy of the default provisioner replaces acme.names of the settings, and lacks its limits"}
}

// admittedDevices says which devices and roots a changed provisioner lets in.
func (a Policies) admittedDevices(now *policy.Set, changes []policy.Change) (warnings []string) {
	for _, c := range changes {
		if c.Kind != ProvisionerPolicy {
			continue
		}
		next, err := acme.ReadProvisioner(c.Name, c.Document)
		if err != nil || next.Attestation == nil { // one that is removed lets nobody in
			continue
		}
		var earlier *acme.Attestation
		if old := a.provisioner(now, c.Name); old != nil {
			earlier = old.Attestation
		}
		warnings = append(warnings, next.Attestation.Warnings(c.Name, earlier, time.Now())...)
		for _, format := range attest.Formats {
			warnings = append(warnings, unusableRoots(c.Name, next.Attestation.Roots[format].Certificates, time.Now())...)
		}
	}
	return warnings
}

// provisioner returns one as a set of policies has it, or nil. The default one exists without a policy too.
func (a Policies) provisioner(set *policy.Set, name string) *acme.Provisioner {
	d, defined := set.Find(ProvisionerPolicy, name)
	if !defined && name == acme.DefaultProvisioner {
		return &acme.Provisioner{Names: a.ACMENames}
	}
	p, err := acme.ReadProvisioner(name, d.JSON)
	if err != nil {
		return nil
	}
	return p
}

// checkOrders returns why orders would fail under a set of policies, which have been checked one by one.
func (a Policies) checkOrders(set *policy.Set, p *acme.Provisioner) error {
	for _, name := range p.Offered() {
		if err := a.checkProfile(set, p, name); err != nil && !refusal.Is(err, refusal.NotFound) { // a profile may list a future issuer
			return err
		}
	}
	return nil
}

// routesUnder returns [Policies.Route] with the default issuer of a set of policies.
func (a Policies) routesUnder(set *policy.Set) func(*certprofile.Profile, string) (ca.Route, error) {
	return func(profile *certprofile.Profile, issuer string) (ca.Route, error) {
		if d, ok := set.Find(ca.ServerPolicy, ca.ServerPolicy); ok && issuer == "" && len(profile.Issuers) == 0 {
			var server ca.ServerSettings
			if err := json.Unmarshal(d.JSON, &server); err != nil {
				return ca.Route{}, err
			}
			issuer = server.Issuer
		}
		return a.Route(profile, issuer)
	}
}

// routeOf returns the way that a profile takes under a set of policies; issuer may be "".
func (a Policies) routeOf(set *policy.Set, name, issuer string) (ca.Route, error) {
	profile, err := profileIn(set, name)
	if err != nil {
		return ca.Route{}, err
	}
	return a.routesUnder(set)(profile, issuer)
}

func profileIn(set *policy.Set, name string) (*certprofile.Profile, error) {
	profiles := ca.WithBuiltinProfiles(set.Kind(ca.ProfilePolicy))
	at := slices.IndexFunc(profiles, func(d policy.Document) bool { return d.Name == name })
	if at < 0 {
		return nil, fmt.Errorf("there is no profile %q", name)
	}
	return certprofile.Read(name, profiles[at].JSON)
}

// checkProfile is checkOrders for those with one profile.
func (a Policies) checkProfile(set *policy.Set, p *acme.Provisioner, name string) error {
	profile, err := profileIn(set, name)
	if err != nil {
		return err
	}
	issuer, err := p.Route(profile, a.routesUnder(set))
	if err != nil {
		return err
	}
	var settings ca.IssuerSettings
	if d, ok := set.Find(ca.IssuerPolicy, issuer); ok && json.Unmarshal(d.JSON, &settings) == nil && settings.Closed {
		return fmt.Errorf("issuer %s is closed; leave the issuer out, or name another one", issuer)
	}
	return nil
}

// applied returns the policies that would be in force after some changes.
func applied(now *policy.Set, changes []policy.Change) *policy.Set {
	docs := map[[2]string]policy.Document{}
	for _, d := range now.All() {
		docs[[2]string{d.Kind, d.Name}] = d
	}
	for _, c := range changes {
		docs[[2]string{c.Kind, c.Name}] = policy.Document{Kind: c.Kind, Name: c.Name, JSON: c.Document}
	}
	var list []policy.Document
	for _, d := range docs {
		if d.JSON != nil {
			list = append(list, d)
		}
	}
	return policy.NewSet(list...)
}

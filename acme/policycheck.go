package acme

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"chancery/acme/attest"
	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// PolicyKind is the kind of policy that says what ACME clients get: a [Provisioner].
const PolicyKind = feature.ProvisionerPolicy

func policyKind() feature.PolicyKind {
	return feature.PolicyKind{
		Name:          PolicyKind,
		Called:        phrase.Form("the ACME provisioner %s"),
		AdmitsClients: true,
		Folder:        "provisioners",
		Read:          feature.Reads(ReadProvisioner),
		Issuance:      readIssuance,
		Implied:       func(name string) bool { return name == DefaultProvisioner },
		Example:       `{}`,
		Form: []feature.Field{
			{Path: "profile", Control: feature.OneLine, Values: "tls-server", Templates: feature.ProfileNames},
			{Path: "issuer", Control: feature.OneLine, Values: "issuing", Templates: feature.IssuerNames},
			{Path: "names.permit", Control: feature.Lines, Values: "example.internal"},
			{Path: "names.deny", Control: feature.Lines, Values: "admin.example.internal"},
			{Path: "names.private_only", Control: feature.Flag},
			{Path: "challenges", Control: feature.Ticks, Values: "http-01 dns-01 tls-alpn-01", AllIfNone: true},
			{Path: "external_account_required", Control: feature.Flag},
			{Path: "closed", Control: feature.Flag},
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

// review is a proposed change of policies, which ACME checks before the officers vote on it.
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

func (s *Server) warnOfPolicies(ctx context.Context, change *feature.Review, by admin.Principal) (feature.Warnings, error) {
	r := review{change, s.cfg.Names}
	renewals, err := s.stoppedRenewals(ctx, r, by)
	if err != nil {
		return feature.Warnings{}, err
	}

	return feature.Warnings{
		Access:  slices.Concat(r.admittedDevices(), r.releasedNames()),
		Routes:  r.escapedConstraints(),
		Stopped: slices.Concat(r.stoppedProvisioners(), r.droppedNames(), renewals),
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
				return phrase.Errorf("profile %s is used by provisioner %s; change that first", c.Name, d.Name)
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
		if p.Closed {
			continue
		}
		if err := r.checkOrders(r.After, p); err != nil && !r.staysStopped(c.Name, p) && !r.onlyChangesIssuerOfBroken(c.Name, *p) {
			return fmt.Errorf("provisioner %s could issue nothing: %w", c.Name, err)
		}
	}

	return nil
}

// staysStopped reports whether server/names is all that stops a changed provisioner, and stops no profile that works now.
func (r review) staysStopped(name string, next *Provisioner) bool {
	old := r.provisioner(r.Before, name)
	if old == nil || !feature.OnlyNameListStops(r.After, func(set *policy.Set) error { return r.checkOrders(set, next) }) {
		return false
	}

	for i, profile := range next.Offered() {
		at := slices.Index(old.Offered(), profile)
		becomesDefault := i == 0 && at != 0
		wasStopped := at >= 0 && !becomesDefault && r.checkProfile(r.Before, old, profile) != nil
		if !wasStopped && r.checkProfile(r.After, next, profile) != nil {
			return false
		}
	}
	return true
}

// onlyChangesIssuerOfBroken reports whether a provisioner fails already, and the change only gives it another issuer. The
// rotation of an issuer makes such changes, and must not be refused because of a fault that it did not cause.
func (r review) onlyChangesIssuerOfBroken(name string, next Provisioner) bool {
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
func (r review) stoppedProvisioners() (warnings []phrase.Phrase) {
	for _, name := range provisionerNames(r.After) {
		old := r.provisioner(r.Before, name)
		next := r.provisioner(r.After, name)
		if old == nil || next == nil {
			continue
		}
		for _, profile := range next.Offered() {
			if err := r.checkProfile(r.After, next, profile); err != nil && r.checkProfile(r.Before, old, profile) == nil {
				warnings = append(warnings, phrase.Of("provisioner %s would refuse every order with profile %s: %v", name, profile, err))
			}
		}
	}

	return warnings
}

// stoppedRenewals warns of the certificates whose names their provisioner would no longer permit.
func (s *Server) stoppedRenewals(ctx context.Context, r review, by admin.Principal) ([]phrase.Phrase, error) {
	type versions struct{ old, next *Provisioner } // next is nil if it is removed
	changed := map[string]versions{}
	for _, name := range provisionerNames(r.Before) {
		old := r.provisioner(r.Before, name)
		next := r.provisioner(r.After, name)
		if old != nil && !reflect.DeepEqual(old, next) { // the change may be another provisioner's reservation
			changed[name] = versions{old, next}
		}
	}
	if len(changed) == 0 {
		return nil, nil
	}

	accounts := map[string]Account{}
	return r.StoppedRenewals(ctx, by, func(c *ca.Certificate) (string, error) {
		id, byACME := strings.CutPrefix(c.Requester, requester(""))
		if !byACME {
			return "", nil
		}

		if _, known := accounts[id]; !known {
			account, err := s.cfg.Storage.Accounts.ACMEAccount(ctx, id)
			if err != nil && !errors.Is(err, audit.ErrNotFound) {
				return "", fmt.Errorf("reading an ACME account: %w", err)
			}
			accounts[id] = account
		}

		account := accounts[id]
		p, affected := changed[account.Provisioner]
		for _, n := range c.Names {
			permittedNow := affected && p.old.permits(account, n)
			if permittedNow && (p.next == nil || !p.next.permits(account, n)) {
				return n.Value, nil
			}
		}
		return "", nil
	})
}

// releasedNames warns of reserved names that open provisioners could issue again.
func (r review) releasedNames() (warnings []phrase.Phrase) {
	before, _ := reservationsOf(r.Before) // the health check reports a provisioner that cannot be read
	after, _ := reservationsOf(r.After)

	for _, old := range before {
		released := slices.DeleteFunc(slices.Clone(old.Names), func(entry string) bool {
			return slices.ContainsFunc(after, func(next Reservation) bool { return slices.Contains(next.Names, entry) })
		})
		if len(released) > 0 {
			warnings = append(warnings, phrase.Of("no longer reserved for clients with an external account key of %s: %s",
				old.Provisioner, feature.Abbreviate(released)))
		}
	}
	return warnings
}

// droppedNames warns of a first policy of the default provisioner that lacks the limits of acme.names, which it replaces.
func (r review) droppedNames() []phrase.Phrase {
	if _, defined := r.Before.Find(PolicyKind, DefaultProvisioner); defined {
		return nil
	}

	next := r.provisioner(r.After, DefaultProvisioner)
	if next == nil {
		return nil
	}

	dropsPermit := len(r.names.Permit) > 0 && len(next.Names.Permit) == 0
	dropsDeny := slices.ContainsFunc(r.names.Deny, func(name string) bool { return !slices.Contains(next.Names.Deny, name) })
	if !dropsPermit && !dropsDeny {
		return nil
	}
	return []phrase.Phrase{
		phrase.Of("the policy of the default provisioner replaces acme.names of the configuration file, and lacks its limits"),
	}
}

// admittedDevices says which devices and roots a changed provisioner lets in.
func (r review) admittedDevices() (warnings []phrase.Phrase) {
	for _, c := range r.Changes {
		if c.Kind != PolicyKind {
			continue
		}

		next, err := ReadProvisioner(c.Name, c.Document)
		if err != nil { // a provisioner that is removed has no document, and lets nobody in
			continue
		}
		if next.Attestation == nil {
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

// provisioner returns a provisioner as a set of policies defines it, or nil. The default one exists without a policy too.
func (r review) provisioner(set *policy.Set, name string) *Provisioner {
	reserved, _ := reservationsOf(set) // the health check reports a provisioner that cannot be read
	d, defined := set.Find(PolicyKind, name)
	if !defined && name == DefaultProvisioner {
		return (&Provisioner{Names: r.names}).with(reserved)
	}

	p, err := ReadProvisioner(name, d.JSON)
	if err != nil {
		return nil
	}
	return p.with(reserved)
}

// checkOrders returns why orders would fail under a set of policies, which have been checked one by one.
func (r review) checkOrders(set *policy.Set, p *Provisioner) error {
	for _, name := range p.Offered() {
		// An issuer that is not found is not a fault: a profile may list an issuer that has yet to be created.
		if err := r.checkProfile(set, p, name); err != nil && !refusal.Is(err, refusal.NotFound) {
			return err
		}
	}
	return nil
}

// routeOf returns the issuer that would sign with a profile under a set of policies, and its constraints. issuer may be "".
func (r review) routeOf(set *policy.Set, name, issuer string) (ca.Route, error) {
	profile, err := r.Profile(set, name)
	if err != nil {
		return ca.Route{}, err
	}
	return r.RouteUnder(set)(profile, issuer)
}

// checkProfile returns why the provisioner's orders with one profile would fail under a set of policies.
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
	d, defined := set.Find(ca.IssuerPolicy, issuer)
	hasSettings := defined && json.Unmarshal(d.JSON, &settings) == nil
	if hasSettings && settings.Closed {
		return fmt.Errorf("issuer %s is closed; leave the issuer out, or name another one", issuer)
	}
	return nil
}

// escapedConstraints warns of each profile whose orders would move to an issuer that lacks the name constraints of the current
// one. These may be all that limits the provisioner's names.
func (r review) escapedConstraints() (warnings []phrase.Phrase) {
	for _, name := range provisionerNames(r.After) {
		old := r.provisioner(r.Before, name)
		next := r.provisioner(r.After, name)
		if old == nil || next == nil {
			continue
		}

		for _, profile := range next.Offered() {
			// A profile that is newly offered is compared with the provisioner's default profile.
			earlier := old.Offered()[0]
			if slices.Contains(old.Offered(), profile) {
				earlier = profile
			}

			was, err := r.routeOf(r.Before, earlier, old.Issuer)
			if err != nil {
				continue
			}
			if route, err := r.routeOf(r.After, profile, next.Issuer); err == nil && !keepsConstraints(route, was) {
				warnings = append(warnings, phrase.Of("issuer %s lacks the name constraints of %s, so with profile %s "+
					"the clients of provisioner %s may get names that they are refused now", route.Issuer, was.Issuer, profile, name))
			}
		}
	}

	return warnings
}

// keepsConstraints reports whether route has all the name constraints that the route named of has.
func keepsConstraints(route, of ca.Route) bool {
	for _, wanted := range of.Constraints {
		if !slices.ContainsFunc(route.Constraints, func(c *certprofile.Constraints) bool { return reflect.DeepEqual(c, wanted) }) {
			return false
		}
	}
	return true
}

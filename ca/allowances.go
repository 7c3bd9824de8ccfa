package ca

import (
	"cmp"
	"slices"
	"strings"

	"chancery/admin/policy"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/internal/dn"
	"chancery/internal/period"
)

// This file derives the signing limits of CAs from their policies. A policy that cannot be read allows nothing.

// IssuerFacts are what the signing limit of an issuer depends on, besides policies.
type IssuerFacts struct {
	Name, Key string
	Top       bool // no issuer here is above it
	Adopted   bool
	Offline   bool // its key is on an offline HSM
}

// Facts lists the facts of all issuers, by name.
func (reg *Registry) Facts() (all []IssuerFacts) {
	for _, i := range reg.All() {
		member, _ := i.key.Offline()
		offline := member != "" || i.key.AwaitsOfflineHSM()
		all = append(all, IssuerFacts{Name: i.name, Key: i.key.Name(), Top: i.IsTop(), Adopted: i.adoption != nil, Offline: offline})
	}
	return all
}

// settingsIn returns the settings of an issuer in a set of policies, or the defaults.
func settingsIn(set *policy.Set, issuer string) *IssuerSettings {
	d, _ := set.Find(IssuerPolicy, issuer)
	s, err := readSettings(d.JSON)
	if err != nil {
		return &IssuerSettings{}
	}
	return s
}

// Allowance returns the allowance of the issuer's key. A closed issuer keeps its allowance: a rotation closes it only after the ceremony
// for its successor, and it must work until then.
func (f IssuerFacts) Allowance(set *policy.Set) signlimit.Allowance {
	usual := IssuingCRLValidity
	switch {
	case f.Offline || f.Adopted: // the request to adopt an issuer does not say where its key is
		usual = offlineCRLValidity
	case f.Top:
		usual = rootCRLValidity
	}

	s := settingsIn(set, f.Name)
	validity := cmp.Or(s.CRL.Validity, period.Duration(usual))
	limited := len(NameLimitsIn(set).Permit) > 0
	return signlimit.Allowance{
		Keys:    []string{f.Key},
		PerHour: s.SigningLimit.Rate(),
		CA:      &signlimit.CA{Name: f.Name, Root: f.Top && !f.Adopted, CRLValidity: validity, UsesNameList: limited},
	}
}

// ResponderAllowances returns the allowances of the OCSP keys that issuers name, by these names. versions lists the versions of a key.
func ResponderAllowances(set *policy.Set, versions func(key string) []string) map[string]signlimit.Allowance {
	byKey := map[string]signlimit.Allowance{}
	for _, d := range set.Kind(IssuerPolicy) {
		o := settingsIn(set, d.Name).OCSP.withDefaults()
		if !o.Enabled {
			continue
		}

		a := signlimit.Allowance{
			Keys:    versions(o.Key),
			PerHour: signlimit.BulkRate + uint64(o.Live)*3600,
			OCSP:    &signlimit.OCSP{Validity: o.Validity},
		}
		if shared, isShared := byKey[o.Key]; isShared {
			a.PerHour += shared.PerHour
			a.OCSP.Validity = max(a.OCSP.Validity, shared.OCSP.Validity)
		}
		byKey[o.Key] = a
	}
	return byKey
}

// ProfileIn reads a profile as a set of policies has it, or as it is built in. It returns nil if there is none.
func ProfileIn(set *policy.Set, name string) *certprofile.Profile {
	d, _ := policy.NewSet(WithBuiltinProfiles(set.Kind(ProfilePolicy))...).Find(ProfilePolicy, name)
	p, _ := certprofile.Read(name, d.JSON)
	return p
}

// ProfileAllowances returns the allowances of every profile, by its name. A profile of CAs has none, because officers vote on each of those
// CAs. The built-in profiles of features that are off have allowances too, because a feature is turned on without a vote.
func ProfileAllowances(set *policy.Set) map[string][]signlimit.Allowance {
	own := set.Kind(ProfilePolicy)
	byName := map[string][]signlimit.Allowance{}
	for _, d := range WithBuiltinProfiles(own) {
		// The built-in profiles are parsed already, except the profiles to which BuiltinProfiles may have added an approval.
		p := certprofile.Builtin()[d.Name]
		if hasProfile(own, d.Name) || bypassesClientProfiles(d.Name) {
			p, _ = certprofile.Read(d.Name, d.JSON)
		}
		if p != nil {
			byName[d.Name] = allowancesOf(set, p)
		}
	}
	return byName
}

func allowancesOf(set *policy.Set, p *certprofile.Profile) (all []signlimit.Allowance) {
	if p.For(certprofile.Requests) {
		all = append(all, signlimit.Allowance{Certificates: p.BoundsOfRequests(), Approval: p.Approval})
	}
	if p.For(certprofile.ClusterKeys) {
		all = append(all, signlimit.Allowance{Certificates: boundsOfOwnKeys(p, organizationIn(set))})
	}

	for _, a := range all {
		a.Certificates.Issuers = withPredecessors(set, a.Certificates.Issuers)
	}
	return all
}

// boundsOfOwnKeys follows [Authority.prepareKey].
func boundsOfOwnKeys(p *certprofile.Profile, organization Organization) *signlimit.Certificates {
	c := p.Bounds()
	c.OwnKeys = true

	// The other attributes are the issuer's organization, or the attributes that its name constraints demand. Mail programs would take an
	// address there for a name.
	c.Subject.Deny = []string{signlimit.EmailAttribute + "=*"}
	title := dn.Name{{Type: dn.CN, Value: signlimit.CommonNameOfKey(p.Purpose, "*")}}
	if organization.Name != "" {
		// A pattern ends with its star. The signer itself checks the rest.
		pattern := strings.TrimSuffix(signlimit.CommonNameIn(organization.Name, "*"), ")")
		title = append(title, dn.Attribute{Type: dn.CN, Value: pattern})
	}
	c.Subject.Permit = append(certprofile.SubjectRuleTexts(title), "*")
	if p.Purpose == audit.PurposeCode {
		c.Names.Permit = []string{"uri:*"}
	}

	// A root certifies its own responder. For anything else, a profile must name it.
	c.Roots = len(c.Issuers) == 0 && p.Purpose == audit.PurposeOCSP
	return c
}

// withPredecessors adds the issuers whose successors are listed. The request for a rotation replaces an issuer in the profiles, and its
// signing limits come into force before the successor exists.
func withPredecessors(set *policy.Set, issuers []string) []string {
	all := slices.Clone(issuers)
	for _, d := range set.Kind(IssuerPolicy) {
		if slices.Contains(issuers, settingsIn(set, d.Name).Successor) && !slices.Contains(all, d.Name) {
			all = append(all, d.Name)
		}
	}

	// An earlier predecessor still signs if its successor is replaced during the overlap. The loop visits what it adds.
	for n := len(issuers); n < len(all); n++ {
		for _, d := range set.Kind(IssuerPolicy) {
			if s := settingsIn(set, d.Name); s.Successor == all[n] && s.Overlap != 0 && !slices.Contains(all, d.Name) {
				all = append(all, d.Name)
			}
		}
	}
	return all
}

// Allowance returns the allowance of the short-lived CAs which the approval covers, for up to a lifetime. It reports false if none can be
// signed.
func (a StandingApproval) Allowance(set *policy.Set, lifetime period.Duration) (signlimit.Allowance, bool) {
	p := ProfileIn(set, BriefCAProfile)
	if p == nil || len(a.Permit) == 0 {
		return signlimit.Allowance{}, false
	}
	limits, err := certprofile.ParseConstraints(a.Permit, a.Deny)
	if err != nil {
		return signlimit.Allowance{}, false
	}
	if p, err = p.WithLimits(limits); err != nil {
		return signlimit.Allowance{}, false
	}

	c := p.BoundsOfCAs()
	c.Lifetime = min(c.Lifetime, lifetime)

	// A closed issuer's successors serve in its place.
	c.Issuers = nil
	for next := a.Issuer; next != "" && !slices.Contains(c.Issuers, next); next = settingsIn(set, next).Successor {
		c.Issuers = append(c.Issuers, next)
	}
	c.Issuers = withPredecessors(set, c.Issuers)
	return signlimit.Allowance{Certificates: c}, true
}

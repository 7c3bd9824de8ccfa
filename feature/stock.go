package feature

import (
	"maps"
	"slices"

	"chancery/admin/policy"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature/request"
	"chancery/hsmstore/versions"
)

// Stock is all that signing limits are derived from: the policies, keys and issuers of a CA, as they are or as a request would leave them.
type Stock struct {
	Policies *policy.Set
	Keys     map[string]request.Key    // by name, each version by itself
	Issuers  map[string]ca.IssuerFacts // by name

	OfflineHSMs []string
	Dev         bool
}

// NewStock returns a Stock with some policies, and no keys or issuers.
func NewStock(policies *policy.Set) Stock {
	return Stock{Policies: policies, Keys: map[string]request.Key{}, Issuers: map[string]ca.IssuerFacts{}}
}

// After returns the stock once a request is carried out.
func (s Stock) After(e request.Effect) Stock {
	s.Policies = s.Policies.With(e.Policies...)

	s.Keys = maps.Clone(s.Keys)
	for _, k := range e.Keys {
		s.Keys[k.Name] = k
	}

	s.Issuers = maps.Clone(s.Issuers)
	for _, i := range e.Issuers {
		offline := slices.ContainsFunc(i.HSMs, func(hsm string) bool { return slices.Contains(s.OfflineHSMs, hsm) })
		s.Issuers[i.Name] = ca.IssuerFacts{Name: i.Name, Key: i.Key, Top: i.Root, Adopted: i.Adopted, Offline: offline}
	}
	return s
}

// KeysFor returns the keys of some purposes, each with the names of its versions.
func (s Stock) KeysFor(purposes ...audit.Purpose) map[string][]string {
	byOwner := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(s.Keys)) {
		if k := s.Keys[name]; slices.Contains(purposes, k.Purpose) {
			owner, _ := versions.Owner(s.Policies, name, k.Purpose, k.Algorithm)
			byOwner[owner] = append(byOwner[owner], name)
		}
	}
	return byOwner
}

// VersionsOf returns the names of the versions of a key that a policy names. If there is none yet, it is the name of the first.
func (s Stock) VersionsOf(key string, purpose audit.Purpose) []string {
	if names := s.KeysFor(purpose)[key]; names != nil {
		return names
	}
	return []string{key}
}

// Needs returns the allowances of all that a CA with these features signs.
func (l List) Needs(s Stock) signlimit.Needs {
	needs := signlimit.Needs{}
	for name, allowances := range ca.ProfileAllowances(s.Policies) {
		needs[ca.ProfilePolicy+" "+name] = allowances
	}
	for name, issuer := range s.Issuers {
		needs[ca.IssuerPolicy+" "+name] = []signlimit.Allowance{issuer.Allowance(s.Policies)}
	}
	if permit := ca.NameLimitsIn(s.Policies).Permit; len(permit) > 0 {
		needs[signlimit.NameListEntry] = []signlimit.Allowance{{NameList: certprofile.RuleTexts(permit)}}
	}

	responders := func(key string) []string { return s.VersionsOf(key, audit.PurposeOCSP) }
	for key, allowance := range ca.ResponderAllowances(s.Policies, responders) {
		needs["responder "+key] = []signlimit.Allowance{allowance}
	}

	for key, witnesses := range ca.WitnessedKeysIn(s.Policies).WithSuccessors(s.Policies, s.Issuers) {
		needs[signlimit.WitnessedEntry(key)] = []signlimit.Allowance{{Keys: []string{key}, Witnessed: &witnesses}}
	}

	for _, d := range l {
		if d.Allowances != nil {
			maps.Copy(needs, d.Allowances(s))
		}
	}
	return needs
}

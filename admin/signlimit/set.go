package signlimit

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"chancery/audit/cosign"
)

// Set holds signing limits that are ready for checks. It never changes. The nil Set stands for an installation without signing limits.
type Set struct {
	entries   Entries
	byKey     map[string][]*rule
	witnesses map[string]*cosign.Quorum // by the names of keys, without their versions
}

// Nothing allows no message that needs an allowance. It holds at a signer that has not been given any signing limits.
var Nothing = &Set{}

// rule is an allowance with the name of its entry, and with its texts parsed.
type rule struct {
	*Allowance
	entry        string
	certificates *certificateRule
	principals   *principalRules
	issuerNames  *certificateRule // of a CA; nil if it may certify any name
	witnesses    *cosign.Quorum
}

// NewSet refuses entries that this version does not wholly understand. It returns nil if there are none.
func NewSet(entries Entries) (*Set, error) {
	if len(entries) == 0 {
		return nil, nil
	}

	var all []*rule
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		rules, err := readEntry(name, entries[name])
		if err != nil {
			return nil, fmt.Errorf("the signing limit of %.100q: %w", name, err)
		}
		all = append(all, rules...)
	}

	nameList, err := readNameList(entries.nameList())
	if err != nil {
		return nil, fmt.Errorf("the signing limit of %q: %w", NameListEntry, err)
	}

	s := &Set{entries: entries, byKey: map[string][]*rule{}, witnesses: map[string]*cosign.Quorum{}}
	for _, r := range all {
		if r.witnesses != nil {
			s.witnesses[r.Keys[0]] = r.witnesses
			continue
		}

		if r.CA != nil && r.CA.UsesNameList {
			r.issuerNames = nameList
		}

		applying := []*rule{r}
		if r.CA != nil {
			applying = append(applying, certificatesOf(r.CA, all)...)
		}
		for _, key := range r.Keys {
			s.byKey[key] = append(s.byKey[key], applying...)
		}
	}
	return s, nil
}

// Entries returns the entries from which the set was made. They must not be changed.
func (s *Set) Entries() Entries {
	if s == nil {
		return nil
	}
	return s.entries
}

// maxVersion is far below 2^53, from where the canonical JSON of a request rounds numbers, and the next version would not be higher.
const maxVersion = 1 << 32

func readEntry(name string, e Entry) (rules []*rule, err error) {
	if e.Version == 0 {
		return nil, errors.New("it has no version")
	}
	if e.Version > maxVersion {
		return nil, fmt.Errorf("its version is above %d", maxVersion)
	}
	if err := checkWitnessedEntry(name, e.Allowances); err != nil {
		return nil, err
	}
	if err := checkNameListEntry(name, e.Allowances); err != nil {
		return nil, err
	}

	for _, a := range e.Allowances {
		if err := a.checkShape(); err != nil {
			return nil, err
		}

		r := &rule{Allowance: &a, entry: name}
		if a.Certificates != nil {
			r.certificates, err = readCertificateRule(a.Certificates)
		}
		if a.CA != nil && len(a.CA.Names) > 0 {
			r.issuerNames, err = readNameList(a.CA.Names)
		}
		if a.SSH != nil {
			r.principals, err = readPrincipalRules(a.SSH.Principals)
		}
		if a.Witnessed != nil {
			r.witnesses, err = a.Witnessed.read(a.Keys[0])
		}
		if err != nil {
			return nil, err
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// certificatesOf returns the allowances for certificates that an issuer may sign.
func certificatesOf(issuer *CA, all []*rule) (rules []*rule) {
	for _, r := range all {
		c := r.Certificates
		if c == nil {
			continue
		}

		named := slices.Contains(c.Issuers, issuer.Name)
		implied := len(c.Issuers) == 0 && (c.Roots || !issuer.Root)
		if named || implied {
			rules = append(rules, r)
		}
	}
	return rules
}

package acme

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
)

// defaultProfile is the profile of a provisioner that names none.
const defaultProfile = "tls-server"

// Offered returns the names of the profiles that orders can have, the default first.
func (p *Provisioner) Offered() []string {
	standard := cmp.Or(p.Profile, defaultProfile)
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(p.Profiles)), func(name string) bool { return name == standard })
	return append([]string{standard}, others...)
}

// Route returns the name of the issuer that would sign the provisioner's orders with a profile, or an error that says why none of
// them could be finalized. The review of policies and the health check use it; issuance does not.
func (p *Provisioner) Route(profile *certprofile.Profile, find ca.RouteFinder) (string, error) {
	switch {
	case !profile.For(certprofile.Requests):
		return "", fmt.Errorf("profile %s does not certify requests; name one that does, such as tls-server", profile.Name)
	case profile.Approval:
		return "", fmt.Errorf("profile %s needs officers to approve each certificate, which ACME cannot wait for", profile.Name)
	case len(profile.Requesters) > 0 && !slices.ContainsFunc(profile.Requesters, matchesAnAccount):
		return "", fmt.Errorf("profile %s is not for ACME accounts; add acme:* to its requesters", profile.Name)
	}

	route, err := find(profile, p.Issuer)
	if err != nil {
		return route.Issuer, err
	}
	if p.Attestation != nil {
		return route.Issuer, p.Attestation.checkProfile(profile, route.Constraints)
	}

	// The profile is tried alone first, so that the error says whether it or the issuer is in the way.
	if !p.Names.anyAllowed(profile.Names.Kinds, []*certprofile.Constraints{&profile.Names.Constraints}) {
		return route.Issuer, fmt.Errorf("profile %s allows none of the provisioner's names", profile.Name)
	}
	if !p.Names.anyAllowed(profile.Names.Kinds, append(route.Constraints, &profile.Names.Constraints)) {
		return route.Issuer, fmt.Errorf("the name constraints of issuer %s allow none of the provisioner's names", route.Issuer)
	}

	all := append([]*certprofile.Constraints{&profile.Names.Constraints, route.NameLimits}, route.Constraints...)
	if route.NameLimits != nil && !p.Names.anyAllowed(profile.Names.Kinds, all) {
		return route.Issuer, errors.New("the policy server/names allows none of the provisioner's names; see chancery names add")
	}
	return route.Issuer, nil
}

// matchesAnAccount reports whether an entry of a profile's requesters can match an ACME account. An account's requester is
// "acme:" and an ID from [newID], which does not name its provisioner.
func matchesAnAccount(pattern string) bool {
	start, isPrefix := strings.CutSuffix(pattern, "*")
	id, forACME := strings.CutPrefix(start, requester(""))
	if !forACME { // such as "*" or "ac*"
		return isPrefix && strings.HasPrefix(requester(""), start)
	}
	if strings.ContainsAny(id, "/:.") {
		return false
	}
	return isPrefix || len(id) >= 16
}

// anyAllowed reports whether some permitted name of one of the kinds passes all constraints. Two domains or networks are either
// nested or disjoint, so it is enough to try each domain, and both ends of each network, that some list permits.
func (p Names) anyAllowed(kinds []san.Kind, limits []*certprofile.Constraints) bool {
	// The first three entries represent a list that permits everything.
	entries := append([]string{"example.internal", "0.0.0.0/0", "::/0"}, p.Permit...)
	for _, c := range limits {
		for _, rule := range c.Permit {
			entries = append(entries, rule.Value)
		}
	}

	for _, entry := range entries {
		for _, n := range samplesOf(entry) {
			orderable := slices.Contains(kinds, n.Kind) && p.permits(n)
			refuses := func(c *certprofile.Constraints) bool { return !c.Refuses(n).IsZero() }
			if orderable && !slices.ContainsFunc(limits, refuses) {
				return true
			}
		}
	}

	return false
}

// samplesOf returns a domain as a name, or the first and last address of a network.
func samplesOf(entry string) []san.Name {
	network, err := netip.ParsePrefix(entry)
	if err != nil {
		// A constraint with a leading dot permits only subdomains, so the sample must be one.
		if strings.HasPrefix(entry, ".") {
			entry = "a" + entry
		}
		return []san.Name{{Kind: san.DNS, Value: entry}}
	}

	first := network.Masked().Addr()
	b := first.AsSlice()
	for bit := network.Bits(); bit < len(b)*8; bit++ {
		b[bit/8] |= 0x80 >> (bit % 8)
	}

	last, _ := netip.AddrFromSlice(b)
	return []san.Name{{Kind: san.IP, Value: first.String()}, {Kind: san.IP, Value: last.String()}}
}

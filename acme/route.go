package acme

import (
	"cmp"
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

// Route returns the issuer of the orders with a profile, or why none of them could be finalized. find is [ca.Registry.Route].
func (p *Provisioner) Route(profile *certprofile.Profile, find func(*certprofile.Profile, string) (ca.Route, error)) (string, error) {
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

	if !p.Names.anyAllowed(profile.Names.Kinds, []*certprofile.Constraints{&profile.Names.Constraints}) {
		return route.Issuer, fmt.Errorf("profile %s allows none of the provisioner's names", profile.Name)
	}
	if !p.Names.anyAllowed(profile.Names.Kinds, append(route.Constraints, &profile.Names.Constraints)) {
		return route.Issuer, fmt.Errorf("the name constraints of issuer %s allow none of the provisioner's names", route.Issuer)
	}

	return route.Issuer, nil
}

// matchesAnAccount reports whether one of a profile's requesters can be an ACME account. Its ID is that of [newID], and does not
// name its provisioner.
func matchesAnAccount(pattern string) bool {
	start, open := strings.CutSuffix(pattern, "*")
	id, ours := strings.CutPrefix(start, requester(""))
	if !ours {
		return open && strings.HasPrefix(requester(""), start)
	}
	return !strings.ContainsAny(id, "/:.") && (open || len(id) >= 16)
}

// anyAllowed reports whether some permitted name of one of the kinds passes all constraints. Domains and networks are either
// nested or apart, so it is enough to try the ends of each one that some list permits.
func (p Names) anyAllowed(kinds []san.Kind, limits []*certprofile.Constraints) bool {
	entries := append([]string{"example.internal", "0.0.0.0/0", "::/0"}, p.Permit...) // the first stand for lists that permit all
	for _, c := range limits {
		for _, rule := range c.Permit {
			entries = append(entries, rule.Value)
		}
	}

	for _, entry := range entries {
		for _, n := range samplesOf(entry) {
			refuses := func(c *certprofile.Constraints) bool { return c.Refuses(n) != "" }
			if slices.Contains(kinds, n.Kind) && p.permits(n) && !slices.ContainsFunc(limits, refuses) {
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
		if strings.HasPrefix(entry, ".") { // only what is below it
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

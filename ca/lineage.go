package ca

import (
	"regexp"
	"slices"
	"strconv"
)

// Lineage returns the issuers whose CRLs a server needs for the clients of an issuer. These are the issuer itself, its predecessors and
// successors that have not expired, and the local CAs that certify any of them. It fails if a CA above the issuer is not loaded.
func (i *Issuer) Lineage() ([]*Issuer, error) {
	if top := i.top(); !top.IsTop() {
		if _, err := i.registry.Issuer(top.parent); err != nil {
			return nil, err
		}
	}

	all := i.registry.All()
	lineage := []*Issuer{i}
	add := func(other *Issuer) {
		if !slices.ContainsFunc(lineage, func(known *Issuer) bool { return known.name == other.name }) {
			lineage = append(lineage, other)
		}
	}

	// Both loops visit the issuers that they add.
	for n := 0; n < len(lineage); n++ {
		for _, other := range all {
			if other.replaces(lineage[n]) || lineage[n].replaces(other) {
				add(other)
			}
		}
	}

	now := i.registry.cfg.Now()
	lineage = slices.DeleteFunc(lineage, func(member *Issuer) bool { return member != i && now.After(member.cert.NotAfter) })

	for n := 0; n < len(lineage); n++ {
		for _, other := range all {
			if other.certifies(lineage[n]) {
				add(other)
			}
		}
	}

	return lineage, nil
}

// replaces reports whether a rotation has put an issuer in the place of an old one, or is about to. Only relying servers depend on
// the answer. Roles and requests follow the setting successor alone.
func (i *Issuer) replaces(old *Issuer) bool {
	if old.settings().Successor == i.name {
		return true
	}
	if i.name != Numbered(old.name, "-") || i.cert.NotBefore.Before(old.cert.NotBefore) {
		return false
	}

	// No successor is set before the hand-over, or after a compromise. The name alone could be that of a peer, as team-2 beside team-1.
	namedByRotation := i.cert.Subject.CommonName == Numbered(old.cert.Subject.CommonName, " ")
	abandoned := old.settings().Successor == "" && (old.settings().Closed || old.Revoked())
	return namedByRotation || abandoned
}

// certifies reports whether an issuer has signed the certificate or a cross-certificate of another.
func (i *Issuer) certifies(below *Issuer) bool {
	i.registry.mu.RLock()
	defer i.registry.mu.RUnlock()

	now := i.registry.cfg.Now()
	crossSigns := slices.ContainsFunc(below.cross, func(c CrossCertificate) bool { return c.By == i.name && !c.expired(now) })
	return below.parent == i.name || crossSigns
}

var lastNumber = regexp.MustCompile(`^(.*?)[- ]?([0-9]{1,9})$`)

// Numbered returns a name with the next number, as rotations name successors: issuing, issuing-2, issuing-3.
func Numbered(name, between string) string {
	n := 1
	if m := lastNumber.FindStringSubmatch(name); m != nil {
		name = m[1]
		n, _ = strconv.Atoi(m[2])
	}
	return name + between + strconv.Itoa(n+1)
}

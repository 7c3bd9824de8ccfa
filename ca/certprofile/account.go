package certprofile

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"strings"

	"chancery/admin/patterns"
	"chancery/ca/san"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Entitles reports whether the profile lets a requester choose UPNs, SIDs and devices. Such a name lets its holder log on as that
// account, so the right to request certificates is not enough.
func (p *Profile) Entitles(requester string) bool {
	return patterns.FinalStar.MatchAny(p.Names.Entitled, requester)
}

// allowsKind reports whether certificates may have names of a kind. A profile that copies the SID extension from requests allows
// the kind sid, and the SID then passes all checks of a name.
func (p *Profile) allowsKind(k san.Kind) bool {
	if slices.Contains(p.Names.Kinds, k) {
		return true
	}
	return k == san.SID && slices.ContainsFunc(p.Copies, san.OIDSIDExtension.Equal)
}

// FixedAccounts returns the SID that officers wrote among the extensions of every certificate, if any.
func (p *Profile) FixedAccounts() []san.Name {
	at := slices.IndexFunc(p.Extensions, Extension.isSID)
	if at < 0 {
		return nil
	}

	// A value that is not a SID names no account, so the error does not matter.
	names, _ := san.Accounts([]pkix.Extension{{Id: san.OIDSIDExtension, Value: p.Extensions[at].Value}})
	return names
}

func (e Extension) isSID() bool { return asn1.ObjectIdentifier(e.ID).Equal(san.OIDSIDExtension) }

// readsAsSID reports whether a host is a SID that was typed without its kind.
func readsAsSID(host san.Name) bool {
	_, err := san.Parse(san.SID, strings.ToUpper(host.Value))
	return err == nil
}

// refusesByKind is [Constraints.Refuses] with only the rules for the name's kind.
func (s *NamesSpec) refusesByKind(n san.Name) phrase.Phrase {
	permit := slices.DeleteFunc(slices.Clone(s.Permit), func(r NameRule) bool { return r.Kind != n.Kind })
	return (&Constraints{Permit: permit, Deny: s.Deny}).Refuses(n)
}

// allowsPrivate returns the value of an option for names that only private networks have, such as names.urns. It is off by
// default, except in a profile for accounts of a directory, which is for such a network.
func (s *NamesSpec) allowsPrivate(set *bool) bool {
	if set != nil {
		return *set
	}
	return slices.Contains(s.Kinds, san.UPN) || slices.Contains(s.Kinds, san.SID)
}

// checkPrivateNames refuses URNs and underscores that the profile does not allow, and a second SID. A SID among the profile's own
// extensions counts as the first.
func (p *Profile) checkPrivateNames(names []san.Name) error {
	hasSID := slices.ContainsFunc(p.Extensions, Extension.isSID)
	for _, n := range names {
		var member string
		switch {
		case n.IsHostless() && !p.Names.allowsPrivate(p.Names.URNs):
			member = "names.urns"
		case n.HasUnderscore() && !p.Names.allowsPrivate(p.Names.Underscores):
			member = "names.underscores"
		case n.Kind == san.SID && hasSID:
			return refusal.New(refusal.BadCSR, "csr.subjectAltName", "a certificate can have only one SID")
		}

		if member != "" {
			return refusal.New(refusal.BadCSR, "csr.subjectAltName", "profile %s allows %q only if officers set its %s to true",
				p.Name, refusal.Clip(n.Value), member)
		}
		hasSID = hasSID || n.Kind == san.SID
	}

	return nil
}

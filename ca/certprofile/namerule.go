package certprofile

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"chancery/admin/patterns"
	"chancery/ca/san"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// NameRule is a set of names, written "dns:lab.internal", "ip:10.0.0.0/8", "email:lab.internal" or
// "uri:spiffe://lab.internal/build". It has the meaning of a name constraint (RFC 5280 §4.2.1.10):
//
//	dns:D        D and everything below it; dns:.D only what is below it
//	ip:N         the addresses of a network
//	email:D      mailboxes at host D; email:.D at hosts below it; email:A@D that one
//	uri:D        URIs at host D; uri:.D at hosts below it; uri:S://D/P those with that prefix
//	uri:urn:P    URNs with that prefix; uri:ID:P likewise the IDs of managed devices
//	upn:D        like email:, but without regard to case
//	sid:S        that SID, and those of the domain S
//	device:I     that device; device:I* those whose identifier has that prefix
//
// Rules for the beginning of a URI, for accounts and for devices cannot appear in a certificate; profiles may use them.
type NameRule struct {
	Kind  san.Kind
	Value string // canonical
	net   netip.Prefix
}

// ParseNameRule reads a rule.
func ParseNameRule(s string) (NameRule, error) {
	kind, value, _ := strings.Cut(s, ":")
	r := NameRule{Kind: san.Kind(kind), Value: value}
	bad := func(want string) (NameRule, error) {
		return NameRule{}, phrase.Errorf("%q is not a valid name rule: %s", refusal.Clip(s), phrase.Message(want))
	}

	isDomain := func(s string) bool {
		_, err := san.ParsePrivate(san.DNS, s)
		return err == nil && !strings.HasPrefix(s, "*.")
	}

	switch r.Kind {
	case san.DNS:
		if r.Value = strings.ToLower(value); !isDomain(strings.TrimPrefix(r.Value, ".")) {
			return bad("write a domain without wildcard, e.g. dns:lab.internal, which also covers its subdomains")
		}

	case san.IP:
		network, ok := parseNetwork(value)
		if !ok {
			return bad("write a network, e.g. ip:10.0.0.0/8")
		}
		r.Value = network.String()
		r.net = network

	case san.SID:
		n, err := san.Parse(san.SID, value)
		if err != nil {
			return bad("write the SID of a domain or of an account, e.g. sid:S-1-5-21-1-2-3")
		}
		r.Value = n.Value

	case san.Device:
		if _, err := san.Parse(san.Device, strings.TrimSuffix(value, "*")); err != nil {
			return bad("write a device identifier or its beginning, e.g. device:LAB-*")
		}

	case san.Email, san.UPN:
		if strings.Contains(value, "@") {
			n, err := san.Parse(r.Kind, value)
			if err != nil {
				return bad("write a mailbox, a host or a domain with a leading dot, e.g. email:lab.internal")
			}
			r.Value = n.Value
			break
		}
		if r.Value = strings.ToLower(value); !isDomain(strings.TrimPrefix(r.Value, ".")) {
			return bad("write a mailbox, a host or a domain with a leading dot, e.g. email:lab.internal")
		}

	case san.URI:
		if strings.Contains(value, ":") {
			n, err := san.ParsePrivate(san.URI, value)
			if err != nil {
				return bad("write the beginning of a URI, e.g. uri:spiffe://lab.internal/build")
			}
			r.Value = strings.TrimSuffix(n.Value, "/")
			break
		}
		if r.Value = strings.ToLower(value); !isDomain(strings.TrimPrefix(r.Value, ".")) {
			return bad("write a host, a domain with a leading dot, or the beginning of a URI")
		}

	default:
		return bad("it must begin with dns:, ip:, email:, uri:, upn:, sid: or device:")
	}

	return r, nil
}

// parseNetwork reads a network without host bits, or a single address. IPv4 in IPv6 form is refused, since no name has that form.
func parseNetwork(text string) (netip.Prefix, bool) {
	if a, err := netip.ParseAddr(text); err == nil && a.Zone() == "" {
		return netip.PrefixFrom(a, a.BitLen()), !a.Is4In6()
	}

	p, err := netip.ParsePrefix(text)
	if err != nil {
		return p, false
	}
	return p, p.Masked() == p && !p.Addr().Is4In6()
}

func (r NameRule) String() string { return string(r.Kind) + ":" + r.Value }

// MarshalText implements [encoding.TextMarshaler].
func (r NameRule) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (r *NameRule) UnmarshalText(text []byte) (err error) {
	*r, err = ParseNameRule(string(text))
	return err
}

// Holds reports whether a name is in the set. A wildcard is in it if every name that it covers is.
func (r NameRule) Holds(n san.Name) bool {
	if n.Kind != r.Kind {
		return false
	}

	switch n.Kind {
	case san.DNS:
		return inDomain(n.Value, r.Value)
	case san.IP:
		return r.net.Contains(n.Addr())
	case san.Device:
		return patterns.FinalStar.Match(strings.ToLower(r.Value), strings.ToLower(n.Value))
	case san.SID:
		return n.Value == r.Value || strings.HasPrefix(n.Value, r.Value+"-")
	case san.Email, san.UPN:
		if !strings.Contains(r.Value, "@") {
			return patterns.MatchHost(r.Value, n.Value[strings.LastIndexByte(n.Value, '@')+1:])
		}
		if n.Kind == san.UPN {
			return strings.EqualFold(n.Value, r.Value)
		}
		return n.Value == r.Value
	}

	// What remains is a URI. A URI without a host is compared without regard to case, so that another spelling avoids no rule, and by whole
	// components, so that urn:line4 does not hold urn:line42.
	if n.IsHostless() {
		return strings.Contains(r.Value, ":") &&
			strings.HasPrefix(strings.ToLower(n.Value)+":", strings.ToLower(strings.TrimSuffix(r.Value, ":"))+":")
	}

	// A prefix must end where a segment does, so that spiffe://lab/build does not hold spiffe://lab/builder.
	if strings.Contains(r.Value, "://") {
		rest, hasPrefix := strings.CutPrefix(n.Value, r.Value)
		atBoundary := rest == "" || rest[0] == '/' || rest[0] == '?'
		return hasPrefix && atBoundary
	}

	u, err := url.Parse(n.Value)
	return err == nil && patterns.MatchHost(r.Value, u.Hostname())
}

// overlaps reports whether a certificate with the name would be good for any name in the set. It is the test for a rule that denies, as
// [NameRule.Holds] is for a rule that permits.
func (r NameRule) overlaps(n san.Name) bool {
	switch {
	case r.Kind != n.Kind:
		return false
	case r.Holds(n):
		return true
	case r.Value == "": // an empty constraint, which only a certificate can have, covers every name of its kind
		return true
	case n.Kind == san.Email: // few hosts distinguish mailboxes by case
		return strings.EqualFold(n.Value, r.Value)
	}

	// A denied host must not be reachable through a wildcard above it.
	return n.Wildcard() && inDomain(r.Value, strings.TrimPrefix(n.Value, "*."))
}

// inDomain reports whether a host is a domain or below it. A domain with a leading dot has only the hosts below it, and the empty domain
// has all hosts.
func inDomain(name, domain string) bool {
	return domain == "" || name == domain || strings.HasSuffix(name, "."+strings.TrimPrefix(domain, "."))
}

// Constraints limit names. What is in Deny is refused; once Permit has a rule, any name that matches none of its rules is
// refused too, even a name of another kind: the safe reading of RFC 5280 §4.2.1.10, by which a CA that may only name hosts
// cannot name a mailbox.
type Constraints struct {
	// Permit lists the allowed names, as rules such as "dns:lab.internal" (with its subdomains), "ip:10.0.0.0/8",
	// "email:lab.internal", "uri:spiffe://lab.internal/build", "upn:corp.example", "sid:S-1-5-21-1-2-3" or "device:LAB-*". Once the
	// list has a rule, every name of every kind must match a rule.
	Permit []NameRule `json:"permit,omitzero"`

	// Deny lists names that are refused even if they are permitted, as rules of the same form.
	Deny []NameRule `json:"deny,omitzero"`

	// byKind is set for the constraints that were read from a certificate. Verifiers apply a permit rule only to names of its kind.
	byKind bool
}

// ConstraintsOf returns the name constraints of a CA's certificate on hosts, addresses, mailboxes and URIs, as verifiers read them.
func ConstraintsOf(c *x509.Certificate) *Constraints {
	return &Constraints{
		Permit: rulesOf(c.PermittedDNSDomains, c.PermittedIPRanges, c.PermittedEmailAddresses, c.PermittedURIDomains),
		Deny:   rulesOf(c.ExcludedDNSDomains, c.ExcludedIPRanges, c.ExcludedEmailAddresses, c.ExcludedURIDomains),
		byKind: true,
	}
}

func rulesOf(dns []string, networks []*net.IPNet, mail, uris []string) (out []NameRule) {
	for _, d := range dns {
		out = append(out, NameRule{Kind: san.DNS, Value: strings.ToLower(d)})
	}

	for _, n := range networks {
		addr, _ := netip.AddrFromSlice(n.IP) // crypto/x509 has checked length and mask
		bits, _ := n.Mask.Size()
		network := netip.PrefixFrom(addr, bits).Masked()
		out = append(out, NameRule{Kind: san.IP, Value: network.String(), net: network})
	}

	for _, m := range mail {
		host := strings.LastIndexByte(m, '@') + 1
		out = append(out, NameRule{Kind: san.Email, Value: m[:host] + strings.ToLower(m[host:])})
	}

	for _, u := range uris {
		out = append(out, NameRule{Kind: san.URI, Value: strings.ToLower(u)})
	}

	return out
}

// Refuses returns the rule that refuses a name, if there is one.
func (c *Constraints) Refuses(n san.Name) phrase.Phrase {
	if c == nil {
		return phrase.Phrase{}
	}

	for _, r := range c.Deny {
		if r.overlaps(n) {
			return phrase.Of("the rule deny %s", r.String())
		}
	}

	permit := c.Permit
	if c.byKind {
		permit = slices.DeleteFunc(slices.Clone(permit), func(r NameRule) bool { return r.Kind != n.Kind })
	}
	if len(permit) > 0 && !slices.ContainsFunc(permit, func(r NameRule) bool { return r.Holds(n) }) {
		return phrase.Of("no rule permits it; permitted: %s", listRules(permit))
	}

	return phrase.Phrase{}
}

func listRules(rules []NameRule) string {
	var s []string
	for i, r := range rules {
		if i == 5 {
			return fmt.Sprintf("%s and %d more", strings.Join(s, ", "), len(rules)-i)
		}
		s = append(s, r.String())
	}
	return strings.Join(s, ", ")
}

// check refuses rules that no certificate can carry.
func (c *Constraints) check() error {
	if len(c.Permit)+len(c.Deny) == 0 {
		return errors.New("name_constraints: it needs permit or deny")
	}

	for _, r := range slices.Concat(c.Permit, c.Deny) {
		if r.Kind == san.UPN || r.Kind == san.SID {
			return fmt.Errorf("name_constraints: %s: limit accounts in the profiles that allow them", r)
		}
		if r.Kind == san.Device {
			return fmt.Errorf("name_constraints: %s: limit devices in the profiles that allow them", r)
		}
		if r.Kind == san.URI && strings.Contains(r.Value, ":") {
			return phrase.Errorf("name_constraints: %s: a certificate can only name hosts of URIs (RFC 5280 §4.2.1.10)", r)
		}
	}

	return nil
}

// NamesSpec says which subject alternative names a certificate may have.
type NamesSpec struct {
	// Kinds lists the allowed kinds of names: dns, ip, email, uri, upn and sid (Active Directory accounts), and device (a permanent
	// identifier, RFC 4043).
	Kinds []san.Kind `json:"kinds,omitzero"`

	// Wildcards allows names such as *.lab.internal.
	Wildcards bool `json:"wildcards,omitzero"`

	// Min is the smallest number of names in a certificate. The default is 1 if any kinds are allowed.
	Min *int `json:"min,omitzero"`

	// Max is the largest number of names in a certificate. The default and maximum is 100.
	Max int `json:"max,omitzero"`

	Constraints

	// Underscores allows host names such as shop_db_1, except in ACME orders. It is off by default, unless kinds includes upn or sid.
	Underscores *bool `json:"underscores,omitzero"`

	// URNs allows URIs without a host, such as urn:line4:Vendor:Server, except under a CA with name constraints. It is off by default,
	// unless kinds includes upn or sid.
	URNs *bool `json:"urns,omitzero"`

	// Entitled lists the requesters who may choose a UPN, SID or device name without the officers' approval, such as "machine:mdm/*".
	Entitled []string `json:"entitled,omitzero"`
}

func (s *NamesSpec) check() error {
	for _, k := range s.Kinds {
		if !slices.Contains(san.Kinds, k) {
			return phrase.Errorf("names.kinds: %q is unknown; allowed: %v", refusal.Clip(string(k)), san.Kinds)
		}
	}

	if s.Max == 0 {
		s.Max = maxNames
	}
	badMax := s.Max < 1 || s.Max > maxNames
	badMin := s.minimum() < 0 || s.minimum() > s.Max
	if badMax || badMin {
		return phrase.Errorf("names: min and max must be between 0 and %d", maxNames)
	}

	for _, r := range slices.Concat(s.Permit, s.Deny) {
		if !slices.Contains(s.Kinds, r.Kind) {
			return phrase.Errorf("names: the rule %s is for a kind of name that the profile does not allow", r)
		}
	}

	return nil
}

func (s *NamesSpec) minimum() int {
	switch {
	case s.Min != nil:
		return *s.Min
	case len(s.Kinds) > 0:
		return 1
	}
	return 0
}

// CheckNamesOf checks the number, the kinds and the values of a certificate's names against the profile. A refusal says which
// rule is in the way.
func (p *Profile) CheckNamesOf(names []san.Name) error {
	if n := len(names); n < p.Names.minimum() || n > p.Names.Max {
		if n == 0 {
			return refusal.New(refusal.BadCSR, "csr.subjectAltName", "it has no names; profile %s needs at least %d, of the kinds %v",
				p.Name, p.Names.minimum(), p.Names.Kinds)
		}
		return refusal.New(refusal.BadCSR, "csr.subjectAltName", "it has %d names; profile %s allows %d to %d",
			n, p.Name, p.Names.minimum(), p.Names.Max)
	}

	for _, n := range names {
		var why phrase.Phrase
		code := refusal.BadName
		mayBeSID := n.Kind == san.DNS && slices.Contains(p.Names.Kinds, san.SID)
		switch {
		case !p.allowsKind(n.Kind):
			code = refusal.BadCSR
			why = phrase.Of("it allows no names of kind %s, only %v", n.Kind, p.Names.Kinds)
		case n.Wildcard() && !p.Names.Wildcards:
			why = phrase.Of("it allows no wildcards")
		case !slices.Contains(p.Names.Kinds, n.Kind): // a SID that csr_extensions copies, for which there can be no rule
		case mayBeSID && readsAsSID(n):
			why = phrase.Of("it is a SID, not a host; write sid: before it")
		default:
			why = p.Names.Refuses(n)
		}

		if !why.IsZero() {
			return refusal.New(code, "csr.subjectAltName", "profile %s does not allow %q: %s", p.Name, refusal.Clip(n.Value), why).About(n)
		}
	}

	return p.checkPrivateNames(names)
}

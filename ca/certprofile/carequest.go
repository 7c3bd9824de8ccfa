package certprofile

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// CARequest is the request of a CA whose key is elsewhere.
type CARequest struct {
	*CSR
	KeyID       []byte // the subject key identifier that it asks for, or nil; the CA may look for its own certificate by that
	Constrained bool   // the request asks for name constraints
}

// ParseCARequest is [ParseCSR] for the request of a CA. The profile's rules for subjects do not apply: the CA has chosen its
// subject, and needs it back byte for byte. Unknown extensions are not refused, because products ask for all sorts; the profile
// and the officers decide what the certificate gets.
func ParseCARequest(der []byte, p *Profile) (*CARequest, error) {
	r, err := provenCSR(der, p)
	if err != nil {
		return nil, err
	}
	if len(r.Subject.Names) == 0 {
		return nil, refusal.New(refusal.BadCSR, "csr.subject", "it is empty, and a CA needs a name; create the request with a subject")
	}

	// Officers vote on this request, so they must be able to read its whole subject and all its names.
	subject, err := dn.FromDER(r.RawSubject)
	unreadable := func(a dn.Attribute) bool { return a.Value == "" || strings.ContainsFunc(a.Value, unicode.IsControl) }
	readable := err == nil && !slices.ContainsFunc(subject, unreadable)
	if !readable {
		return nil, refusal.New(refusal.BadCSR, "csr.subject",
			"an attribute is empty or has control characters, so officers could not read it")
	}
	if _, err := RequestedNames(der); err != nil {
		return nil, err
	}

	c := &CARequest{CSR: &CSR{CertificateRequest: r, SPKI: sha256.Sum256(r.RawSubjectPublicKeyInfo)}}
	for _, e := range r.Extensions {
		if err := c.readExtension(e, p); err != nil {
			return nil, err
		}
	}

	if err := c.ReadNames(); err != nil {
		return nil, err
	}

	ordinary := []san.Kind{san.DNS, san.IP, san.Email, san.URI}
	if at := slices.IndexFunc(c.Names, func(n san.Name) bool { return !slices.Contains(ordinary, n.Kind) }); at >= 0 {
		return nil, refusal.New(refusal.BadCSR, "csr.subjectAltName", "a CA cannot have the name %s; leave it out", c.Names[at])
	}

	return c, nil
}

// maxKeyID bounds a subject key identifier in bytes.
const maxKeyID = 64

func (c *CARequest) readExtension(e pkix.Extension, p *Profile) error {
	switch {
	case e.Id.Equal(OIDSAN):
		return CheckExtension(e.Id, e.Value, p)
	case e.Id.Equal(oidNameConstraints):
		c.Constrained = true
	case e.Id.Equal(OIDBasicConstraints) && slices.Contains(endEntityConstraints, string(e.Value)):
		return refusal.New(refusal.BadCSR, "csr.basicConstraints", "it asks for an end-entity certificate; use the request of the CA")
	case e.Id.Equal(OIDSKI):
		if _, err := asn1.Unmarshal(e.Value, &c.KeyID); err != nil {
			return refusal.New(refusal.BadCSR, "csr.subjectKeyIdentifier", "it must be an OCTET STRING of at most %d bytes", maxKeyID)
		}
		if len(c.KeyID) > maxKeyID {
			return refusal.New(refusal.BadCSR, "csr.subjectKeyIdentifier", "it must be an OCTET STRING of at most %d bytes", maxKeyID)
		}
	case slices.ContainsFunc(p.Copies, e.Id.Equal):
		if at, wrong := StrictDER(e.Value); wrong != "" {
			return refusal.New(refusal.BadCSR, "csr.extensions", "extension %s is not DER (X.690): %s, at byte %d of its value",
				e.Id, wrong, at)
		}
	}

	return nil
}

// NameForCA suggests a name for the CA of a request, from its common name or else its organization: Mesh CA gives mesh-ca.
func NameForCA(csr []byte) string {
	r, err := certfile.ParseRequest(csr)
	if err != nil {
		return "subordinate"
	}

	text := strings.ToLower(cmp.Or(r.Subject.CommonName, strings.Join(r.Subject.Organization, " ")))
	separates := func(c rune) bool { return !strings.ContainsRune(lowerCase+digits, c) }
	name := strings.Join(strings.FieldsFunc(text, separates), "-")
	if name == "" {
		sum := sha256.Sum256(r.RawSubject)
		return "ca-" + hex.EncodeToString(sum[:4])
	}

	return name[:min(len(name), 64)]
}

// SplitRules reads name constraints as users type them, with spaces or commas between. Domains and networks need no kind.
func SplitRules(text string) []string {
	rules := strings.Fields(strings.ReplaceAll(text, ",", " "))
	for i, rule := range rules {
		if _, err := netip.ParsePrefix(rule); err == nil {
			rules[i] = "ip:" + rule
		} else if kind, value, found := strings.Cut(rule, ":"); found {
			rules[i] = strings.ToLower(kind) + ":" + value
		} else {
			rules[i] = "dns:" + rule
		}
	}

	return rules
}

// ParseConstraints reads lists of rules; nil if both are empty.
func ParseConstraints(permit, deny []string) (*Constraints, error) {
	var rules []NameRule
	for _, text := range slices.Concat(permit, deny) {
		r, err := ParseNameRule(text)
		if err != nil {
			return nil, err
		}
		rules = append(rules, r)
	}

	if rules == nil {
		return nil, nil
	}

	// Appending leaves an empty list nil. An empty list that is not nil would be encoded, and change the digest of the profile.
	c := &Constraints{}
	c.Permit = append(c.Permit, rules[:len(permit)]...)
	c.Deny = append(c.Deny, rules[len(permit):]...)
	return c, nil
}

// WithoutImplied returns the rules of a certificate as the officers gave them, without the rules that [Constraints.Constrain] adds to
// forbid the other kinds of names.
func WithoutImplied(permit, deny []string) ([]string, []string) {
	given := slices.DeleteFunc(slices.Clone(permit), func(rule string) bool { return strings.HasSuffix(rule, ":"+Nowhere) })
	if len(given) == 0 {
		return permit, deny
	}

	// A rule that denies all of IPv4 or IPv6 is implied if no network of that family is permitted.
	implied := func(rule string) bool {
		v6 := rule == "ip:::/0"
		deniesFamily := v6 || rule == "ip:0.0.0.0/0"
		sameFamily := func(p string) bool { return strings.HasPrefix(p, "ip:") && strings.Contains(p[len("ip:"):], ":") == v6 }
		return deniesFamily && !slices.ContainsFunc(given, sameFamily)
	}
	return given, slices.DeleteFunc(slices.Clone(deny), implied)
}

// CheckWithin refuses a request whose own names are outside the constraints that the CA gets. Name constraints bind only what a
// CA issues, so it could otherwise present its own certificate as a server's, under any name.
func (c *CARequest) CheckWithin(limits *Constraints) error {
	for _, n := range c.Names {
		if why := limits.refusesOwn(n); !why.IsZero() {
			return refusal.New(refusal.BadName, "csr",
				"the CA's own name %s is outside its limits (%s); leave it out of the request, or permit it", refusal.Clip(n.Value), why)
		}
	}

	// To permit the common name would let the CA certify all hosts below it, so that is not offered as a remedy.
	for _, n := range c.hostsInSubject() {
		if why := limits.refusesOwn(n); !why.IsZero() {
			return refusal.New(refusal.BadName, "csr", "clients could take the CA's common name %s for a host, "+
				`which is outside its limits (%s); choose one that is not like a host, such as "Example CA"`, refusal.Clip(n.Value), why)
		}
	}

	return nil
}

// hostsInSubject returns the common names that clients could read as an address or, for want of a dNSName, as a host.
func (c *CARequest) hostsInSubject() (names []san.Name) {
	for _, cn := range c.AskedSubject().Values(dn.CN) {
		cn = san.AsHost(cn)
		looksLikeHost := strings.Contains(cn, ".") && !strings.Contains(cn, " ")
		if addr, ok := san.AddressIn(cn); ok && strings.ContainsAny(cn, ".:") {
			names = append(names, addr)
		} else if looksLikeHost && len(c.DNSNames) == 0 {
			names = append(names, san.Name{Kind: san.DNS, Value: strings.ToLower(strings.TrimSuffix(cn, "."))})
		}
	}
	return names
}

// refusesOwn says why a CA with these constraints must not have a name itself, if it must not.
func (c *Constraints) refusesOwn(n san.Name) phrase.Phrase {
	strayStar := !n.Wildcard() && strings.Contains(n.Value, "*")
	if c != nil && strayStar {
		return phrase.Of("clients would take it for a wildcard")
	}
	return c.Refuses(n)
}

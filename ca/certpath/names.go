package certpath

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

var (
	oidNameConstraints = asn1.ObjectIdentifier{2, 5, 29, 30}
	oidCommonName      = asn1.ObjectIdentifier{2, 5, 4, 3}
	oidEmailAddress    = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 1}
)

// readSubtrees reads the name constraints that crypto/x509 skips: directoryName and otherName. Forms that nothing issued here can
// have, such as x400Address, constrain nothing (RFC 5280 §4.2.1.10).
func (c *CA) readSubtrees(value cryptobyte.String) error {
	bad := fmt.Errorf("the name constraints of %s are malformed", nameOf(c.Cert))
	if !value.ReadASN1(&value, cbasn1.SEQUENCE) {
		return bad
	}

	// The permitted subtrees have the tag [0], and the excluded ones [1].
	for n, into := range []*[]directoryName{&c.permittedSubjects, &c.excludedSubjects} {
		var subtrees cryptobyte.String
		if !value.ReadOptionalASN1(&subtrees, nil, cbasn1.Tag(n).ContextSpecific().Constructed()) {
			return bad
		}

		for !subtrees.Empty() {
			var subtree, base cryptobyte.String
			var tag cbasn1.Tag
			if !subtrees.ReadASN1(&subtree, cbasn1.SEQUENCE) || !subtree.ReadAnyASN1(&base, &tag) {
				return bad
			}
			if !subtree.Empty() && string(subtree) != "\x80\x01\x00" { // a minimum of 0 says nothing
				return fmt.Errorf("a name constraint of %s has a minimum or maximum, which clients reject", nameOf(c.Cert))
			}

			switch tag {
			case cbasn1.Tag(0).ContextSpecific().Constructed(): // otherName
				c.limitsOtherNames = true
			case cbasn1.Tag(4).ContextSpecific().Constructed(): // directoryName
				name, err := parseName(base)
				if err != nil {
					return errors.Join(bad, err)
				}
				*into = append(*into, name)
			}
		}
	}

	return nil
}

// allowsNames checks the subject and the alternative names of a certificate against the name constraints (RFC 5280 §6.1.3 b, c).
func (c *CA) allowsNames(cert *x509.Certificate, names []san.Name) error {
	if c.Names == nil {
		return nil
	}

	for _, n := range names {
		if why := c.refuses(n); !why.IsZero() {
			return refusal.New(refusal.BadName, "csr.subjectAltName", "the name constraints of issuer %s do not allow %q: %s",
				c.Name, refusal.Clip(n.Value), why).About(n)
		}
	}

	subject, err := parseName(cert.RawSubject)
	if err != nil {
		return refusal.New(refusal.BadName, "csr.subject", "it cannot be encoded as a Name (RFC 5280 §4.1.2.6)")
	}

	// Verifiers also apply the constraints to an emailAddress in the subject, and to a common name that they read as a host.
	for _, text := range subject.values(oidEmailAddress) {
		if why := c.refuses(asMailbox(text)); !why.IsZero() {
			return refusal.New(refusal.BadName, "csr.subject", "the name constraints of issuer %s do not allow %q: %s",
				c.Name, refusal.Clip(text), why)
		}
	}

	for _, cn := range subject.values(oidCommonName) {
		for _, n := range c.hostsIn(cn, cert, names) {
			if why := c.Names.Refuses(n); !why.IsZero() {
				return refusal.New(refusal.BadName, "csr.subject",
					"clients read the common name %q as a host, which the name constraints of issuer %s do not allow: %s",
					refusal.Clip(cn), c.Name, why)
			}
		}
	}

	return c.allowsSubject(subject)
}

func asMailbox(text string) san.Name {
	at := strings.LastIndexByte(text, '@') + 1
	return san.Name{Kind: san.Email, Value: text[:at] + strings.ToLower(text[at:])}
}

// refuses returns why an alternative name is not allowed, if there is one.
func (c *CA) refuses(n san.Name) phrase.Phrase {
	isOtherName := n.Kind == san.UPN || n.Kind == san.Device
	switch {
	case n.Kind == san.URI:
		if why := c.unmatchable(n.Value); !why.IsZero() {
			return why
		}
	case isOtherName && c.limitsOtherNames:
		return phrase.Of("they limit other names, which OpenSSL cannot compare and so rejects")
	case n.Kind == san.UPN && c.Own:
		// No verifier does this. But officers who limit a CA to a domain mean its accounts too, so a UPN counts as a mailbox.
		return c.Names.Refuses(asMailbox(n.Value))
	}

	return c.Names.Refuses(n)
}

// unmatchable returns why verifiers cannot compare a URI with the constraints, if there is one. Under constraints of any form, Go requires
// that its host is a name. OpenSSL 3.0 takes everything up to the next colon for the host, even if that colon is in the path.
func (c *CA) unmatchable(uri string) phrase.Phrase {
	u, err := url.Parse(uri)
	if err != nil {
		return phrase.Of("clients reject a URI without a host name under name constraints")
	}
	if _, err := netip.ParseAddr(u.Hostname()); err == nil || u.Hostname() == "" {
		return phrase.Of("clients reject a URI without a host name under name constraints")
	}

	_, rest, _ := strings.Cut(uri, "://")
	host, _, colon := strings.Cut(rest, ":")
	if !colon {
		host, _, _ = strings.Cut(rest, "/")
	}
	if len(c.Cert.PermittedURIDomains) > 0 && host != u.Hostname() {
		return phrase.Of("OpenSSL does not find its host; end the host with a slash, and write later colons as %%3A")
	}

	return phrase.Phrase{}
}

var (
	opensslHost = regexp.MustCompile(`^\w([\w-]*\w)?(\.\w([\w-]*\w)?)+$`)
	javaHost    = regexp.MustCompile(`^[[:alnum:]][[:alnum:]-]*(\.[[:alnum:]][[:alnum:]-]*)*$`)
)

// hostsIn returns the names that verifiers read into a common name if the certificate has no alternative name of their kind:
//   - OpenSSL reads a host of two or more labels, in the certificate of an end entity.
//   - Java also reads a single label and an address, and does so in certificates of CAs too.
//   - GnuTLS and NSS read any text in a server's certificate as a host.
//
// Under a CA that was created here, whose clients have names like "alice" or "20240001", only OpenSSL's reading applies, and
// curl's of a server's address.
func (c *CA) hostsIn(cn string, cert *x509.Certificate, names []san.Name) (out []san.Name) {
	// A template has no Raw. A CA that exists already, like CORP-CA, is not refused for what only Java reads into its name.
	if cert.IsCA && cert.Raw != nil {
		return nil
	}

	lacks := func(k san.Kind) bool {
		return !slices.ContainsFunc(names, func(n san.Name) bool { return n.Kind == k })
	}
	anyUse := len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) == 0
	serverUse := anyUse || slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	server := !cert.IsCA && serverUse
	if server {
		cn = san.AsHost(cn)
	}

	if addr, ok := san.AddressIn(cn); ok && strings.ContainsAny(cn, ".:") {
		readAsAddress := server || !c.Own
		if readAsAddress && lacks(san.IP) {
			out = append(out, addr)
		}
	}

	wildcard := server && strings.Contains(cn, "*")
	byOpenSSL := !cert.IsCA && opensslHost.MatchString(cn)
	isHost := wildcard || byOpenSSL
	if !isHost && !c.Own {
		isHost = server || javaHost.MatchString(cn)
	}
	if isHost && lacks(san.DNS) {
		out = append(out, san.Name{Kind: san.DNS, Value: strings.ToLower(cn)})
	}

	return out
}

// allowsSubject applies the constraints of the form directoryName, which an empty subject always meets.
func (c *CA) allowsSubject(subject directoryName) error {
	if len(subject.rdns) == 0 {
		return nil
	}
	if at := slices.IndexFunc(c.excludedSubjects, subject.within); at >= 0 {
		return refusal.New(refusal.BadName, "csr.subject", "the name constraints of issuer %s exclude the subject %q, as it is within %s",
			c.Name, refusal.Clip(subject.String()), c.excludedSubjects[at])
	}
	if len(c.permittedSubjects) > 0 && !slices.ContainsFunc(c.permittedSubjects, subject.within) {
		return refusal.New(refusal.BadName, "csr.subject",
			"the name constraints of issuer %s permit only subjects within %s, and %q is not; use a profile that gives such a subject",
			c.Name, c.permittedSubjects[0], refusal.Clip(subject.String()))
	}

	return nil
}

// SubjectFor returns a subject with a common name, DER, within the subtree that the nearest CA permits; nil if none limits subjects.
func (p Path) SubjectFor(cn string) ([]byte, error) {
	at := slices.IndexFunc(p, func(c *CA) bool { return len(c.permittedSubjects) > 0 })
	if at < 0 {
		return nil, nil
	}

	base := cryptobyte.String(p[at].permittedSubjects[0].der)
	base.ReadASN1(&base, cbasn1.SEQUENCE) // it was parsed before
	var b cryptobyte.Builder
	b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddBytes(base)
		b.AddASN1(cbasn1.SET, func(b *cryptobyte.Builder) {
			b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
				b.AddASN1ObjectIdentifier(oidCommonName)
				b.AddASN1(cbasn1.UTF8String, func(b *cryptobyte.Builder) { b.AddBytes([]byte(cn)) })
			})
		})
	})

	return b.Bytes()
}

// Rules lists the name constraints of a certificate for users: as a ceremony writes them, and subjects after "subject:".
func Rules(cert *x509.Certificate) (permitted, excluded []string) {
	c, _ := Read("", cert) // what could be read is still worth showing
	list := func(rules []certprofile.NameRule, subjects []directoryName) (out []string) {
		for _, r := range rules {
			out = append(out, r.String())
		}
		for _, s := range subjects {
			out = append(out, "subject:"+s.String())
		}
		return out
	}

	written := certprofile.ConstraintsOf(cert)
	return list(written.Permit, c.permittedSubjects), list(written.Deny, c.excludedSubjects)
}

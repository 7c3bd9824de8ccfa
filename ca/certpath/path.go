package certpath

import (
	"cmp"
	"crypto/x509"
	"errors"
	"slices"
	"strings"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/refusal"
)

// CA is the certificate of a CA with the limits that it sets for all below it.
type CA struct {
	Name  string // in messages
	Cert  *x509.Certificate
	Own   bool                     // Chancery made it; [Read] can tell only if its constraints permit [certprofile.Nowhere]
	Names *certprofile.Constraints // on hosts, addresses, mailboxes and URIs; nil: it has no name constraints of any form

	permittedSubjects, excludedSubjects []directoryName
	limitsOtherNames                    bool
}

// Read returns the limits of a certificate. With an error they are incomplete, and nothing may be issued under them.
func Read(name string, cert *x509.Certificate) (*CA, error) {
	c := &CA{Name: name, Cert: cert}
	for _, e := range cert.Extensions {
		if !e.Id.Equal(oidNameConstraints) {
			continue
		}

		c.Names = certprofile.ConstraintsOf(cert)
		c.Own = slices.ContainsFunc(c.Names.Permit, func(r certprofile.NameRule) bool { return r.Value == certprofile.Nowhere })

		// When Go excludes the mailboxes or URIs of a host, it excludes the mailboxes or URIs of the hosts below it too. The stricter
		// reading decides.
		for _, r := range c.Names.Deny {
			mailboxOrURI := r.Kind == san.Email || r.Kind == san.URI
			namesOneHost := !strings.HasPrefix(r.Value, ".") && !strings.Contains(r.Value, "@")
			if mailboxOrURI && namesOneHost {
				c.Names.Deny = append(c.Names.Deny, certprofile.NameRule{Kind: r.Kind, Value: "." + r.Value})
			}
		}

		return c, c.readSubtrees(e.Value)
	}

	return c, nil
}

// Path is an issuer and the CAs above it, nearest first, with the root.
type Path []*CA

// Allows refuses a certificate, or the template of one, that would not verify if the first CA signed it. names are its
// alternative names. The validity is not checked here. Errors: [*refusal.Error].
func (p Path) Allows(cert *x509.Certificate, names []san.Name) error {
	below := 0
	if cert.IsCA {
		below = 1
	}
	if err := p.AllowsLevels(below); err != nil {
		return err
	}

	for _, c := range p {
		if err := c.allowsNames(cert, names); err != nil {
			return err
		}
	}

	return cmp.Or(p.AllowsUsages(cert), p.allowsPolicies(cert))
}

// AllowsUsages is the part of [Path.Allows] about extended key usages.
func (p Path) AllowsUsages(cert *x509.Certificate) error {
	for _, c := range p {
		if err := c.allowsUsages(cert); err != nil {
			return err
		}
	}
	return nil
}

// AllowsLevels refuses more levels of CAs below the first than the path lengths allow (RFC 5280 §6.1.4 l, m).
func (p Path) AllowsLevels(levels int) error {
	for n, c := range p {
		// The n CAs of the path that are below this one count against its limit too.
		limit := c.Cert.MaxPathLen
		unlimited := !c.Cert.BasicConstraintsValid || limit < 0
		switch {
		case unlimited || levels+n <= limit:
		case n == 0 && limit == 0:
			return refusal.New(refusal.IssuerUnavailable, "issuer", "the issuer may not have CAs below it (pathLen 0)")
		default:
			return refusal.New(refusal.IssuerUnavailable, "issuer",
				"issuer %s may have %d levels of CAs below it (pathLen), and this would make %d", c.Name, limit, levels+n)
		}
	}

	return nil
}

// AllowsRules refuses a permit rule for a new CA below the first, if the path allows none of the rule's names.
func (p Path) AllowsRules(permit []string) error {
	for _, text := range permit {
		rule, err := certprofile.ParseNameRule(text)
		if err != nil {
			return refusal.New(refusal.BadProfile, "limits", "%v", err)
		}
		for _, c := range p {
			if why := c.Names.RefusesAll(rule); !why.IsZero() {
				return refusal.New(refusal.BadName, "permit", "the name constraints of issuer %s do not allow %q: %s", c.Name, text, why)
			}
		}
	}

	return nil
}

// checkNesting refuses a path in which a CA is outside the path length or the name constraints of those above it.
func (p Path) checkNesting() error {
	err := p.AllowsLevels(0)
	for n, below := range p {
		for _, up := range p[n+1:] {
			// Name constraints do not apply to a self-issued CA certificate, which has the same name as its issuer.
			if err == nil && !SameName(below.Cert.RawSubject, below.Cert.RawIssuer) {
				err = up.allowsNames(below.Cert, san.Of(below.Cert))
			}
		}
	}

	if r, refused := errors.AsType[*refusal.Error](err); refused {
		return refusal.New(refusal.BadProfile, "chain", "clients reject this chain: %s; have the CA above sign within its limits",
			r.Phrase())
	}

	return err
}

// allowsUsages requires that a CA which lists extended key usages lists the usages of a certificate. Clients do, though RFC 5280 does not.
func (c *CA) allowsUsages(cert *x509.Certificate) error {
	if len(c.Cert.ExtKeyUsage)+len(c.Cert.UnknownExtKeyUsage) == 0 || slices.Contains(c.Cert.ExtKeyUsage, x509.ExtKeyUsageAny) {
		return nil
	}

	for _, u := range cert.ExtKeyUsage {
		if !slices.Contains(c.Cert.ExtKeyUsage, u) {
			return refusal.New(refusal.IssuerUnavailable, "issuer",
				"the certificate of issuer %s does not allow all extended key usages of the profile", c.Name)
		}
	}

	for _, u := range cert.UnknownExtKeyUsage {
		if !slices.ContainsFunc(c.Cert.UnknownExtKeyUsage, u.Equal) {
			return refusal.New(refusal.IssuerUnavailable, "issuer",
				"the certificate of issuer %s does not allow the extended key usage %s of the profile", c.Name, u)
		}
	}

	// A CA without the extension claims every usage, which is more than this CA has.
	if cert.IsCA && len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) == 0 {
		return refusal.New(refusal.IssuerUnavailable, "issuer",
			"the certificate of issuer %s is restricted to some extended key usages; a CA below it must list its own", c.Name)
	}

	return nil
}

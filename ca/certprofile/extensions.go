package certprofile

import (
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"net"
	"slices"

	"chancery/ca/san"
)

// Ways to make a subject key identifier.
const (
	keyIDSHA256 = "sha-256" // method 1 of RFC 7093 §2
	keyIDSHA1   = "sha-1"   // method 1 of RFC 5280 §4.2.1.2
)

// KeyID returns the subject key identifier of a key, in 20 bytes. way is "sha-1", or anything else for a truncated SHA-256.
func KeyID(spki []byte, way string) []byte {
	bits, err := PublicKeyBits(spki)
	if err != nil {
		bits = spki
	}
	if way == keyIDSHA1 {
		sum := sha1.Sum(bits)
		return sum[:]
	}
	sum := sha256.Sum256(bits)
	return sum[:20]
}

// AddExtensions adds to a template the extensions that crypto/x509 cannot write: policies with a CPS, a critical extKeyUsage,
// noRevAvail, and the profile's own.
func (p *Profile) AddExtensions(t *x509.Certificate) error {
	add := func(id asn1.ObjectIdentifier, critical bool, value any) error {
		der, err := asn1.Marshal(value)
		if err != nil {
			return fmt.Errorf("encoding extension %s: %w", id, err)
		}
		t.ExtraExtensions = append(t.ExtraExtensions, pkix.Extension{Id: id, Critical: critical, Value: der})
		return nil
	}

	if len(p.Policies) > 0 {
		type qualifier struct {
			ID  asn1.ObjectIdentifier
			URI string `asn1:"ia5"`
		}
		type information struct {
			ID         asn1.ObjectIdentifier
			Qualifiers []qualifier `asn1:"omitempty"`
		}

		var all []information
		for _, id := range p.Policies {
			i := information{ID: asn1.ObjectIdentifier(id.ID)}
			if id.CPS != "" {
				i.Qualifiers = []qualifier{{oidCPS, id.CPS}}
			}
			all = append(all, i)
		}

		if err := add(oidPolicies, false, all); err != nil {
			return err
		}
	}

	if p.ExtKeyUsageCritical {
		var all []asn1.ObjectIdentifier
		for _, e := range p.ExtKeyUsage {
			id, err := usageID(e)
			if err != nil {
				return err
			}
			all = append(all, id)
		}

		if err := add(OIDExtKeyUsage, true, all); err != nil {
			return err
		}
	}

	if p.Revocation == ByNone {
		if err := add(oidNoRevAvail, false, asn1.NullRawValue); err != nil {
			return err
		}
	}

	for _, e := range p.Extensions {
		t.ExtraExtensions = append(t.ExtraExtensions, pkix.Extension{Id: asn1.ObjectIdentifier(e.ID), Critical: e.Critical, Value: e.Value})
	}

	return nil
}

// CopiedExtensions adds the extensions that the profile copies from requests, with their values unchanged and never critical. The
// SID extension is not copied: it is written from the checked names.
func (p *Profile) CopiedExtensions(t *x509.Certificate, asked []pkix.Extension) {
	for _, e := range asked {
		if slices.ContainsFunc(p.Copies, e.Id.Equal) && !e.Id.Equal(san.OIDSIDExtension) {
			t.ExtraExtensions = append(t.ExtraExtensions, pkix.Extension{Id: e.Id, Value: e.Value})
		}
	}
}

// Nowhere is a host that can never exist (RFC 6761 §6.4).
const Nowhere = "nowhere.invalid"

// Constrain writes name constraints into the certificate of a CA (RFC 5280 §4.2.1.10). If anything is permitted, each name
// type without a permit rule is restricted to a host that cannot exist; otherwise a verifier would accept all names of that
// type.
func (c *Constraints) Constrain(t *x509.Certificate) {
	if c == nil {
		return
	}

	t.PermittedDNSDomainsCritical = true
	put := func(rules []NameRule, dns, email, uri *[]string, ip *[]*net.IPNet) {
		for _, r := range rules {
			switch r.Kind {
			case san.DNS:
				*dns = append(*dns, r.Value)
			case san.Email:
				*email = append(*email, r.Value)
			case san.URI:
				*uri = append(*uri, r.Value)
			case san.IP:
				*ip = append(*ip, &net.IPNet{IP: r.net.Addr().AsSlice(), Mask: net.CIDRMask(r.net.Bits(), r.net.Addr().BitLen())})
			}
		}
	}

	put(c.Permit, &t.PermittedDNSDomains, &t.PermittedEmailAddresses, &t.PermittedURIDomains, &t.PermittedIPRanges)
	put(c.Deny, &t.ExcludedDNSDomains, &t.ExcludedEmailAddresses, &t.ExcludedURIDomains, &t.ExcludedIPRanges)
	if len(c.Permit) == 0 {
		return
	}

	forbidIfEmpty := func(permitted *[]string) {
		if len(*permitted) == 0 {
			*permitted = []string{Nowhere}
		}
	}
	forbidIfEmpty(&t.PermittedDNSDomains)
	forbidIfEmpty(&t.PermittedEmailAddresses)
	forbidIfEmpty(&t.PermittedURIDomains)

	// For addresses the same is done by excluding all of IPv4, or of IPv6, if no network of that family is permitted.
	for _, size := range []int{net.IPv4len, net.IPv6len} {
		all := &net.IPNet{IP: make(net.IP, size), Mask: make(net.IPMask, size)}
		excluded := slices.ContainsFunc(t.ExcludedIPRanges, func(n *net.IPNet) bool { return n.String() == all.String() })
		if !excluded && !slices.ContainsFunc(t.PermittedIPRanges, func(n *net.IPNet) bool { return len(n.IP) == size }) {
			t.ExcludedIPRanges = append(t.ExcludedIPRanges, all)
		}
	}
}

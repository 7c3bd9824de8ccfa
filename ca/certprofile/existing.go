package certprofile

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

// Difference is a field in which the certificate that a profile would make differs from an existing one.
type Difference struct {
	Member     string // e.g. "validity"
	Was, Would string
}

// RequestFor reconstructs a request that could have produced a certificate. Usages are left out, as the profile decides on
// them.
func RequestFor(cert *x509.Certificate, prof *Profile) (*CSR, error) {
	if cert.IsCA {
		return nil, refusal.New(refusal.BadCSR, "csr.basicConstraints",
			"it is the certificate of a CA; officers must approve CA certificates (chancery ceremony)")
	}
	if err := CheckKey("csr.subjectPublicKeyInfo", cert.PublicKey, prof.Keys); err != nil {
		return nil, err
	}

	r := &x509.CertificateRequest{
		Subject:                 cert.Subject,
		RawSubject:              cert.RawSubject,
		PublicKey:               cert.PublicKey,
		PublicKeyAlgorithm:      cert.PublicKeyAlgorithm,
		RawSubjectPublicKeyInfo: cert.RawSubjectPublicKeyInfo,
		DNSNames:                cert.DNSNames,
		IPAddresses:             cert.IPAddresses,
		EmailAddresses:          cert.EmailAddresses,
		URIs:                    cert.URIs,
	}

	for _, e := range cert.Extensions {
		hasNames := e.Id.Equal(OIDSAN) || e.Id.Equal(san.OIDSIDExtension)
		copied := slices.ContainsFunc(prof.Copies, e.Id.Equal)
		if !hasNames && !copied {
			continue
		}
		if err := CheckExtension(e.Id, e.Value, prof); err != nil {
			return nil, err
		}
		r.Extensions = append(r.Extensions, e)
	}

	c := &CSR{CertificateRequest: r, SPKI: sha256.Sum256(cert.RawSubjectPublicKeyInfo)}
	if err := c.ReadNames(); err != nil {
		return c, err
	}
	if prof.FreeCommonName() {
		return c, nil
	}

	return c, c.ReadCommonName()
}

// Differences lists the fields in which the certificate that a profile would make differs from an existing one.
func Differences(was, would *x509.Certificate) (out []Difference) {
	add := func(member, a, b string) {
		if a != b {
			out = append(out, Difference{member, plaintext.Clip(a, 300), plaintext.Clip(b, 300)})
		}
	}

	add("subject", dn.Text(was.RawSubject), dn.Text(would.RawSubject))
	add("names", sortedNames(was), sortedNames(would))
	add("validity", validityInDays(was), validityInDays(would))
	add("key_usage", usageNames(was.KeyUsage), usageNames(would.KeyUsage))
	add("ext_key_usage", extKeyUsagesOf(was), extKeyUsagesOf(would))
	add("extensions", extensionsOf(was), extensionsOf(would))
	return out
}

func sortedNames(c *x509.Certificate) string {
	var out []string
	for _, n := range san.Of(c) {
		out = append(out, strings.ToLower(n.String()))
	}
	slices.Sort(out)
	return strings.Join(slices.Compact(out), " ")
}

// validityInDays returns a validity rounded to days, so that backdating by an hour makes no difference.
func validityInDays(c *x509.Certificate) string {
	return fmt.Sprintf("%dd", int((c.NotAfter.Sub(c.NotBefore)+12*time.Hour)/(24*time.Hour)))
}

func usageNames(u x509.KeyUsage) string {
	var out []string
	for i, n := range []string{
		"digitalSignature", "contentCommitment", "keyEncipherment", "dataEncipherment", "keyAgreement", "keyCertSign", "cRLSign",
		"encipherOnly", "decipherOnly",
	} {
		if u&(1<<i) != 0 {
			out = append(out, n)
		}
	}
	return strings.Join(out, " ")
}

// extKeyUsagesOf lists the extended key usages by their identifiers, sorted.
func extKeyUsagesOf(c *x509.Certificate) string {
	for _, e := range c.Extensions {
		var ids []asn1.ObjectIdentifier
		if e.Id.Equal(OIDExtKeyUsage) {
			if _, err := asn1.Unmarshal(e.Value, &ids); err != nil {
				return "unreadable"
			}
			return sortedIDs(ids)
		}
	}
	return ""
}

func sortedIDs(ids []asn1.ObjectIdentifier) string {
	var out []string
	for _, id := range ids {
		out = append(out, id.String())
	}
	slices.Sort(out)
	return strings.Join(out, " ")
}

// extensionsOf lists the kinds of extensions that a certificate has, except those already compared above.
func extensionsOf(c *x509.Certificate) string {
	var ids []asn1.ObjectIdentifier
	for _, e := range c.Extensions {
		if !slices.ContainsFunc(comparedApart, e.Id.Equal) {
			ids = append(ids, e.Id)
		}
	}
	return sortedIDs(ids)
}

var comparedApart = []asn1.ObjectIdentifier{
	OIDSAN, OIDKeyUsage, OIDExtKeyUsage, OIDSKI, OIDBasicConstraints,
}

package ca

import (
	"context"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

// Shadow is what a profile would have made of a request that another CA answered with a
// certificate.
type Shadow struct {
	Refused *refusal.Error // nil: there would be a certificate
	Differs []Difference   // fields that would differ
}

// Difference is a certificate field that would differ.
type Difference struct {
	Member     string // e.g. "validity"
	Was, Would string
}

// Shadow asks what a profile would make of a request for a certificate that another CA issued: for the same key, names and
// subject. Nothing is signed or stored. json is the profile; nil: the one in force under that name. Errors: *refusal.Error,
// for the certificate or the profile.
func (a *Authority) Shadow(ctx context.Context, name string, json []byte, issuer string, der []byte) (Shadow, error) {
	prof, err := a.Registry.draftOrActive(ctx, name, json)
	if err != nil {
		return Shadow{}, err
	}
	is, err := a.Registry.issuerFor(prof, issuer)
	if err != nil {
		return Shadow{}, err
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return Shadow{}, refusal.New(refusal.BadCSR, "certificate", "it cannot be read as a certificate (RFC 5280 §4.1)")
	}
	var denial *refusal.Error
	req, err := asIfAsked(cert, prof)
	if err == nil {
		var p *Prepared
		if p, err = a.decideOn(ctx, prof, is, req, Request{Profile: name, Issuer: issuer, Requester: "shadow"}); err == nil {
			return p.differences(cert)
		}
	}
	if errors.As(err, &denial) {
		return Shadow{Refused: denial}, nil
	}
	return Shadow{}, err
}

// draftOrActive finds the profile of a preview: json, or the one in force under that name.
func (reg *Registry) draftOrActive(ctx context.Context, name string, json []byte) (*certprofile.Profile, error) {
	if json == nil {
		return reg.profileFor(ctx, name, certprofile.Requests)
	}
	prof, err := certprofile.Read(name, json)
	if err != nil {
		return nil, refusal.New(refusal.BadProfile, "document", "%v", err)
	}
	if !prof.For(certprofile.Requests) {
		return nil, refusal.New(refusal.BadProfile, "document", "profile %s is not for requests, so it cannot be previewed with one", name)
	}
	return prof, nil
}

// asIfAsked reconstructs a request that could have produced a certificate. Usages are left out, as the profile decides on
// them.
func asIfAsked(cert *x509.Certificate, prof *certprofile.Profile) (*certprofile.CSR, error) {
	if cert.IsCA {
		return nil, refusal.New(refusal.BadCSR, "csr.basicConstraints",
			"it is the certificate of a CA; officers decide about those (chancery ceremony)")
	}
	if err := certprofile.CheckKey("csr.subjectPublicKeyInfo", cert.PublicKey, prof.Keys); err != nil {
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
		if !e.Id.Equal(certprofile.OIDSAN) && !slices.ContainsFunc(prof.Copies, e.Id.Equal) {
			continue
		}
		if err := certprofile.CheckExtension(e.Id, e.Value, prof); err != nil {
			return nil, err
		}
		r.Extensions = append(r.Extensions, e)
	}
	c := &certprofile.CSR{CertificateRequest: r, SPKI: hashOfSPKI(cert)}
	if err := c.ReadNames(); err != nil || prof.FreeCommonName() {
		return c, err
	}
	return c, c.ReadCommonName()
}

// differences lists how a prepared certificate differs from an existing one.
func (p *Prepared) differences(was *x509.Certificate) (s Shadow, err error) {
	der, err := p.issuer.assembleUnsigned(p.tbs)
	if err != nil {
		return s, err
	}
	would, err := x509.ParseCertificate(der)
	if err != nil {
		return s, fmt.Errorf("reading back the certificate: %w", err)
	}
	add := func(member, a, b string) {
		if a != b {
			s.Differs = append(s.Differs, Difference{member, plaintext.Clip(a, 300), plaintext.Clip(b, 300)})
		}
	}
	add("subject", was.Subject.String(), would.Subject.String())
	add("names", sortedNames(was), sortedNames(would))
	add("validity", days(was), days(would))
	add("key_usage", usageNames(was.KeyUsage), usageNames(would.KeyUsage))
	add("ext_key_usage", extendedOf(was), extendedOf(would))
	add("extensions", extensionsOf(was), extensionsOf(would))
	return s, nil
}

func sortedNames(c *x509.Certificate) string {
	var out []string
	for _, n := range san.Of(c) {
		out = append(out, strings.ToLower(n.String()))
	}
	slices.Sort(out)
	return strings.Join(slices.Compact(out), " ")
}

// days returns a validity in days: backdating by an hour makes no difference.
func days(c *x509.Certificate) string {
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

// extendedOf lists the extended key usages by their identifiers, sorted.
func extendedOf(c *x509.Certificate) string {
	for _, e := range c.Extensions {
		var ids []asn1.ObjectIdentifier
		if e.Id.Equal(certprofile.OIDExtKeyUsage) {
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
		if !slices.ContainsFunc(compared, e.Id.Equal) {
			ids = append(ids, e.Id)
		}
	}
	return sortedIDs(ids)
}

var compared = []asn1.ObjectIdentifier{
	certprofile.OIDSAN, certprofile.OIDKeyUsage, certprofile.OIDExtKeyUsage, certprofile.OIDSKI, certprofile.OIDBasicConstraints,
}

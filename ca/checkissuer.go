package ca

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/ca/san"
	"chancery/internal/refusal"
)

// checkIssuer refuses what the issuer's own certificate and those above it do not
// cover (RFC 5280 §6.1).
func (reg *Registry) checkIssuer(is *issuer, tmpl *x509.Certificate, names []san.Name) error {
	now, parent, end := reg.cfg.Now(), is.cert, reg.chainEnd(is)
	switch {
	case tmpl.IsCA && parent.MaxPathLenZero:
		return refusal.New(refusal.IssuerUnavailable, "issuer", "the issuer may not have CAs below it (pathLen 0)")
	case now.Before(parent.NotBefore) || now.After(end):
		return refusal.New(refusal.IssuerUnavailable, "issuer", "the issuer's certificate is valid from %s to %s only",
			parent.NotBefore.Format(time.RFC3339), end.Format(time.RFC3339))
	case tmpl.NotAfter.After(end):
		return refusal.New(refusal.BadValidity, "not_after",
			"the certificate would outlive its issuer, which expires at %s; ask for an earlier end, or for none", end.Format(time.RFC3339))
	case tmpl.NotBefore.Before(parent.NotBefore):
		return refusal.New(refusal.IssuerUnavailable, "issuer",
			"the certificate would become valid before its issuer, which is valid from %s",
			parent.NotBefore.Format(time.RFC3339))
	}
	if is.wrong.any() {
		return refusal.New(refusal.IssuerUnavailable, "issuer",
			"the CRL of issuer %s is incorrect; no certificate is signed until it is reissued", is.name)
	}
	for between := 0; ; between++ {
		if err := is.covers(tmpl, names, between); err != nil {
			return err
		}
		if is.revoked.Load() {
			return refusal.New(refusal.IssuerUnavailable, "issuer", "the certificate of issuer %s is revoked", is.name)
		}
		if is.root() {
			for _, up := range is.externalChain {
				between++
				if err := up.covers(tmpl, names, between); err != nil {
					return err
				}
			}
			return nil
		}
		up, err := reg.issuer(is.parent)
		if err != nil {
			return err
		}
		is = up
	}
}

// covers checks path length, name constraints and extended key usages of an issuer's certificate against a certificate to be
// issued below it, with the given number of CAs in between (RFC 5280 §6.1.3 b, c, §6.1.4 m). Clients do so for usages too,
// though the RFC does not require it.
func (i *issuer) covers(tmpl *x509.Certificate, names []san.Name, between int) error {
	if i.unusable != nil {
		return refusal.New(refusal.IssuerUnavailable, "issuer", "issuer %s signs only CRLs until it has another certificate: %v",
			i.name, i.unusable)
	}
	if maxBelow := i.cert.MaxPathLen; tmpl.IsCA && i.cert.BasicConstraintsValid && maxBelow >= 0 && between >= maxBelow {
		return refusal.New(refusal.IssuerUnavailable, "issuer",
			"issuer %s may have %d levels of CAs below it (pathLen), and this would be one more", i.name, maxBelow)
	}
	for _, n := range names {
		if why := i.constraints.Refuses(n); why != "" {
			return &refusal.Error{
				Code:    refusal.BadName,
				Field:   "csr.subjectAltName",
				Detail:  fmt.Sprintf("the name constraints of issuer %s do not allow %q: %s", i.name, refusal.Clip(n.Value), why),
				Subject: n,
			}
		}
	}
	if cn := hostInSubject(tmpl, names); cn != "" {
		if why := i.constraints.Only(san.DNS).Refuses(san.Name{Kind: san.DNS, Value: strings.ToLower(cn)}); why != "" {
			return refusal.New(refusal.BadName, "csr.subject",
				"clients read the common name %q as a host, which the name constraints of issuer %s do not allow: %s",
				refusal.Clip(cn), i.name, why)
		}
	}
	if len(i.cert.ExtKeyUsage)+len(i.cert.UnknownExtKeyUsage) == 0 || slices.Contains(i.cert.ExtKeyUsage, x509.ExtKeyUsageAny) {
		return nil
	}
	for _, u := range tmpl.ExtKeyUsage {
		if !slices.Contains(i.cert.ExtKeyUsage, u) {
			return refusal.New(refusal.IssuerUnavailable, "issuer",
				"the certificate of issuer %s does not allow all extended key usages of the profile", i.name)
		}
	}
	for _, u := range tmpl.UnknownExtKeyUsage {
		if !slices.ContainsFunc(i.cert.UnknownExtKeyUsage, u.Equal) {
			return refusal.New(refusal.IssuerUnavailable, "issuer",
				"the certificate of issuer %s does not allow the extended key usage %s of the profile", i.name, u)
		}
	}
	if tmpl.IsCA && len(tmpl.ExtKeyUsage)+len(tmpl.UnknownExtKeyUsage) == 0 {
		return refusal.New(refusal.IssuerUnavailable, "issuer",
			"the certificate of issuer %s is restricted to some extended key usages; a CA below it must list its own", i.name)
	}
	return nil
}

// hostInSubject returns a common name that OpenSSL checks against name constraints: that of a certificate without DNS names,
// if it could be a host name of two or more labels.
func hostInSubject(tmpl *x509.Certificate, names []san.Name) string {
	if tmpl.IsCA || slices.ContainsFunc(names, func(n san.Name) bool { return n.Kind == san.DNS }) {
		return ""
	}
	var rdns pkix.RDNSequence
	if _, err := asn1.Unmarshal(tmpl.RawSubject, &rdns); err != nil {
		return ""
	}
	var subject pkix.Name
	subject.FillFromRDNSequence(&rdns)
	cn := subject.CommonName
	labels := strings.Split(cn, ".")
	for _, l := range labels {
		if len(labels) < 2 || l == "" || l[0] == '-' || l[len(l)-1] == '-' || strings.ContainsFunc(l, func(r rune) bool {
			return r != '-' && r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
		}) {
			return ""
		}
	}
	return cn
}

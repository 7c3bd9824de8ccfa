package ca

import (
	"crypto/x509"
	"time"

	"chancery/ca/certpath"
	"chancery/ca/san"
	"chancery/internal/refusal"
)

// checkCovers refuses a certificate that clients would reject because of the issuer's chain (RFC 5280 §6.1): every CA in it must be valid
// now and for the certificate's whole lifetime, must allow its names and usages, and must not be revoked.
func (i *Issuer) checkCovers(tmpl *x509.Certificate, names []san.Name) error {
	chain := i.withAncestors()
	now := i.registry.cfg.Now()
	start := chainStart(chain)
	end := i.chainEnd()

	switch {
	case now.Before(start) || now.After(end):
		return refusal.New(refusal.IssuerUnavailable, "issuer", "the issuer's certificate is valid from %s to %s only",
			start.Format(time.RFC3339), end.Format(time.RFC3339))
	case tmpl.NotAfter.After(end):
		return refusal.New(refusal.BadValidity, "not_after",
			"the certificate would outlive its issuer, which expires at %s; request an earlier expiry, or omit it",
			end.Format(time.RFC3339))
	case tmpl.NotBefore.Before(start):
		return refusal.New(refusal.IssuerUnavailable, "issuer",
			"the certificate would become valid before its issuer, which is valid from %s", start.Format(time.RFC3339))
	case i.Halted():
		// An issuer that does not publish its revocations correctly must not add certificates (P4: status is true).
		return refusal.New(refusal.IssuerUnavailable, "issuer",
			"the CRL of issuer %s is incorrect; no certificate is signed until it is reissued", i.name)
	}

	path, err := i.path()
	if err != nil {
		return err
	}
	if err := path.Allows(tmpl, names); err != nil {
		return err
	}

	for _, up := range chain {
		if up.revoked.Load() {
			return refusal.New(refusal.IssuerUnavailable, "issuer", "the certificate of issuer %s is revoked", up.name)
		}
	}

	return nil
}

// path returns the constraints of an issuer and of all CAs above it. It fails closed if any of them are unknown.
func (i *Issuer) path() (path certpath.Path, err error) {
	// The walk up the chain stops early at a parent that did not load. Asking for that parent returns the reason.
	if top := i.top(); !top.IsTop() {
		if _, err := i.registry.Issuer(top.parent); err != nil {
			return nil, err
		}
	}

	for _, up := range i.withAncestors() {
		if up.unusable != nil {
			return nil, refusal.New(refusal.IssuerUnavailable, "issuer",
				"issuer %s signs only CRLs until it has another certificate: %v", up.name, up.unusable)
		}
		path = append(path, up.limits)
	}

	return path, nil
}

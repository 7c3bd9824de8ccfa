package ca

import (
	"crypto/x509"
	"slices"

	"chancery/ca/certprofile"
	"chancery/hsmstore"
)

// A server that checks clients against a file of CRLs refuses every certificate whose issuer has no CRL in that file. So a successor must
// not sign a client's certificate before every server has fetched its CRL. Until then, the closed predecessor signs in its place. An
// overlap as long as the predecessor's CRLs are valid is enough for any server: one with an older file refuses all clients anyway.

// signerFor returns the issuer that signs a request which names an issuer, or none. A requester that names the successor gets it.
func (reg *Registry) signerFor(p *certprofile.Profile, name string) (*Issuer, error) {
	is, err := reg.issuerFor(p, reg.inPlaceOf(name))
	if err != nil || is.name == name {
		return is, err
	}
	return is.orPredecessor(p), nil
}

// orPredecessor returns the oldest predecessor that still signs the certificates of a profile, or else the issuer itself.
func (i *Issuer) orPredecessor(p *certprofile.Profile) *Issuer {
	signer := i
	for _, old := range i.registry.All() {
		if !old.overlaps(p) || !slices.Contains(old.successors(), i) {
			continue
		}
		if signer == i || slices.Contains(old.successors(), signer) {
			signer = old
		}
	}
	return signer
}

// overlaps reports whether a closed issuer still signs the certificates of a profile in place of its successor.
func (i *Issuer) overlaps(p *certprofile.Profile) bool {
	settings := i.settings()
	if !settings.Closed || settings.Successor == "" || settings.Overlap == 0 {
		return false
	}

	// An approval names the issuer, and could be carried out after the overlap.
	if !slices.Contains(p.EKU, x509.ExtKeyUsageClientAuth) || p.IsCA() || p.Approval {
		return false
	}

	next, err := i.registry.Issuer(settings.Successor)
	if err != nil {
		return false
	}
	ends := next.cert.NotBefore.Add(certprofile.MaxBackdate + settings.Overlap.Std())

	// If the predecessor cannot sign, clients are better served by the successor than not at all.
	_, unusable := i.path()
	canSign := unusable == nil && i.key.State() == hsmstore.KeyUsable && !i.KeyUnavailable() && !i.Halted() && !i.chainRevoked()
	now := i.registry.cfg.Now()
	validThroughout := !now.Before(i.cert.NotBefore) && ends.Before(i.chainEnd())
	return now.Before(ends) && canSign && validThroughout
}

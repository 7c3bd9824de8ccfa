package ca

import (
	"context"
	"crypto/x509"
	"slices"

	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// Route is the way from a profile to a signature.
type Route struct {
	Issuer      string
	Constraints []*certprofile.Constraints // on names: the issuer's, and those above it
	MLDSA       bool                       // the issuer or one above it signs with that, which older clients cannot check
}

// Route finds the issuer that signs for a profile, which need not be in force; issuer may be "". It fails if no request could
// ever succeed that way. Whether the issuer is open, valid and able to sign now is not its question. Errors: [*refusal.Error].
func (reg *Registry) Route(p *certprofile.Profile, issuer string) (Route, error) {
	is, err := reg.issuerFor(p, issuer)
	if err != nil {
		return Route{}, err
	}

	route := Route{Issuer: is.name}
	if p.For(certprofile.Requests) {
		if err := is.checkDirect(p); err != nil {
			return route, err
		}
	}

	path, err := is.path()
	if err != nil {
		return route, err
	}

	for _, up := range is.above() {
		route.MLDSA = route.MLDSA || up.cert.PublicKeyAlgorithm == x509.MLDSA
	}

	for _, up := range path {
		if up.Names != nil {
			route.Constraints = append(route.Constraints, up.Names)
		}
	}

	always := &x509.Certificate{ExtKeyUsage: p.EKU, UnknownExtKeyUsage: p.OtherEKU} // what no request changes
	if err := p.AddExtensions(always); err != nil {
		return route, err
	}
	if p.Template != "" { // it may add policies
		return route, path.AllowsUsages(always)
	}

	return route, path.Allows(always, nil)
}

// checkDirect refuses requests to a root unless their profile names it. Adopted roots keep issuing directly.
func (i *Issuer) checkDirect(p *certprofile.Profile) error {
	if i.IsTop() && i.adoption == nil && !slices.Contains(p.Issuers, i.name) {
		return refusal.New(refusal.BadProfile, "issuer",
			"%s is a root, which signs requests only under profiles whose issuers name it; leave the issuer out, or name one below it",
			i.name)
	}
	return nil
}

func (i *Issuer) checkOpen() error {
	if i.settings().Closed {
		return refusal.New(refusal.BadProfile, "issuer",
			"issuer %s is closed: it issues no more certificates; leave the issuer out, or name another one", i.name)
	}
	return nil
}

// above returns an issuer and all above it, nearest first.
func (i *Issuer) above() (chain []*Issuer) {
	for !i.IsTop() {
		up, err := i.registry.Issuer(i.parent)
		if err != nil {
			break
		}
		chain = append(chain, i)
		i = up
	}
	return append(append(chain, i), i.externalChain...)
}

// KeyCertificate names the certificates that one issuer has made for a key under one profile.
type KeyCertificate struct {
	Key, Issuer [32]byte // SHA-256 of the SPKI
	Profile     string
}

// ServingIssuer returns the issuer that serves in place of the named one; "" names the default.
func (reg *Registry) ServingIssuer(ctx context.Context, name string) (string, error) {
	if name == "" {
		return reg.defaultIssuer(ctx)
	}
	return reg.inPlaceOf(name), nil
}

// PathToRoot returns the certificates from an issuer up to and including its root, without cross-certificates.
func (reg *Registry) PathToRoot(name string) ([][]byte, error) {
	is, err := reg.Issuer(name)
	if err != nil {
		return nil, err
	}
	return append(is.chain(), is.top().rootCertificate()), nil
}

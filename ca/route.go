package ca

import (
	"context"
	"crypto/x509"
	"slices"
	"time"

	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// Route says which issuer signs for a profile, and what its chain implies for the certificates.
type Route struct {
	Issuer      string
	Constraints []*certprofile.Constraints // on names: the issuer's, and those above it
	NameLimits  *certprofile.Constraints   // set by [NameLimits.Restrict]; nil if there are none
	Ends        time.Time                  // no certificate that it signs lasts longer
	MLDSA       bool                       // the issuer or one above it signs with that, which older clients cannot check
}

// RouteFinder is the type of [Registry.Route].
type RouteFinder func(p *certprofile.Profile, issuer string) (Route, error)

// Route finds the issuer that signs for a profile, which need not be in force; issuer may be "". It returns a [*refusal.Error] if
// no request could ever succeed that way. It does not check whether the issuer is open, valid and able to sign now.
func (reg *Registry) Route(p *certprofile.Profile, issuer string) (Route, error) {
	is, err := reg.issuerFor(p, issuer)
	if err != nil {
		return Route{}, err
	}

	route := Route{Issuer: is.name, Ends: is.chainEnd()}
	if p.For(certprofile.Requests) {
		if err := is.checkDirect(p); err != nil {
			return route, err
		}
	}

	path, err := is.path()
	if err != nil {
		return route, err
	}

	for _, up := range is.withAncestors() {
		route.MLDSA = route.MLDSA || up.cert.PublicKeyAlgorithm == x509.MLDSA
	}

	for _, up := range path {
		if up.Names != nil {
			route.Constraints = append(route.Constraints, up.Names)
		}
	}

	// The chain must allow the parts of the certificate that no request can change.
	always := &x509.Certificate{ExtKeyUsage: p.EKU, UnknownExtKeyUsage: p.OtherEKU}
	if err := p.AddExtensions(always); err != nil {
		return route, err
	}

	// A template may add certificate policies, so only the usages can be evaluated in advance.
	if p.Template != "" {
		return route, path.AllowsUsages(always)
	}

	return route, path.Allows(always, nil)
}

// checkDirect refuses a request to a root unless the profile names that root. Adopted roots are exempt, so that they can continue
// to issue as they did.
func (i *Issuer) checkDirect(p *certprofile.Profile) error {
	isOwnRoot := i.IsTop() && i.adoption == nil
	if isOwnRoot && !slices.Contains(p.Issuers, i.name) {
		return refusal.New(refusal.BadProfile, "issuer",
			"%s is a root, which signs requests only under profiles whose issuers name it; leave the issuer out, or name one below it",
			i.name)
	}
	return nil
}

func (i *Issuer) checkOpen(p *certprofile.Profile) error {
	if i.settings().Closed && !i.overlaps(p) {
		return refusal.New(refusal.BadProfile, "issuer",
			"issuer %s is closed: it issues no more certificates; leave the issuer out, or name another one", i.name)
	}
	return nil
}

// withAncestors returns the issuer and all CAs above it, nearest first, including external ones. It stops early at a parent that
// is not loaded; [Issuer.path] detects that.
func (i *Issuer) withAncestors() (chain []*Issuer) {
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

// ChainWithRoot returns the chain that comes with an issuer's certificates, and the root at its end. Each certificate is signed by the
// next, and there is one root, as clients of Vault's API require. While a new root is being distributed, that is the old root.
func (reg *Registry) ChainWithRoot(name string) ([][]byte, error) {
	is, err := reg.Issuer(name)
	if err != nil {
		return nil, err
	}

	detour, oldRoot := is.detour()
	if detour == nil {
		return reg.PathToRoot(name)
	}
	return slices.Concat(is.chain(), detour, [][]byte{oldRoot}), nil
}

// CACertificates returns what a device needs to verify an issuer's certificates, the issuer first. A device takes its trust anchor
// from this set, so while a new root is being distributed it has both roots, the issuer's own last.
func (reg *Registry) CACertificates(name string) ([][]byte, error) {
	is, err := reg.Issuer(name)
	if err != nil {
		return nil, err
	}

	// A root that signs for devices itself stays first, where they look for the issuer.
	detour, oldRoot := is.detour()
	ownRoot := [][]byte{is.top().rootCertificate()}
	switch {
	case detour == nil:
		return reg.PathToRoot(name)
	case is.IsTop():
		return slices.Concat(ownRoot, detour, [][]byte{oldRoot}), nil
	}

	return slices.Concat(is.chain(), detour, [][]byte{oldRoot}, ownRoot), nil
}

// PathToRoot returns the certificates from an issuer up to and including its root, without cross-certificates. What is handed to
// clients comes from [Registry.ChainWithRoot] or [Registry.CACertificates].
func (reg *Registry) PathToRoot(name string) ([][]byte, error) {
	is, err := reg.Issuer(name)
	if err != nil {
		return nil, err
	}
	return append(is.chain(), is.top().rootCertificate()), nil
}

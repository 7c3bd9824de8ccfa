package ca

import (
	"cmp"
	"context"
	"crypto/x509"
	"time"

	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// StandIn answers what an issuer that need not exist yet would do. It decides as [Authority.Prepare] does, with all checks and
// lints, but hands out no [Prepared], so nothing can be signed. What it decides on takes no space in a CRL shard.
type StandIn struct {
	authority *Authority
	issuer    *Issuer
}

// StandIn returns a stand-in for the successor of an issuer. If successor does not exist yet, it is assumed to be like the issuer.
func (a *Authority) StandIn(ctx context.Context, name, successor string) (*StandIn, error) {
	like, err := a.Registry.Issuer(name)
	if err != nil {
		return nil, err
	}

	cert := a.renewed(ctx, like)
	if successor != "" && a.Registry.HasIssuer(successor) {
		if like, err = a.Registry.Issuer(successor); err != nil {
			return nil, err
		}
		cert = like.cert
	}

	is := &Issuer{
		registry:      a.Registry,
		name:          cmp.Or(successor, name),
		parent:        like.parent,
		key:           like.key,
		spki:          like.spki,
		cert:          cert,
		adoption:      like.adoption,
		externalChain: like.externalChain,
		limits:        like.limits,
		unusable:      like.unusable,
		issuerState:   &issuerState{},
	}
	if like.IsTop() {
		is.parent = is.name
	}

	settings := *like.settings()
	settings.Closed = false
	is.set.Store(&settings)
	return &StandIn{authority: a, issuer: is}, nil
}

// renewed returns the certificate of an issuer as if it had been made now.
func (a *Authority) renewed(ctx context.Context, old *Issuer) *x509.Certificate {
	name := "intermediate"
	if old.cert.MaxPathLenZero {
		name = "issuing"
	}

	cert, now := *old.cert, a.cfg.Now().UTC().Truncate(time.Second)
	life := cert.NotAfter.Sub(cert.NotBefore)
	if prof, err := a.Registry.profileFor(ctx, name, certprofile.Issuers); err == nil && !old.IsTop() {
		life = prof.Validity.Std()
	}
	cert.NotBefore, cert.NotAfter = now.Add(-certprofile.MaxBackdate), now.Add(life)
	if up, err := a.Registry.Issuer(old.parent); err == nil && up != old && up.cert.NotAfter.Before(cert.NotAfter) {
		cert.NotAfter = up.cert.NotAfter
	}

	return &cert
}

// Try decides on the successor of a certificate, for the same requester, profile, names, subject and key, and reports whether
// officers would have to approve it. cert is c, parsed. If the rules refuse it, the error is a [*refusal.Error].
func (s *StandIn) Try(ctx context.Context, c *Certificate, cert *x509.Certificate) (needsApproval bool, err error) {
	inForce, err := s.authority.Registry.profileFor(ctx, c.Profile, certprofile.Requests)
	if err != nil {
		return false, err
	}
	if !inForce.MayAsk(c.Requester) {
		return false, refusal.New(refusal.BadProfile, "profile", "profile %s is not for this requester any more; it is for %v",
			c.Profile, inForce.Requesters)
	}

	prof := *inForce
	prof.FreshKey = false // clients generate a new key; here there is only the old one
	req, err := certprofile.RequestFor(cert, &prof)
	if err != nil {
		return false, err
	}
	if _, err := s.authority.decideOn(ctx, &prof, s.issuer, req, Request{Profile: c.Profile, Requester: c.Requester}); err != nil {
		return false, err
	}
	return prof.Approval, nil
}

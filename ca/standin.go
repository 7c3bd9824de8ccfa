package ca

import (
	"cmp"
	"context"
	"crypto/x509"
	"time"

	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// StandIn answers what an issuer that need not exist yet would do. It runs the checks and lints of [Authority.Prepare], but hands
// out no [Prepared], so nothing can be signed.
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

	cert := a.asIfRenewed(ctx, like)
	if successor != "" && a.Registry.HasIssuer(successor) {
		if like, err = a.Registry.Issuer(successor); err != nil {
			return nil, err
		}
		cert = like.cert
	}

	// The stand-in has a state of its own, so its decisions take no room in the real issuer's CRL shard, and it is neither revoked nor
	// halted if the real issuer is.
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
	is.settingsInForce.Store(&settings)
	return &StandIn{authority: a, issuer: is}, nil
}

// asIfRenewed returns a copy of an issuer's certificate with the dates that it would have if it were issued now.
func (a *Authority) asIfRenewed(ctx context.Context, old *Issuer) *x509.Certificate {
	name := "intermediate"
	if old.cert.MaxPathLenZero {
		name = "issuing"
	}

	cert := *old.cert
	now := a.cfg.Now().UTC().Truncate(time.Second)
	lifetime := cert.NotAfter.Sub(cert.NotBefore)
	if prof, err := a.Registry.profileFor(ctx, name, certprofile.Issuers); err == nil && !old.IsTop() {
		lifetime = prof.Validity.Std()
	}
	cert.NotBefore = now.Add(-certprofile.MaxBackdate)
	cert.NotAfter = now.Add(lifetime)

	// Like any certificate, it would not outlive its issuer.
	up, err := a.Registry.Issuer(old.parent)
	hasParent := err == nil && up != old
	if hasParent && up.cert.NotAfter.Before(cert.NotAfter) {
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

	// A real client would generate a new key if the profile demands one. Here only the old key is at hand.
	prof := *inForce
	prof.FreshKey = false

	req, err := certprofile.RequestFor(cert, &prof)
	if err != nil {
		return false, err
	}
	if _, err := s.authority.decideOn(ctx, &prof, s.issuer, req, Request{Profile: c.Profile, Requester: c.Requester}); err != nil {
		return false, err
	}
	return prof.Approval, nil
}

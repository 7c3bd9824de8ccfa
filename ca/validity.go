package ca

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// briefBackdate limits the backdating for requests with [Request.EndsBy]. Their certificates may last only minutes, and clients
// renew after a share of the time from notBefore, so with the usual backdating they could be due at once.
const briefBackdate = 30 * time.Second

// clientSkew is how far a client's clock may be ahead, when the client adds a lifetime to its own time and asks for that end.
const clientSkew = time.Minute

// decideValidity returns the certificate's notBefore, and sets p.life to the time from then to its expiry.
//
// What a request asks for counts from now, or from the later start that it names. The backdating and the inclusive last second
// are the CA's own doing, and are not taken from it.
func (a *Authority) decideValidity(p *Prepared) (from time.Time, err error) {
	now := a.cfg.Now().UTC().Truncate(time.Second)
	if from, err = p.decideStart(now); err != nil {
		return from, err
	}

	countsFrom := now
	if from.After(now) {
		countsFrom = from
	}

	r := p.req
	longest := time.Duration(p.profile.Validity)
	var end time.Time
	switch {
	case !r.NotAfter.IsZero():
		end = r.NotAfter.UTC().Truncate(time.Second)
		err = p.checkEnd(end, countsFrom)

	case r.Choices.Lifetime != 0:
		end = countsFrom.Add(r.Choices.Lifetime).Truncate(time.Second)
		err = p.checkLifetime()

	case !r.EndsBy.IsZero():
		end = earlier(r.EndsBy.Truncate(time.Second), countsFrom.Add(longest))
		if !end.After(from) {
			err = refusal.New(refusal.BadValidity, "not_after", "%s is before the start of the certificate", end.UTC().Format(time.RFC3339))
		}

	// A renewal does not lengthen the lifetime: a certificate for one day cannot be renewed for a year.
	case p.renewedLifetime > 0:
		end = from.Add(min(longest, p.renewedLifetime) - time.Second)
		if !r.RenewsUntil.IsZero() {
			end = earlier(end, r.RenewsUntil)
		}

	default:
		end = from.Add(longest - time.Second)
	}

	// An end that the requester has chosen is meant for the holder's access, and not only for this certificate.
	if chosen := !r.NotAfter.IsZero() || r.Choices.Lifetime != 0; chosen && !r.Renewable {
		p.chainEnds = end
	}

	p.lifetime = end.Sub(from) + time.Second
	return from, err
}

// decideStart returns the certificate's notBefore.
func (p *Prepared) decideStart(now time.Time) (time.Time, error) {
	if !p.req.NotBefore.IsZero() {
		start := p.req.NotBefore.UTC().Truncate(time.Second)
		latest := now.Add(time.Duration(p.profile.Validity))
		if start.Before(now.Add(-certprofile.MaxBackdate)) || start.After(latest) {
			return start, refusal.New(refusal.BadValidity, "not_before", "%s must be between an hour ago and %s",
				start.Format(time.RFC3339), latest.Format(time.RFC3339))
		}
		return start, nil
	}

	// notBefore is backdated for clients whose clocks are slow, but not to before the issuer's chain became valid.
	backdate := time.Duration(p.profile.Backdate)
	if !p.req.EndsBy.IsZero() {
		backdate = min(backdate, briefBackdate)
	}

	start := now.Add(-backdate)
	if p.issuer != nil && p.issuer.cert != nil {
		if valid := chainStart(p.issuer.withAncestors()); start.Before(valid) {
			start = valid
		}
	}

	return start, nil
}

// checkEnd refuses an exact expiry time that has passed, or that is further away than the profile allows.
func (p *Prepared) checkEnd(end, countsFrom time.Time) error {
	const field = "not_after"
	if p.req.Choices.Lifetime != 0 {
		return refusal.New(refusal.BadValidity, field, "specify either an expiry time or a lifetime, not both")
	}
	if !end.After(countsFrom) {
		return refusal.New(refusal.BadValidity, field, "%s is too early: the expiry must be after %s",
			end.Format(time.RFC3339), countsFrom.Format(time.RFC3339))
	}

	// A profile that allows little backdating expects good clocks.
	latest := countsFrom.Add(time.Duration(p.profile.Validity))
	skew := min(clientSkew, time.Duration(p.profile.Backdate))
	if end.After(latest.Add(skew)) {
		return refusal.New(refusal.BadValidity, field, "%s is too late: profile %s allows at most %s, which is until %s",
			end.Format(time.RFC3339), p.profile.Name, p.profile.Validity, latest.Format(time.RFC3339))
	}

	return nil
}

// checkLifetime refuses a chosen lifetime that the profile does not allow.
func (p *Prepared) checkLifetime() error {
	lifetime := p.req.Choices.Lifetime
	if lifetime < time.Minute || lifetime > time.Duration(p.profile.Validity) {
		return refusal.New(refusal.BadValidity, "lifetime", "profile %s allows 1m to %s", p.profile.Name, p.profile.Validity)
	}
	return nil
}

// CheckValidity refuses validity times that a profile does not allow, before anything else is known about the certificate. A
// zero time means not requested.
func (a *Authority) CheckValidity(ctx context.Context, profile string, notBefore, notAfter time.Time) error {
	prof, err := a.Registry.profileFor(ctx, profile, certprofile.Requests)
	if err != nil {
		return err
	}
	_, err = a.decideValidity(&Prepared{profile: prof, req: Request{NotBefore: notBefore, NotAfter: notAfter}})
	return err
}

// shortenToIssuer makes a certificate end no later than its issuer's chain, as clients would reject it from then on (RFC 5280
// §6.1.3 a 2).
func (a *Authority) shortenToIssuer(p *Prepared, from time.Time) {
	// An end that the request names is never changed (RFC 8555 §7.4). If it is too late, checkCovers refuses it.
	if !p.req.NotAfter.IsZero() {
		return
	}

	end := p.issuer.chainEnd()
	longest := end.Sub(from) + time.Second
	if end.After(from) && longest < p.lifetime {
		p.fullLifetime = p.lifetime
		p.lifetime = longest
	}
}

// chainEnd returns when the first certificate of an issuer's chain expires.
func (i *Issuer) chainEnd() time.Time {
	end := i.cert.NotAfter
	for _, up := range i.withAncestors() {
		end = earlier(end, up.cert.NotAfter)
	}
	return end
}

// chainStart returns when the last certificate of a chain becomes valid. A root that was signed again may be younger than the
// CAs below it.
func chainStart(chain []*Issuer) (start time.Time) {
	for _, up := range chain {
		if up.cert.NotBefore.After(start) {
			start = up.cert.NotBefore
		}
	}
	return start
}

// shortenedFact names the fact of a certificate's evidence that has the lifetime it would have had.
const shortenedFact = "shortened-from"

// lifetimeToRenew returns the lifetime that the renewal of a certificate may have. If the certificate was shortened to fit its
// issuer, that is the lifetime that it would have had. Otherwise all its successors would be short too.
func (a *Authority) lifetimeToRenew(ctx context.Context, old *x509.Certificate) (time.Duration, error) {
	lifetime := old.NotAfter.Sub(old.NotBefore) + time.Second

	// Only a certificate that expires together with a CA can have been shortened, so most renewals need not read the evidence.
	if !a.Registry.mayBeChainEnd(old.NotAfter) {
		return lifetime, nil
	}

	c, err := a.Inventory.CertificateByDER(ctx, old.Raw)
	if err != nil {
		return 0, err
	}
	evidence, err := a.Inventory.LiveEvidence(ctx, c)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return 0, err
	}

	full := evidence.All(shortenedFact)
	if len(full) == 0 {
		return lifetime, nil
	}
	if lifetime, err = time.ParseDuration(full[0]); err != nil {
		return 0, fmt.Errorf("reading the evidence of certificate %s: %w", c.Serial, err)
	}

	return lifetime, nil
}

// mayBeChainEnd reports whether the certificate of a CA, present or previous, may expire at that time.
func (reg *Registry) mayBeChainEnd(at time.Time) bool {
	for _, i := range reg.All() {
		// An adopted issuer may have had other certificates and chains, so no time can be ruled out.
		if i.adoption != nil || i.cert.NotAfter.Equal(at) {
			return true
		}
	}
	return false
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

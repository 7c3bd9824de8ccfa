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

// decideValidity returns the certificate's notBefore, and sets p.life to its lifetime. Times that the request names must be whole
// seconds and within the profile's limits.
func (a *Authority) decideValidity(p *Prepared) (from time.Time, err error) {
	now := a.cfg.Now().UTC()
	p.life = time.Duration(p.profile.Validity)

	// A renewal does not lengthen the lifetime: a certificate for one day cannot be renewed for a year.
	if p.renewedLife > 0 {
		p.life = min(p.life, p.renewedLife)
	}

	// notBefore is backdated for clients whose clocks are slow, but not to before the issuer's chain became valid.
	from = now.Add(-time.Duration(p.profile.Backdate)).Truncate(time.Second)
	if !p.req.EndsBy.IsZero() {
		from = now.Add(-min(time.Duration(p.profile.Backdate), briefBackdate)).Truncate(time.Second)
	}

	if p.issuer != nil && p.issuer.cert != nil {
		if start := chainStart(p.issuer.withAncestors()); from.Before(start) {
			from = start
		}
	}

	if by := p.req.EndsBy.Truncate(time.Second); !by.IsZero() {
		if !by.After(from) {
			return from, refusal.New(refusal.BadValidity, "not_after", "%s is before the start of the certificate",
				by.UTC().Format(time.RFC3339))
		}
		p.life = min(p.life, by.Sub(from)+time.Second)
	}

	// Times that the request names are used exactly, or refused. A certificate cannot hold a fraction of a second.
	if at := p.req.NotBefore; !at.IsZero() {
		inRange := !at.Before(now.Add(-certprofile.MaxBackdate)) && !at.After(now.Add(p.life))
		if at.Nanosecond() != 0 || !inRange {
			return from, refusal.New(refusal.BadValidity, "not_before", "%s must be a whole second between an hour ago and %s",
				at.UTC().Format(time.RFC3339Nano), now.Add(p.life).Format(time.RFC3339))
		}
		from = at.UTC()
	}

	if at := p.req.NotAfter; !at.IsZero() {
		tooEarly := !at.After(from) || !at.After(now)
		tooLate := at.Sub(from)+time.Second > p.life
		if at.Nanosecond() != 0 || tooEarly || tooLate {
			return from, refusal.New(refusal.BadValidity, "not_after",
				"%s must be a whole second after now and at most %s after notBefore, %s",
				at.UTC().Format(time.RFC3339Nano), p.profile.Validity, from.Format(time.RFC3339))
		}
		p.life = at.Sub(from) + time.Second
	}

	return from, nil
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
	if end.After(from) && longest < p.life {
		p.fullLife = p.life
		p.life = longest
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
	life := old.NotAfter.Sub(old.NotBefore) + time.Second

	// Only a certificate that ends together with a CA can have been shortened, so most renewals need not read the evidence.
	if !a.Registry.mayBeChainEnd(old.NotAfter) {
		return life, nil
	}

	c, err := a.Inventory.CertificateByDER(ctx, old.Raw)
	if err != nil {
		return 0, err
	}
	evidence, err := a.Inventory.Evidence(ctx, c)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return 0, err
	}

	full := evidence.All(shortenedFact)
	if len(full) == 0 {
		return life, nil
	}
	if life, err = time.ParseDuration(full[0]); err != nil {
		return 0, fmt.Errorf("reading the evidence of certificate %s: %w", c.Serial, err)
	}

	return life, nil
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

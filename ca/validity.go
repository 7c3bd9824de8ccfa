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

// briefBackdate is for requests with [Request.EndsBy]. Their certificates may last minutes, and their clients renew after a share of the
// time from notBefore.
const briefBackdate = 30 * time.Second

// validity returns the first second of a certificate; p.life becomes its length. Times that a request names must be whole
// seconds and within the profile's limits.
func (a *Authority) validity(p *Prepared) (from time.Time, err error) {
	now := a.cfg.Now().UTC()
	p.life = time.Duration(p.profile.Validity)
	if p.renewedLife > 0 { // a one-day certificate cannot be renewed for a year
		p.life = min(p.life, p.renewedLife)
	}

	from = now.Add(-time.Duration(p.profile.Backdate)).Truncate(time.Second)
	if !p.req.EndsBy.IsZero() {
		from = now.Add(-min(time.Duration(p.profile.Backdate), briefBackdate)).Truncate(time.Second)
	}

	if p.issuer != nil && p.issuer.cert != nil {
		if start := chainStart(p.issuer.above()); from.Before(start) {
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

	if at := p.req.NotBefore; !at.IsZero() {
		if at.Nanosecond() != 0 || at.Before(now.Add(-certprofile.MaxBackdate)) || at.After(now.Add(p.life)) {
			return from, refusal.New(refusal.BadValidity, "not_before", "%s must be a whole second between an hour ago and %s",
				at.UTC().Format(time.RFC3339Nano), now.Add(p.life).Format(time.RFC3339))
		}
		from = at.UTC()
	}

	if at := p.req.NotAfter; !at.IsZero() {
		if at.Nanosecond() != 0 || !at.After(from) || at.Sub(from)+time.Second > p.life || !at.After(now) {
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
	_, err = a.validity(&Prepared{profile: prof, req: Request{NotBefore: notBefore, NotAfter: notAfter}})
	return err
}

// shorten lets a certificate end with its issuer's chain, as clients would reject it from then on (RFC 5280 §6.1.3 a 2). An end
// that the request names is never changed (RFC 8555 §7.4); [Issuer.checkCovers] refuses it.
func (a *Authority) shorten(p *Prepared, from time.Time) {
	end := p.issuer.chainEnd()
	fits := end.Sub(from) + time.Second
	if p.req.NotAfter.IsZero() && end.After(from) && fits < p.life {
		p.fullLife = p.life
		p.life = fits
	}
}

// chainEnd returns when the first certificate of an issuer's chain expires.
func (i *Issuer) chainEnd() time.Time {
	end := i.cert.NotAfter
	for _, up := range i.above() {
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

// lifeOf returns the lifetime of a certificate that is renewed. For a shortened one it is the lifetime that it would have had,
// or all its successors would be short too.
func (a *Authority) lifeOf(ctx context.Context, old *x509.Certificate) (time.Duration, error) {
	life := old.NotAfter.Sub(old.NotBefore) + time.Second
	if !a.Registry.isChainEnd(old.NotAfter) {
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

// isChainEnd reports whether a certificate of a CA, present or previous, expires at that time.
func (reg *Registry) isChainEnd(at time.Time) bool {
	for _, i := range reg.All() {
		if i.adoption != nil || i.cert.NotAfter.Equal(at) { // an adopted issuer may have had other certificates and chains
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

package trust

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"chancery/formats/pdf"
	"chancery/internal/crlentry"
)

// Revocation is what a CA says of a certificate that it has revoked.
type Revocation struct {
	At     time.Time
	Reason int       // a CRLReason (RFC 5280 §5.3.1)
	Since  time.Time // when its key was compromised (RFC 5280 §5.3.2); zero if the CA does not say
}

// The reasons that a verifier treats apart.
const (
	keyCompromise   = 1
	caCompromise    = 2
	certificateHold = 6
	removeFromCRL   = 8
)

// IsFinal reports whether the revocation cannot end, so that it is true even if the CRL that has it is old.
func (r *Revocation) IsFinal() bool { return r != nil && r.Reason != certificateHold }

// Listed returns what a CRL says of a certificate, or nil if it does not list it. The caller must check the CRL's signature.
func Listed(l *x509.RevocationList, c *x509.Certificate) *Revocation {
	if !bytes.Equal(l.RawIssuer, c.RawIssuer) {
		return nil
	}

	for _, e := range l.RevokedCertificateEntries {
		if e.SerialNumber.Cmp(c.SerialNumber) == 0 && e.ReasonCode != removeFromCRL {
			return &Revocation{At: e.RevocationTime, Reason: e.ReasonCode, Since: crlentry.InvalidityDate(e.Extensions)}
		}
	}
	return nil
}

// date returns the time from which the certificate is not valid.
func (r *Revocation) date() time.Time {
	if !r.Since.IsZero() && r.Since.Before(r.At) {
		return r.Since
	}
	return r.At
}

// check returns why the revocation of c voids a signature that is proved to be no later than at, or nil. If the signature is
// stamped, at is the time of its time-stamp.
func (r *Revocation) check(c *x509.Certificate, at time.Time, stamped bool) error {
	why := "the signature has no time-stamp to prove that it is older"
	if stamped {
		why = "the signature's time-stamp, " + at.UTC().Format(time.RFC3339) + ", is not before that"
	}

	compromised := r.Reason == keyCompromise || r.Reason == caCompromise
	date := r.date().UTC().Format(time.RFC3339)

	switch {
	case compromised && r.Since.IsZero():
		// Misuse is found after it has happened, so the date of the revocation says nothing about when it began.
		return fmt.Errorf("the certificate of %s was revoked on %s because its key is compromised, and it is not known since when",
			c.Subject, date)
	case r.date().After(at):
		return nil
	case compromised:
		return fmt.Errorf("the certificate of %s is revoked: its key is compromised since %s, and %s", c.Subject, date, why)
	}
	return fmt.Errorf("the certificate of %s was revoked on %s, and %s", c.Subject, date, why)
}

// evaluateRevocation checks every certificate below the root. What is said of one certificate, or cannot be learnt, does not excuse the CAs
// above it.
func (a Anchors) evaluateRevocation(v *Verdict, chain []*x509.Certificate, at time.Time) error {
	v.Revocation = "unknown"
	if a.Revoked == nil && len(a.lists) == 0 {
		return nil
	}

	var revokedLater, unknown bool
	for i, c := range chain[:len(chain)-1] {
		revocation, err := a.revoked(v, c, chain[i+1], at)
		if err != nil {
			a.noteUnknown(v, c, err)
			unknown = true
		}
		if revocation == nil {
			continue
		}

		if err := revocation.check(c, at, v.StampedBy != ""); err != nil {
			return err
		}
		revokedLater = true
		v.Notes = append(v.Notes, fmt.Sprintf("the certificate of %s was revoked on %s, after the signature was made",
			c.Subject, revocation.date().UTC().Format(time.RFC3339)))
	}

	switch {
	case revokedLater:
		v.Revocation = "revoked"
	case !unknown:
		v.Revocation = "good"
	}
	return nil
}

// noteUnknown records a status that could not be learnt. The evaluation goes on, because it may find a definite fault.
func (a Anchors) noteUnknown(v *Verdict, c *x509.Certificate, cause error) {
	if a.Revoked != nil && v.unknown == nil {
		v.unknown = fmt.Errorf("%w for %s: %v", ErrRevocationUnknown, c.Subject, cause)
	}
}

// revoked checks revocation online. If that fails, it uses the newest embedded CRL that was still valid at signing time. An
// older one could predate a revocation, and anyone could have added it.
func (a Anchors) revoked(v *Verdict, c, issuer *x509.Certificate, at time.Time) (found *Revocation, err error) {
	err = errors.New("revocation was not checked")
	if a.Revoked != nil {
		found, err = a.Revoked(c, issuer)
	}
	if found != nil {
		return found, nil
	}

	// A CA may have dropped a certificate from its CRLs since, but it cannot take a revocation back.
	list := a.newestList(func(l *x509.RevocationList) bool { return Listed(l, c).IsFinal() && pdf.Covers(l, c, issuer) })
	if list == nil && err != nil {
		list = a.newestList(func(l *x509.RevocationList) bool { return !at.After(l.NextUpdate) && pdf.Covers(l, c, issuer) })
	}
	if list == nil {
		return nil, err
	}

	v.Notes = append(v.Notes,
		fmt.Sprintf("the revocation status of %s comes from a CRL in the file, dated %s", c.Subject, list.ThisUpdate.Format(time.RFC3339)))
	return Listed(list, c), nil
}

// newestList returns the newest of the embedded CRLs that fit, or nil.
func (a Anchors) newestList(fits func(*x509.RevocationList) bool) (newest *x509.RevocationList) {
	for _, l := range a.lists {
		if (newest == nil || l.ThisUpdate.After(newest.ThisUpdate)) && fits(l) {
			newest = l
		}
	}
	return newest
}

package revocation

import (
	"context"
	"crypto/x509"
	"fmt"
	"iter"
	"math"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/crlentry"
	"chancery/internal/refusal"
)

// CheckSince refuses a date that no compromise can have. The zero time stands for an unknown one.
func CheckSince(reason ca.Reason, since, now time.Time) error {
	switch {
	case since.IsZero():
		return nil
	case reason != ca.KeyCompromise:
		return refusal.New(refusal.Invalid, "since", "only a compromise has a date; give the reason keyCompromise")
	case since.After(now), since.Before(crlentry.Earliest):
		return refusal.New(refusal.Invalid, "since", "the date of the compromise, %s, must be between %s and now",
			since.UTC().Format(time.RFC3339), crlentry.Earliest.Format(time.DateOnly))
	}
	return nil
}

// CompromisedSince returns the date of the compromise that a CRL entry states, or the zero time.
func CompromisedSince(e x509.RevocationListEntry) time.Time {
	since := crlentry.InvalidityDate(e.Extensions)
	if ca.Reason(e.ReasonCode) != ca.KeyCompromise || since.Before(crlentry.Earliest) {
		return time.Time{}
	}
	return since
}

// RetentionOfUnknown returns until when CRLs list a serial whose certificate is not known, if that is after its issuer's expiry. A stolen
// key may have been a key for signatures.
func RetentionOfUnknown(reason ca.Reason, issuerEnds time.Time) time.Time {
	if reason != ca.KeyCompromise && reason != ca.CACompromise {
		return time.Time{}
	}
	return issuerEnds.Add(crlentry.Retention)
}

// AddTerms adds to the entry of a revocation the date of the compromise and the end of its retention, unless they are zero.
func AddTerms(f *audit.Fields, since, listedUntil time.Time) {
	if !since.IsZero() {
		f.Uint64(audit.TagCompromised, uint64(since.Unix()))
	}
	if listedUntil.Unix() > 0 {
		f.Uint64(audit.TagListedUntil, uint64(listedUntil.Unix()))
	}
}

// Exposed yields the certificates that the thief of a key can use, if the key is compromised since a time; zero means always. These are the
// valid certificates, and certificates for signatures that had not expired by then, even if they have since or are revoked: a signature
// names whichever certificate of the key its maker chose, and a time-stamp keeps it valid. Older certificates follow if they were revoked
// for this compromise before its date was known, since only the date makes their signatures valid again.
func (rev *Revoker) Exposed(ctx context.Context, key [32]byte, since time.Time) iter.Seq2[*ca.Certificate, error] {
	return func(yield func(*ca.Certificate, error) bool) {
		now := rev.cfg.Now()
		for after := int64(math.MinInt64); ; {
			page, err := rev.cfg.Storage.Keys.AllCertificatesWithKeys(ctx, [][32]byte{key}, after, bulkPage)
			if err != nil {
				yield(nil, fmt.Errorf("looking for certificates with the key: %w", err))
				return
			}

			for i := range page {
				c := rev.registry.Describe(&page[i])
				after = page[i].Place
				if isExposed(c, since, now) && !yield(c, nil) {
					return
				}
			}

			if len(page) < bulkPage {
				return
			}
		}
	}
}

// isExposed reports whether a certificate is among those that [Revoker.Exposed] yields for its key.
func isExposed(c *ca.Certificate, since, now time.Time) bool {
	if c.NotAfter.Before(since) && !c.Revoked.IsCompromiseAfter(since) {
		return false
	}

	valid := !now.After(c.NotAfter) && revocableNow(c)
	lasting := now.Before(crlentry.RetainedUntil(c.DER))
	return valid || lasting
}

package revocation

import (
	"context"
	"crypto/x509"
	"fmt"
	"iter"
	"math"
	"strings"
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

// mayDate is [CheckSince] for a date that is about to be recorded. A node of an older version stops at such an entry.
func (rev *Revoker) mayDate(ctx context.Context, reason ca.Reason, since time.Time) error {
	if err := CheckSince(reason, since, rev.cfg.Now()); err != nil {
		return err
	}
	if since.IsZero() || rev.cfg.Nodes == nil {
		return nil
	}

	older, err := rev.cfg.Nodes.NodesBefore040(ctx)
	if err != nil {
		return fmt.Errorf("looking for nodes of an older version: %w", err)
	}
	if older > 0 {
		return refusal.New(refusal.WrongState, "since", "an older version of Chancery runs on %d of the nodes, and cannot date a "+
			"compromise; revoke without the date now, and add it once they are upgraded or stopped", older)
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
			page, err := rev.cfg.Storage.Keys.AllCertificatesWithKey(ctx, key, time.Time{}, after, bulkPage)
			if err != nil {
				yield(nil, fmt.Errorf("looking for certificates with the key: %w", err))
				return
			}

			for i := range page {
				c := rev.registry.Describe(&page[i])
				after = page[i].Place
				if c.NotAfter.Before(since) && !c.Revoked.IsCompromiseAfter(since) {
					continue
				}

				valid := !now.After(c.NotAfter) && revocableNow(c)
				lasting := now.Before(crlentry.RetainedUntil(c.DER))
				if (valid || lasting) && !yield(c, nil) {
					return
				}
			}

			if len(page) < bulkPage {
				return
			}
		}
	}
}

// joinedTo returns the outcome of one revocation that was extended to the other certificates of its key, whose result this is. It is
// no success while clients would accept one of them.
func (r *BulkResult) joinedTo(outcome error) error {
	if len(r.Failed) > 0 {
		first := r.Failed[0]
		return refusal.New(refusal.WrongState, "serial",
			"this certificate is revoked, but %d more of its key could not be, among them %s: %v", len(r.Failed), first.Serial, first.Err)
	}
	if len(r.Unpublished) == 0 {
		return outcome
	}

	if refusal.Is(outcome, refusal.Unpublished) {
		r.noteUnpublished(refusal.As(outcome).Detail)
	}
	unpublished := refusal.New(refusal.Unpublished, "issuer", "%s", strings.Join(r.Unpublished, "; "))
	if WasRevoked(outcome) {
		return repeatedError{unpublished}
	}
	return unpublished
}

// revokeExposed records a compromise for the [Revoker.Exposed] certificates that do not show it yet. It leaves out the certificates that
// r.May refuses, as the caller did not name them.
func (rev *Revoker) revokeExposed(ctx context.Context, r BulkRequest, key [32]byte) (BulkResult, error) {
	r.SameKey = false
	compromise := ca.Revocation{Reason: ca.KeyCompromise, Since: r.Since}

	return rev.revokeAll(ctx, r, func(yield func(candidate, error) bool) {
		for c, err := range rev.Exposed(ctx, key, r.Since) {
			if err != nil {
				yield(candidate{}, err)
				return
			}

			allowed := r.May == nil || r.May(c) == nil
			if allowed && compromise.Replaces(c.Revoked) && !yield(candidate{serial: c.Serial, cert: c}, nil) {
				return
			}
		}
	})
}

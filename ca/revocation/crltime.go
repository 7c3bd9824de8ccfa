package revocation

import (
	"context"
	"fmt"
	"time"

	"chancery/ca"
	"chancery/internal/pause"
)

// backdate is how far thisUpdate of CRLs and OCSP responses is backdated, like notBefore of certificates: OpenSSL, and with
// it most servers, rejects a CRL whose thisUpdate is ahead of its own clock. RFC 5280 §5.1.2.4 calls it the issue date; the
// order of CRLs follows from their numbers (§5.2.3).
const backdate = 5 * time.Minute

// Backdated returns the thisUpdate for a given time and validity. It backdates by at most a quarter of the validity, because
// renewal comes at half.
func Backdated(now time.Time, validity time.Duration) time.Time {
	return now.UTC().Truncate(time.Second).Add(-min(backdate, validity/4).Truncate(time.Second))
}

// MaxClockSkew is how far another node's time may be ahead of the clock: clocks differ slightly.
const MaxClockSkew = 2 * time.Second

// revocationBatch records when the batching of revocations for the next CRL began.
type revocationBatch struct {
	after uint64 // the number of the shard's last CRL
	since time.Time
}

// batchDelay returns how much longer the next CRL of a shard may wait, so that more revocations get into it. The issuer's setting
// Within counts from the shard's last CRL.
func (pub *Publisher) batchDelay(is *ca.Issuer, r ca.CRLRecord, now time.Time) time.Duration {
	set := is.CRLSettings()
	within := time.Duration(set.Within)

	// Undoing the backdating gives the time at which the last CRL was made.
	made := r.Begun.Add(now.Sub(Backdated(now, time.Duration(set.Validity))))
	wait := made.Add(within).Sub(now)
	if wait <= 0 {
		return 0
	}

	// That time is too late if it came from a node with a fast clock. So the wait is also bounded by this node's monotonic clock,
	// from when it first saw that the CRL was due.
	batches := pub.stateOf(is).batches
	g := batches[r.Shard]
	if g.after != r.Number {
		g = revocationBatch{r.Number, time.Now()}
		batches[r.Shard] = g
	}
	return min(wait, within-time.Since(g.since))
}

// thisUpdate chooses the thisUpdate of a shard's next CRL, and may sleep for a few seconds to do so. It increases with each CRL, because of
// two CRLs GnuTLS and NSS keep the CRL with the later time. The one exception is the replacement of a CRL that was made while the clock had
// run ahead.
func (pub *Publisher) thisUpdate(ctx context.Context, r ca.CRLRecord, validity time.Duration) (time.Time, error) {
	last := r.Begun
	afterLast := last.Add(time.Second)
	for {
		now := pub.cfg.Now().UTC()
		backdated := Backdated(now, validity)
		if backdated.After(last) {
			return backdated, nil
		}

		// The last CRL is dated in the future. If the clock had run ahead then, thisUpdate must go back, or clients would reject
		// every certificate until that date. If instead the clock is slow now, the earlier time was right.
		if last.After(now.Add(MaxClockSkew)) {
			ranAhead, err := pub.ranAhead(ctx, r, now)
			if err != nil {
				return backdated, err
			}
			if ranAhead {
				return backdated, nil
			}
			return afterLast, nil
		}

		// A large gap comes from a node whose clock is ahead, or that did not backdate. Waiting for it could take minutes, so the
		// backdating is given up instead, as long as the date is not in the future.
		gap := afterLast.Sub(backdated)
		if gap > MaxClockSkew && !afterLast.After(now) {
			return afterLast, nil
		}

		// A small gap is waited out. That allows one CRL a second, so that a burst of them does not use up the backdating.
		wait := gap - now.Sub(now.Truncate(time.Second))
		if gap > MaxClockSkew {
			wait = afterLast.Sub(now)
		}
		if err := pause.For(ctx, wait); err != nil {
			return now, err
		}
	}
}

// nextUpdate returns when a CRL expires. While the clock is slow, thisUpdate is ahead of it, and the signer allows a validity only from its
// own time on. So the CRL is shortened, unless it could then expire before this clock renews it.
func nextUpdate(this, now time.Time, validity time.Duration) time.Time {
	if behind := this.Sub(now); behind > 0 && behind <= validity/4 {
		return wholeSecond(now).Add(validity)
	}
	return this.Add(validity)
}

// ranAhead reports whether a CRL that is dated ahead of the clock was made by a clock that had run ahead.
func (pub *Publisher) ranAhead(ctx context.Context, r ca.CRLRecord, now time.Time) (bool, error) {
	ahead, err := pub.cfg.Ledger.RanAhead(ctx, r.Covers, now, later(r.Begun, r.ThisUpdate))
	if err != nil {
		return false, fmt.Errorf("finding out when CRL %d was made: %w", r.Number, err)
	}
	return ahead, nil
}

func wholeSecond(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

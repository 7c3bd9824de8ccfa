package revocation

import (
	"context"
	"fmt"
	"time"

	"chancery/ca"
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

// gathering records when the batching of revocations for the next CRL began.
type gathering struct {
	after uint64 // number
	since time.Time
}

// batchDelay returns how much longer revocations are batched, counted from a shard's last CRL. That CRL's thisUpdate gives the
// start, unless it came from a node with a fast clock; then the start is when this node saw that a CRL was due.
func (pub *Publisher) batchDelay(is *ca.Issuer, r ca.CRLRecord, now time.Time) time.Duration {
	set := is.CRLSettings()
	within := time.Duration(set.Within)
	made := r.Begun.Add(now.Sub(Backdated(now, time.Duration(set.Validity))))
	wait := made.Add(within).Sub(now)
	if wait <= 0 {
		return 0
	}

	gathered := pub.stateOf(is).gathered
	g := gathered[r.Shard]
	if g.after != r.Number {
		g = gathering{r.Number, time.Now()}
		gathered[r.Shard] = g
	}
	return min(wait, within-time.Since(g.since))
}

// thisUpdate increases with each CRL of a shard, as GnuTLS and NSS keep the CRL with the later one. Only a CRL that was made
// while the clock had run ahead is followed by one with an earlier time: until that time came, clients would reject every
// certificate.
func (pub *Publisher) thisUpdate(ctx context.Context, r ca.CRLRecord, validity time.Duration) (time.Time, error) {
	last := r.Begun
	for {
		now := pub.cfg.Now().UTC()
		this, next := Backdated(now, validity), last.Add(time.Second)
		if this.After(last) {
			return this, nil
		}

		if last.After(now.Add(MaxClockSkew)) {
			ahead, err := pub.ranAhead(ctx, r, now)
			if err != nil || ahead {
				return this, err
			}
			return next, nil // the clock is slow now; its earlier time was right
		}

		if next.Sub(this) > MaxClockSkew && !next.After(now) { // by a node whose clock is ahead, or that did not backdate
			return next, nil
		}

		wait := next.Sub(this) - now.Sub(now.Truncate(time.Second)) // one per second, so that a burst does not use up the backdating
		if next.Sub(this) > MaxClockSkew {
			wait = next.Sub(now)
		}
		if err := sleep(ctx, wait); err != nil {
			return now, err
		}
	}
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

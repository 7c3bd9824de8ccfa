package acme

import (
	"context"
	"errors"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/dbstore"
)

// A bucket is stored as the time when it is full again. A full bucket has no row, or a row with a time in the past.
const bucketFull = "SELECT full_at FROM rate_bucket WHERE bucket = ?"

// pay applies charges, or returns an [*acme.Limited] for the first that exceeds its limit.
func (w writer) pay(t *dbstore.Tx, charges []acme.Charge) error {
	for _, c := range charges {
		if err := refuseIfExhausted(t, c); err != nil {
			return err
		}
		if c.CheckOnly {
			continue
		}

		// The row is updated from its current value: another node may have charged meanwhile.
		now, one, empty := micros(c.Now), c.Per.Microseconds()/int64(c.Size), emptyUntil(c)
		t.AfterCommit(func() { w.cache.buckets.Forget(c.Bucket) })

		if err := t.Put(`INSERT INTO rate_bucket (bucket, full_at) VALUES (?, ?)
			ON CONFLICT (bucket) DO UPDATE SET full_at = CASE
				WHEN rate_bucket.full_at <= ? OR rate_bucket.full_at > ? THEN excluded.full_at
				WHEN rate_bucket.full_at > ? THEN ?
				ELSE rate_bucket.full_at + ? END`,
			c.Bucket, now+one, now, staleAfter(c), empty-one, empty, one); err != nil {
			return err
		}
	}

	return nil
}

func refuseIfExhausted(t *dbstore.Tx, c acme.Charge) error {
	if c.Always {
		return nil
	}

	var full int64
	refusal := func() error { return affordable(c, full) }
	return t.Forbid([]any{&full}, refusal, bucketFull+" AND full_at > ? AND full_at <= ?", c.Bucket, exhaustedAfter(c), staleAfter(c))
}

// exhaustedAfter returns the time beyond which a row says that its bucket has no token left.
func exhaustedAfter(c acme.Charge) int64 {
	return micros(c.Now.Add(c.Per - c.Per/time.Duration(c.Size)))
}

// nodeSkew is how far the clocks of nodes may differ before one takes the other's charges for stale.
const nodeSkew = 5 * time.Minute

// emptyUntil returns the latest time at which a bucket can be full again: it refills within one period, and owes one charge at most.
func emptyUntil(c acme.Charge) int64 { return micros(c.Now.Add(c.Per + c.Per/time.Duration(c.Size))) }

// staleAfter returns the time beyond which a row was written by a clock that had run ahead. Its bucket counts as full.
func staleAfter(c acme.Charge) int64 { return emptyUntil(c) + nodeSkew.Microseconds() }

func affordable(c acme.Charge, full int64) error {
	exhausted := full > exhaustedAfter(c) && full <= staleAfter(c)
	if !exhausted || c.Always {
		return nil
	}
	return &acme.Limited{Charge: c, Until: fromMicros(full).Add(c.Per/time.Duration(c.Size) - c.Per)}
}

// ACMEAfford implements [acme.AccountRows].
func (s *Reader) ACMEAfford(ctx context.Context, charges []acme.Charge) error {
	for _, c := range charges {
		full, err := s.cache.buckets.Get(c.Bucket, func() (full int64, err error) {
			if err = s.db.One(ctx, []any{&full}, bucketFull, c.Bucket); errors.Is(err, audit.ErrNotFound) {
				err = nil
			}
			return full, err
		})
		if err == nil {
			err = affordable(c, full)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

func (w writer) spend(t *dbstore.Tx, p acme.Spend) error {
	return w.pay(t, p.Cost)
}

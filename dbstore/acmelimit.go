package dbstore

import (
	"context"
	"errors"
	"time"

	"chancery/acme"
	"chancery/audit"
)

// A bucket is stored as the time when it is full again. One that is full has no row, or one
// in the past.
const bucketFull = "SELECT full_at FROM rate_bucket WHERE bucket = ?"

// pay applies charges, or returns an [*acme.Limited] for the first that exceeds its limit.
func (w *acmeWriter) pay(charges []acme.Charge) error {
	for _, c := range charges {
		var full int64
		if err := w.tx.require([]any{&full}, func(bool) error { return affordable(c, full) }, bucketFull, c.Bucket); err != nil {
			return err
		}
		if c.CheckOnly {
			continue
		}
		// The row is updated from its current value: another node may have charged meanwhile.
		now, one := micros(c.Now), c.Per.Microseconds()/int64(c.Size)
		w.tx.charged = append(w.tx.charged, c.Bucket)
		if err := w.tx.put(`INSERT INTO rate_bucket (bucket, full_at) VALUES (?, ?)
			ON CONFLICT (bucket) DO UPDATE SET full_at = CASE WHEN rate_bucket.full_at > ? THEN rate_bucket.full_at ELSE ? END + ?`,
			c.Bucket, now+one, now, now, one); err != nil {
			return err
		}
	}
	return nil
}

func affordable(c acme.Charge, full int64) error {
	one := c.Per / time.Duration(c.Size)
	if until := fromMicros(full).Add(one - c.Per); !c.Always && full != 0 && until.After(c.Now) {
		return &acme.Limited{Charge: c, Until: until}
	}
	return nil
}

// ACMEAfford implements [acme.AccountRows].
func (s *ACMEReader) ACMEAfford(ctx context.Context, charges []acme.Charge) error {
	for _, c := range charges {
		full, err := s.cache.buckets.Get(c.Bucket, func() (full int64, err error) {
			if err = s.one(ctx, []any{&full}, bucketFull, c.Bucket); errors.Is(err, audit.ErrNotFound) {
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

package revocation

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// compromised records the key of a certificate that was revoked, now or before, for key compromise.
func (b *bulk) compromised(r BulkRequest, c *candidate, failed error) {
	if r.Reason != ca.KeyCompromise || c.cert == nil || failed != nil && !refusal.Is(failed, refusal.AlreadyRevoked, refusal.Unpublished) {
		return
	}

	var key [32]byte
	if c.stored != nil {
		key = c.stored.SPKI
	} else if cert, err := certfile.Parse(c.cert.DER); err == nil {
		key = ca.KeyOf(cert)
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	b.keys[key] = true
}

// othersOf finds the certificates that are valid or on hold with any of the given keys. With an error it returns those found
// so far.
func (rev *Revoker) othersOf(ctx context.Context, keys map[[32]byte]bool) (out []*ca.Certificate, err error) {
	now := rev.cfg.Now()
	for some := range slices.Chunk(slices.Collect(maps.Keys(keys)), bulkPage) {
		used, err := rev.cfg.Storage.Keys.KeysInUse(ctx, some, now)
		if err != nil {
			return out, fmt.Errorf("looking for certificates with compromised keys: %w", err)
		}

		for _, key := range used {
			found, err := rev.cfg.Storage.Keys.CertificatesWithKey(ctx, key, now, math.MinInt64, ca.MaxSameKey-len(out))
			if err != nil {
				return out, fmt.Errorf("looking for certificates with compromised keys: %w", err)
			}

			for i := range found {
				out = append(out, rev.registry.Describe(&found[i]))
			}
			if len(out) >= ca.MaxSameKey {
				return out, nil
			}
		}
	}

	return out, nil
}

// lastLookTime is how long the search for what stays valid may take once the operation's context has ended.
const lastLookTime = 5 * time.Second

// leftValid is othersOf for the end of a bulk revocation. The warning matters most if that was cut short, so the search outlasts
// ctx.
func (rev *Revoker) leftValid(ctx context.Context, keys map[[32]byte]bool) ([]*ca.Certificate, error) {
	others, err := rev.othersOf(ctx, keys)
	if err == nil || ctx.Err() == nil {
		return others, err
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastLookTime)
	defer cancel()

	again, err := rev.othersOf(ctx, keys)
	if err != nil && len(again) < len(others) {
		return others, err
	}

	return again, err
}

// revokeOthers revokes the other certificates with the compromised keys.
func (rev *Revoker) revokeOthers(ctx context.Context, b *bulk, r BulkRequest) error {
	others, err := rev.othersOf(ctx, b.keys)
	if err != nil {
		return err
	}

	r.SameKey = false
	more, err := rev.revokeAll(ctx, r, func(yield func(candidate, error) bool) {
		for _, o := range others {
			if !yield(candidate{serial: o.Serial, cert: o}, nil) {
				return
			}
		}
	})

	b.res.Revoked, b.res.Failed = b.res.Revoked+more.Revoked, append(b.res.Failed, more.Failed...)
	b.res.OtherKinds += more.OtherKinds
	b.res.noteUnpublished(more.Unpublished...)
	return err
}

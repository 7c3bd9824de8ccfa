package revocation

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"chancery/ca"
)

// validWithKeys finds up to [ca.MaxSameKey] certificates that are valid or on hold, and have any of the given keys. With an error it
// returns the certificates found so far.
func (rev *Revoker) validWithKeys(ctx context.Context, keys map[[32]byte]bool) (out []*ca.Certificate, err error) {
	now := rev.cfg.Now()
	for some := range slices.Chunk(slices.Collect(maps.Keys(keys)), bulkPage) {
		// One query rules out the keys that have no other certificate, so that only the rest need a query each.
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

// finalSearchTimeout is how long the search for what stays valid may take once the operation's context has ended.
const finalSearchTimeout = 5 * time.Second

// findStillValid is validWithKeys for the end of a bulk revocation, to warn the caller. That warning matters most if the
// operation was cut short, so the search is tried once more after ctx has ended.
func (rev *Revoker) findStillValid(ctx context.Context, keys map[[32]byte]bool) ([]*ca.Certificate, error) {
	others, err := rev.validWithKeys(ctx, keys)
	if err == nil || ctx.Err() == nil {
		return others, err
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalSearchTimeout)
	defer cancel()

	again, err := rev.validWithKeys(ctx, keys)
	if err != nil && len(again) < len(others) {
		return others, err
	}

	return again, err
}

package acme

import (
	"context"
	"fmt"
	"time"
)

// purger deletes expired orders and authorizations that never led to a certificate.
type purger struct{ cfg *Config }

const (
	purgeInterval = time.Hour
	// An order has up to 100 authorizations: few at a time, so that other writes are
	// not held up.
	purgeBatch = 10
	purgePause = 100 * time.Millisecond
)

// run periodically deletes orders that never got a certificate.
func (p *purger) run(ctx context.Context) {
	for {
		pause := purgeInterval
		switch n, err := p.purge(ctx); {
		case ctx.Err() != nil:
			return
		case err != nil:
			p.cfg.Log.Warn("acme: expired orders were not deleted", "err", err)
		case n == purgeBatch: // there may be more
			pause = purgePause
		}

		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// purge deletes one batch. Orders are kept after expiry for the lifetime of a valid authorization, so that all their
// authorizations have expired too.
func (p *purger) purge(ctx context.Context) (n int, err error) {
	now := p.cfg.Now()
	before := now.Add(-p.cfg.AuthzLifetime)
	orders, err := p.cfg.Storage.Backlog.ACMEStaleOrders(ctx, before, purgeBatch)
	if err != nil {
		return 0, fmt.Errorf("listing expired orders: %w", err)
	}
	unusedAuthzs, err := p.cfg.Storage.Backlog.ACMEStaleAuthzs(ctx, before, purgeBatch)
	if err != nil {
		return 0, fmt.Errorf("listing expired authorizations: %w", err)
	}

	if err := p.cfg.Ledger.Write(ctx, PurgeOrders{IDs: orders, Authzs: unusedAuthzs, Before: before, Now: now}); err != nil {
		return 0, fmt.Errorf("deleting expired orders: %w", err)
	}

	return max(len(orders), len(unusedAuthzs)), nil
}

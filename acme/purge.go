package acme

import (
	"context"
	"fmt"
	"time"
)

// purger deletes expired orders and authorizations that never led to a certificate.
type purger struct{ cfg *Config }

const (
	sweepEvery = time.Hour
	// An order has up to 100 authorizations: few at a time, so that other writes are
	// not held up.
	sweepBatch = 10
	sweepPause = 100 * time.Millisecond
)

// run periodically deletes orders that never got a certificate.
func (p *purger) run(ctx context.Context) {
	for {
		pause := sweepEvery
		switch n, err := p.purge(ctx); {
		case ctx.Err() != nil:
			return
		case err != nil:
			p.cfg.Log.Warn("acme: expired orders were not deleted", "err", err)
		case n == sweepBatch:
			pause = sweepPause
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
	before := now.Add(-p.cfg.AuthzLife)
	ids, err := p.cfg.Storage.Backlog.ACMEStaleOrders(ctx, before, sweepBatch)
	if err != nil {
		return 0, err
	}

	alone, err := p.cfg.Storage.Backlog.ACMEStaleAuthzs(ctx, before, sweepBatch)
	if err != nil {
		return 0, err
	}
	if err := p.cfg.Ledger.Write(ctx, PurgeOrders{IDs: ids, Authzs: alone, Before: before, Now: now}); err != nil {
		return 0, fmt.Errorf("deleting expired orders: %w", err)
	}

	return max(len(ids), len(alone)), nil
}

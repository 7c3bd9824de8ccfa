package crlcache

import (
	"context"
	"errors"
	"time"

	"chancery/audit"
)

// LookupTimeout is how long to wait for the database when a cached value is available.
const LookupTimeout = 2 * time.Second

// IsUnreachable reports whether an error means only that the database is unreachable.
func IsUnreachable(err error) bool {
	return errors.Is(err, audit.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
}

// Serve is [Cache.Current], but returns the CRL in memory if the database does not answer.
func (c *Cache) Serve(ctx context.Context, k Key) (*CRL, error) {
	crl, _, err := orFromMemory(ctx, c,
		func(ctx context.Context) (*CRL, error) { return c.Current(ctx, k) },
		func() (*CRL, bool) { e := c.memory.get(k); return e.crl, e.isValid(c.cfg.Now()) })
	return crl, err
}

// ServeAll returns the CRLs of shard 0 of one or more issuers, in their order. If the database does not answer it returns the CRLs in
// memory, provided that none is missing. It then does not ask again for a moment: requests for a bundle take turns, and each would wait for
// the database.
func (c *Cache) ServeAll(ctx context.Context, issuers [][32]byte) ([]*CRL, error) {
	inMemory := func() ([]*CRL, bool) { return c.memory.held(issuers, c.cfg.Now()) }
	if at, ok := c.lastFallback.Load(issuers[0]); ok && time.Since(at.(time.Time)) < LookupTimeout {
		if all, ok := inMemory(); ok {
			return all, nil
		}
	}

	current := func(ctx context.Context) ([]*CRL, error) { return c.currentAll(ctx, issuers) }
	all, fromMemory, err := orFromMemory(ctx, c, current, inMemory)
	if fromMemory {
		c.lastFallback.Store(issuers[0], time.Now())
	}

	return all, err
}

// orFromMemory waits for the database as long as ctx allows if there is no alternative, and otherwise for [LookupTimeout].
func orFromMemory[T any](
	ctx context.Context, c *Cache, current func(context.Context) (T, error), inMemory func() (T, bool),
) (found T, fromMemory bool, err error) {
	lookup := ctx
	if _, ok := inMemory(); ok {
		var cancel context.CancelFunc
		lookup, cancel = context.WithTimeout(ctx, LookupTimeout)
		defer cancel()
	}

	found, err = current(lookup)
	if !IsUnreachable(err) || ctx.Err() != nil {
		return found, false, err
	}

	// Memory is read again, because a newer CRL may have been served during the wait.
	held, ok := inMemory()
	if !ok {
		return found, false, err
	}

	// The compare-and-swap lets one of many concurrent requests log the outage, once a minute.
	last := c.lastWarning.Load()
	warningDue := last == nil || time.Since(*last) >= time.Minute
	if warningDue && c.lastWarning.CompareAndSwap(last, new(time.Now())) {
		c.cfg.Log.Warn("the database does not answer; serving CRLs from memory, which may lack the latest revocations", "err", err)
	}

	return held, true, nil
}

package crlcache

import (
	"context"
	"errors"
	"time"

	"chancery/audit"
)

// LookupTimeout is how long to wait for the database when a cached value is available.
const LookupTimeout = 2 * time.Second

// DatabaseAway reports whether an error means only that the database is unreachable.
func DatabaseAway(err error) bool {
	return errors.Is(err, audit.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
}

// Serve is [Cache.Current], but returns the CRL in memory if the database does not answer.
func (c *Cache) Serve(ctx context.Context, k Key) (*CRL, error) {
	return orFromMemory(ctx, c,
		func(ctx context.Context) (*CRL, error) { return c.Current(ctx, k) },
		func() (*CRL, bool) { return c.memory.valid(k, c.cfg.Now()) })
}

// ServeAll returns the complete CRLs of the issuers, in their order and then by shard. If the database does not answer it returns
// those in memory, provided that none is missing.
func (c *Cache) ServeAll(ctx context.Context, issuers [][32]byte) ([]*CRL, error) {
	return orFromMemory(ctx, c,
		func(ctx context.Context) ([]*CRL, error) { return c.currentAll(ctx, issuers) },
		func() ([]*CRL, bool) { return c.memory.allValid(issuers, c.cfg.Now()) })
}

// orFromMemory waits for the database as long as ctx allows if there is no alternative, and otherwise for [LookupTimeout]. A database
// that has just hung is not asked again for a moment, or requests that are served in turn would each wait for it.
func orFromMemory[T any](ctx context.Context, c *Cache, current func(context.Context) (T, error), inMemory func() (T, bool)) (T, error) {
	lookup := ctx
	if held, ok := inMemory(); ok {
		if isRecent(c.hung.Load(), LookupTimeout) {
			return held, nil
		}
		var cancel context.CancelFunc
		lookup, cancel = context.WithTimeout(ctx, LookupTimeout)
		defer cancel()
	}
	found, err := current(lookup)
	if !DatabaseAway(err) || ctx.Err() != nil {
		return found, err
	}
	held, ok := inMemory() // again: a newer one may have been served during the wait
	if !ok {
		return found, err
	}
	now := new(time.Now())
	if lookup.Err() != nil {
		c.hung.Store(now)
	}
	if last := c.warned.Load(); !isRecent(last, time.Minute) && c.warned.CompareAndSwap(last, now) {
		c.cfg.Log.Warn("the database does not answer; serving CRLs from memory, which may lack the latest revocations", "err", err)
	}
	return held, nil
}

func isRecent(t *time.Time, within time.Duration) bool { return t != nil && time.Since(*t) < within }

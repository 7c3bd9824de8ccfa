package crlcache

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"chancery/audit"
)

// Source reads committed CRLs.
type Source interface {
	// Number returns the number of the newest CRL, or audit.ErrNotFound.
	Number(ctx context.Context, k Key) (uint64, error)
	// Numbers returns, by shard, the numbers of an issuer's complete CRLs that are still renewed.
	Numbers(ctx context.Context, issuer [32]byte) (map[uint64]uint64, error)
	// Read returns the newest CRL, or audit.ErrNotFound.
	Read(ctx context.Context, k Key) (*CRL, error)
}

// Config is what a [Cache] works with.
type Config struct {
	Source Source
	Bytes  int // of all CRLs in memory
	Log    *slog.Logger
	Now    func() time.Time
}

// Cache holds the CRLs of all issuers.
type Cache struct {
	cfg    Config
	memory *memory
	reads  singleflight.Group

	hung, warned atomic.Pointer[time.Time] // see orFromMemory
}

// New returns an empty cache.
func New(cfg Config) *Cache { return &Cache{cfg: cfg, memory: newMemory(cfg.Bytes)} }

// Add takes a CRL that this node has just committed.
func (c *Cache) Add(k Key, crl *CRL) {
	if c.memory.wants(k) {
		c.memory.put(k, crl)
	} else {
		c.memory.note(k, crl.Number)
	}
}

// Current returns the newest CRL, as confirmed by the database. Errors: those of the [Source], and audit.ErrTampered.
func (c *Cache) Current(ctx context.Context, k Key) (*CRL, error) {
	number, err := c.cfg.Source.Number(ctx, k)
	if err != nil {
		return nil, err
	}
	defer c.memory.noteRequest(k)
	return c.atLeast(ctx, k, number)
}

// currentAll returns the complete CRLs of the issuers, as confirmed by the database.
func (c *Cache) currentAll(ctx context.Context, issuers [][32]byte) (all []*CRL, err error) {
	for _, issuer := range issuers {
		numbers, err := c.cfg.Source.Numbers(ctx, issuer)
		if err != nil {
			return nil, err
		}
		c.memory.noteShards(issuer, numbers)
		for _, shard := range slices.Sorted(maps.Keys(numbers)) {
			k := Key{Issuer: issuer, Shard: shard}
			crl, err := c.atLeast(ctx, k, numbers[shard])
			if err != nil {
				return nil, err
			}
			c.memory.noteRequest(k)
			all = append(all, crl)
		}
	}
	return all, nil
}

// Refresh loads the CRLs of an issuer that have changed, whichever node made them, so that this node has them in an outage.
func (c *Cache) Refresh(ctx context.Context, issuer [32]byte) error {
	numbers, err := c.cfg.Source.Numbers(ctx, issuer)
	if err != nil {
		return err
	}
	c.memory.noteShards(issuer, numbers)
	c.memory.forgetClosed(issuer)
	var errs []error
	for shard, number := range numbers {
		err := c.refreshShard(ctx, Key{Issuer: issuer, Shard: shard}, number)
		if DatabaseAway(err) {
			return err
		}
		errs = append(errs, err) // one damaged CRL must not leave the others behind
	}
	return errors.Join(errs...)
}

func (c *Cache) refreshShard(ctx context.Context, k Key, number uint64) error {
	if c.memory.wants(k) {
		if _, err := c.atLeast(ctx, k, number); err != nil {
			return err
		}
	}
	if k.Delta = true; !c.memory.wants(k) {
		return nil
	}
	number, err := c.cfg.Source.Number(ctx, k)
	if err == nil {
		_, err = c.atLeast(ctx, k, number)
	}
	if errors.Is(err, audit.ErrNotFound) {
		c.memory.forget(k)
		return nil
	}
	return err
}

// readTimeout ends a read on a connection that has died. The largest shards are about 40 MB.
const readTimeout = 30 * time.Second

// atLeast returns a CRL that is not older than a number which the database has reported, nor than any that this node has seen.
// Callers that need the same one share one read, which continues when they give up.
func (c *Cache) atLeast(ctx context.Context, k Key, number uint64) (*CRL, error) {
	held, highest := c.memory.get(k)
	if held != nil && held.Number >= number {
		return held, nil
	}
	number = max(number, highest)
	read := c.reads.DoChan(fmt.Sprint(k, number), func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout)
		defer cancel()
		return c.read(ctx, k, number)
	})
	select {
	case r := <-read:
		return r.Val.(*CRL), r.Err
	case <-ctx.Done():
		return nil, fmt.Errorf("reading a CRL: %w", ctx.Err())
	}
}

func (c *Cache) read(ctx context.Context, k Key, least uint64) (*CRL, error) {
	if held, _ := c.memory.get(k); held != nil && held.Number >= least { // another read has just ended
		return held, nil
	}
	crl, err := c.cfg.Source.Read(ctx, k)
	if err != nil {
		return nil, fmt.Errorf("reading a CRL: %w", err)
	}
	if n, ok := crlNumber(crl.DER); !ok || n != crl.Number { // an old CRL under a new number would bring revoked certificates back
		return nil, fmt.Errorf("%w: the CRL stored as number %d has number %d", audit.ErrTampered, crl.Number, n)
	}
	if crl.Number < least {
		return nil, fmt.Errorf("%w: the database has CRL %d, but it had number %d before", audit.ErrTampered, crl.Number, least)
	}
	c.memory.put(k, crl)
	return crl, nil
}

package crlcache

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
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

// Config holds the dependencies of a [Cache].
type Config struct {
	Source Source
	Bytes  int // the limit on the total size of the CRLs in memory
	Log    *slog.Logger
	Now    func() time.Time
}

// Cache holds the CRLs of all issuers.
type Cache struct {
	cfg     Config
	memory  *memory
	reads   singleflight.Group
	readers *semaphore.Weighted

	lastFallback sync.Map                  // by issuer, the time.Time at which [Cache.ServeAll] last fell back to memory
	lastWarning  atomic.Pointer[time.Time] // when an outage was last logged
}

// New returns an empty cache.
func New(cfg Config) *Cache {
	return &Cache{cfg: cfg, memory: newMemory(cfg.Bytes), readers: semaphore.NewWeighted(maxReads)}
}

// Add takes a CRL that this node has just committed.
func (c *Cache) Add(k Key, crl *CRL) { c.memory.put(k, crl) }

// Current returns the newest CRL, as confirmed by the database. Errors: any from the [Source], and audit.ErrTampered.
func (c *Cache) Current(ctx context.Context, k Key) (*CRL, error) {
	// A CRL that this node has seen and the database now lacks is not answered with "not found". The copy in memory is
	// served, or else reading it reports tampering.
	number, err := c.cfg.Source.Number(ctx, k)
	if err != nil && !isLost(k, c.memory.get(k).number, err) {
		return nil, err
	}
	c.memory.noteRequest(k)
	return c.atLeast(ctx, k, number)
}

// isLost reports whether a read has missed a CRL that once had a number. Only delta CRLs are ever deleted.
func isLost(k Key, number uint64, err error) bool {
	mustExist := !k.Delta && number > 0
	return mustExist && errors.Is(err, audit.ErrNotFound)
}

// currentAll returns the CRLs of the issuers, as confirmed by the database. It skips an issuer whose first CRL is not signed yet.
func (c *Cache) currentAll(ctx context.Context, issuers [][32]byte) (all []*CRL, err error) {
	for _, issuer := range issuers {
		crl, err := c.Current(ctx, Key{Issuer: issuer})
		if errors.Is(err, audit.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, crl)
	}

	return all, nil
}

// Refresh loads the CRLs of an issuer that have changed, whichever node made them, so that this node has them in an outage.
func (c *Cache) Refresh(ctx context.Context, issuer [32]byte) error {
	numbers, err := c.cfg.Source.Numbers(ctx, issuer)
	if err != nil {
		return err
	}
	c.memory.forgetClosed(issuer, numbers)

	var errs []error
	for shard, number := range numbers {
		err := c.refreshShard(ctx, Key{Issuer: issuer, Shard: shard}, number)
		if IsUnreachable(err) {
			return err
		}
		errs = append(errs, err) // one damaged CRL must not leave the others behind
	}

	return errors.Join(errs...)
}

// refreshShard loads the complete CRL and the delta CRL of a shard, as far as they are held or there is room for them.
func (c *Cache) refreshShard(ctx context.Context, k Key, number uint64) error {
	if c.memory.shouldPreload(k) {
		if _, err := c.atLeast(ctx, k, number); err != nil {
			return err
		}
	}

	k.Delta = true
	if !c.memory.shouldPreload(k) {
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

package crlcache

import (
	"context"
	"fmt"
	"time"

	"chancery/audit"
)

// Limits of reads of whole CRLs. The largest shards are about 40 MB, and anyone may ask for them.
const (
	maxReads    = 2                // concurrent reads of CRLs that are not in memory, so that connections are left for other queries
	readOverdue = 5 * time.Second  // after this, new callers begin another read, as the first read's connection may have died
	readTimeout = 30 * time.Second // for one read, including the wait for its turn
)

// atLeast returns a CRL that is not older than a number which the database has reported, nor than any that this node has seen.
// Callers that need the same one share one read, which continues when they give up.
func (c *Cache) atLeast(ctx context.Context, k Key, number uint64) (*CRL, error) {
	known := c.memory.get(k)
	if known.crl != nil && known.number >= number {
		return known.crl, nil
	}
	number = max(number, known.number)

	// A read of a CRL that is not in memory waits for its turn, and a read that replaces a copy in memory must not (see read). They have
	// different names, so that the second kind never shares the wait of the first.
	name := fmt.Sprint(k, number, known.crl == nil)
	read := c.reads.DoChan(name, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout)
		defer cancel()
		defer time.AfterFunc(readOverdue, func() { c.reads.Forget(name) }).Stop()
		return c.read(ctx, k, number)
	})

	select {
	case r := <-read:
		return r.Val.(*CRL), r.Err
	case <-ctx.Done():
		return nil, fmt.Errorf("reading a CRL: %w", ctx.Err())
	}
}

// read loads a CRL from the database, and refuses it as tampering if its number is below least.
func (c *Cache) read(ctx context.Context, k Key, least uint64) (*CRL, error) {
	// Only a CRL that is not in memory waits for its turn. If a replacement waited too, the older copy would be served meanwhile,
	// and a revocation would be late (P4).
	if c.memory.get(k).crl == nil {
		if err := c.readers.Acquire(ctx, 1); err != nil {
			return nil, fmt.Errorf("waiting to read a CRL: %w", err)
		}
		defer c.readers.Release(1)
	}

	// Another read may have brought it during the wait.
	if known := c.memory.get(k); known.crl != nil && known.number >= least {
		return known.crl, nil
	}

	crl, err := c.cfg.Source.Read(ctx, k)
	if isLost(k, least, err) {
		return nil, fmt.Errorf("%w: the database has lost CRL %d", audit.ErrTampered, least)
	}
	if err != nil {
		return nil, fmt.Errorf("reading a CRL: %w", err)
	}

	// The row's number is checked against the signed one. An old CRL stored under a new number would make revoked certificates
	// valid again.
	if n, ok := crlNumber(crl.DER); !ok || n != crl.Number {
		return nil, fmt.Errorf("%w: the CRL stored as number %d has number %d", audit.ErrTampered, crl.Number, n)
	}
	if crl.Number < least {
		return nil, fmt.Errorf("%w: the database has CRL %d, but it had number %d before", audit.ErrTampered, crl.Number, least)
	}

	c.memory.put(k, crl)
	return crl, nil
}

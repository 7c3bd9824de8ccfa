package repository

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/pem"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"chancery/ca/revocation"
	"chancery/web"
	"chancery/web/problem"
)

// bundles caches the last all.pem of each issuer.
type bundles struct {
	mu       sync.Mutex
	byIssuer map[string]*cachedBundle
}

// cachedBundle can be large, and everybody may ask for it: requests take turns, and share its bytes.
type cachedBundle struct {
	turn *semaphore.Weighted
	last bundle
}

type bundle struct {
	pem      []byte
	sum      [32]byte // over the hashes of the CRLs
	modified time.Time
	age      time.Duration
}

func (b *bundles) forIssuer(issuer string) *cachedBundle {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byIssuer == nil {
		b.byIssuer = map[string]*cachedBundle{}
	}
	if b.byIssuer[issuer] == nil {
		b.byIssuer[issuer] = &cachedBundle{turn: semaphore.NewWeighted(1)}
	}
	return b.byIssuer[issuer]
}

func (c *cachedBundle) current(ctx context.Context, from Publisher, issuer string) (bundle, error) {
	if err := c.turn.Acquire(ctx, 1); err != nil {
		return bundle{}, err
	}
	defer c.turn.Release(1)

	l := bundle{age: web.CRLAge}
	var all []*revocation.Published
	sum := sha256.New()
	err := from.CRLs(ctx, issuer, func(p *revocation.Published) error {
		all = append(all, p)
		sum.Write(p.Hash[:])
		l.age = min(l.age, time.Until(p.NextUpdate))
		if p.ThisUpdate.After(l.modified) {
			l.modified = p.ThisUpdate
		}
		return nil
	})
	if err != nil {
		return l, err
	}
	if len(all) == 0 {
		return l, problem.New(problem.NotFound, "the issuer has no CRL yet")
	}

	l.sum = [32]byte(sum.Sum(nil))
	if c.last.sum == l.sum {
		l.pem = c.last.pem
		return l, nil
	}

	var body bytes.Buffer
	for _, p := range all {
		_ = pem.Encode(&body, &pem.Block{Type: "X509 CRL", Bytes: p.DER}) // writing to a bytes.Buffer cannot fail
	}

	l.pem = body.Bytes()
	c.last = l
	return l, nil
}

package responder

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/ca"
)

// ocspCacheSize bounds the bytes of responses in memory. One takes about a kilobyte.
const ocspCacheSize = 128 << 20

// ocspCache keeps responses by the certIDs that they are for.
type ocspCache struct {
	mu     sync.RWMutex
	held   map[string]*keptAnswer
	size   int
	making map[string]*turn
	told   atomic.Int64 // ns since 1970: when a problem was last logged
}

func cacheKey(certs []certID) string {
	var names strings.Builder
	for _, c := range certs {
		names.Write(c.raw)
	}
	return names.String()
}

// keptAnswer is a cached response with the statuses in it.
type keptAnswer struct {
	answer *Answer
	states []ca.SerialState
	key    string // of the responder
	renew  time.Time
	looked atomic.Int64 // ns since 1970: when committed rows last agreed with it
}

func newKept(answer *Answer, states []ca.SerialState, key string) *keptAnswer {
	return &keptAnswer{answer: answer, states: states, key: key, renew: answer.ThisUpdate.Add(answer.NextUpdate.Sub(answer.ThisUpdate) / 2)}
}

// isFresh reports whether there is a response that can be served without checking the database.
func (k *keptAnswer) isFresh(now time.Time) bool {
	if k == nil {
		return false
	}
	since := now.UnixNano() - k.looked.Load()
	return since >= 0 && since < int64(recheckInterval) && now.Before(k.answer.NextUpdate)
}

// staysTrue reports whether there is a valid response whose certificates are revoked permanently. A status of good can be served
// for at most [recheckInterval] without the database, as another node may have revoked it (P4).
func (k *keptAnswer) staysTrue(now time.Time) bool {
	if k == nil || now.Before(k.answer.ThisUpdate) || !now.Before(k.answer.NextUpdate) {
		return false
	}
	for _, s := range k.states {
		if s.Revoked == nil || s.Revoked.Reason == ca.CertificateHold {
			return false
		}
	}
	return true
}

// wentBack detects a rollback. A revocation other than a hold is permanent, so a database that says otherwise was rolled
// back, and such a certificate is never reported as good.
func (k *keptAnswer) wentBack(now []ca.SerialState) error {
	for i, s := range k.states {
		if s.Revoked != nil && s.Revoked.Reason != ca.CertificateHold && now[i].Revoked == nil {
			return fmt.Errorf("%w: the database has lost a revocation that an earlier OCSP response reported", audit.ErrTampered)
		}
	}
	return nil
}

func (c *ocspCache) get(key string) *keptAnswer {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.held[key]
}

func (c *ocspCache) put(key string, k *keptAnswer) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.held == nil {
		c.held = map[string]*keptAnswer{}
	}

	c.remove(key)
	c.held[key], c.size = k, c.size+len(key)+len(k.answer.DER)

	for other := range c.held { // random eviction: popular responses are cached again at once
		if c.size <= ocspCacheSize {
			return
		}
		if other != key {
			c.remove(other)
		}
	}
}

func (c *ocspCache) remove(key string) {
	if old := c.held[key]; old != nil {
		c.size -= len(key) + len(old.answer.DER)
		delete(c.held, key)
	}
}

// turn is one caller's right to make the response for a key.
type turn struct {
	done chan struct{}
	err  error // set before done is closed
}

// takeTurn returns the caller's turn, which it must end, or the one in progress.
func (c *ocspCache) takeTurn(key string) (t *turn, mine bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.making[key]; other != nil {
		return other, false
	}
	if c.making == nil {
		c.making = map[string]*turn{}
	}
	c.making[key] = &turn{done: make(chan struct{})}
	return c.making[key], true
}

func (c *ocspCache) endTurn(key string, t *turn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.making, key)
	close(t.done)
}

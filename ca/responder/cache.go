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
	mu          sync.RWMutex
	entries     map[string]*cachedAnswer
	size        int
	turns       map[string]*turn // the responses that some request is checking or signing
	lastWarning atomic.Int64     // ns since 1970: when a problem was last logged
}

func cacheKey(certs []certID) string {
	var names strings.Builder
	for _, c := range certs {
		names.Write(c.raw)
	}
	return names.String()
}

// cachedAnswer is a cached response, with the states of its certificates when it was signed.
type cachedAnswer struct {
	answer    *Answer
	states    []ca.SerialState
	key       string       // the name of the responder's key
	renew     time.Time    // half way through its validity, when it is signed again
	confirmed atomic.Int64 // ns since 1970: when committed rows last agreed with it
}

func newCachedAnswer(answer *Answer, states []ca.SerialState, key string) *cachedAnswer {
	halfway := answer.ThisUpdate.Add(answer.NextUpdate.Sub(answer.ThisUpdate) / 2)
	return &cachedAnswer{answer: answer, states: states, key: key, renew: halfway}
}

// isFresh reports whether the response can be served without reading the database. k may be nil.
func (k *cachedAnswer) isFresh(now time.Time) bool {
	if k == nil {
		return false
	}

	// A negative age means that the clock was set back, and then says nothing about how long ago the check was.
	age := now.UnixNano() - k.confirmed.Load()
	recentlyChecked := age >= 0 && age < int64(recheckInterval)
	return recentlyChecked && now.Before(k.answer.NextUpdate)
}

// isAccurate reports whether the response is valid now, was signed with the responder's current key, and reports these states.
// k may be nil.
func (k *cachedAnswer) isAccurate(key string, states []ca.SerialState, now time.Time) bool {
	if k == nil || k.key != key {
		return false
	}
	return sameStates(k.states, states) && k.isValidAt(now)
}

// isValidAt reports whether a time is within the validity of the response.
func (k *cachedAnswer) isValidAt(now time.Time) bool {
	return !now.Before(k.answer.ThisUpdate) && now.Before(k.answer.NextUpdate)
}

// staysTrue reports whether the response is valid and says only that certificates are revoked permanently, so that it can be
// served without the database. k may be nil. Any other status may have been changed by another node, and is served for at most
// [recheckInterval] (P4: status is true).
func (k *cachedAnswer) staysTrue(now time.Time) bool {
	if k == nil || !k.isValidAt(now) {
		return false
	}
	for _, s := range k.states {
		if !isRevokedForGood(s) {
			return false
		}
	}
	return true
}

// isRevokedForGood reports whether a certificate is revoked, and not just on hold.
func isRevokedForGood(s ca.SerialState) bool {
	return s.Revoked != nil && s.Revoked.Reason != ca.CertificateHold
}

// checkNoRollback returns an error if the current states lack a permanent revocation that the response has reported. The database
// was then rolled back, and the certificate must not be reported as good.
func (k *cachedAnswer) checkNoRollback(current []ca.SerialState) error {
	for i, s := range k.states {
		if isRevokedForGood(s) && current[i].Revoked == nil {
			return fmt.Errorf("%w: the database has lost a revocation that an earlier OCSP response reported", audit.ErrTampered)
		}
	}
	return nil
}

func (c *ocspCache) get(key string) *cachedAnswer {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.entries[key]
}

func (c *ocspCache) put(key string, k *cachedAnswer) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.entries == nil {
		c.entries = map[string]*cachedAnswer{}
	}

	c.remove(key)
	c.entries[key] = k
	c.size += len(key) + len(k.answer.DER)

	// The order of a map makes this a random eviction. A popular response that is evicted is cached again at once.
	for other := range c.entries {
		if c.size <= ocspCacheSize {
			return
		}
		if other != key {
			c.remove(other)
		}
	}
}

func (c *ocspCache) remove(key string) {
	if old := c.entries[key]; old != nil {
		c.size -= len(key) + len(old.answer.DER)
		delete(c.entries, key)
	}
}

// turn is one caller's right to check or sign the response for a cache key. The others wait for it, so that many requests for one
// certificate cause one read and one signature (single flight).
type turn struct {
	done chan struct{}
	err  error // set before done is closed
}

// takeTurn returns a new turn, which the caller must end, or the turn in progress, with mine false.
func (c *ocspCache) takeTurn(key string) (t *turn, mine bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.turns[key]; other != nil {
		return other, false
	}
	if c.turns == nil {
		c.turns = map[string]*turn{}
	}
	c.turns[key] = &turn{done: make(chan struct{})}
	return c.turns[key], true
}

func (c *ocspCache) endTurn(key string, t *turn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.turns, key)
	close(t.done)
}

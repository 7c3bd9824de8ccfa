package signin

import (
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"chancery/internal/ratelimit"
)

// The limits of failed attempts of one kind from one address.
const (
	AttemptLimit  = 8
	AttemptWindow = 5 * time.Minute
	maxAddresses  = 4096
)

// limiter counts failed attempts per kind and address, so failed sign-ins do not block step-ups from the same address.
type limiter struct {
	mu    sync.Mutex
	count *simplelru.LRU[attemptKey, *attempts]
}

type attemptKey struct {
	kind string
	from netip.Prefix
}

type attempts struct {
	n     int
	until time.Time
}

// allow counts an attempt before it is made and reports whether it may be made, or how
// long to wait.
func (l *limiter) allow(kind string, a netip.Addr, now time.Time) (wait time.Duration, ok bool) {
	p := attemptKey{kind, ratelimit.Network(a)}
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.count == nil {
		l.count, _ = simplelru.NewLRU[attemptKey, *attempts](maxAddresses, nil) // it fails only for a size of 0
	}

	e, known := l.count.Get(p)
	if !known || !now.Before(e.until) {
		e = &attempts{until: now.Add(AttemptWindow)}
		l.count.Add(p, e)
	}

	if e.n >= AttemptLimit {
		return e.until.Sub(now), false
	}

	e.n++
	return 0, true
}

// refund takes back an attempt that [limiter.allow] has counted, and that did not fail.
func (l *limiter) refund(kind string, a netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e, known := l.count.Peek(attemptKey{kind, ratelimit.Network(a)}); known && e.n > 0 {
		e.n--
	}
}

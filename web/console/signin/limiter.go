package signin

import (
	"net/netip"
	"sync"
	"time"
)

// The limits of failed attempts of one kind from one address.
const (
	AttemptLimit  = 8
	AttemptWindow = 5 * time.Minute
	maxAddresses  = 4096
)

// limiter counts failed attempts per kind and address, so failed sign-ins do not block step-ups from the same address. IPv6
// addresses count per /64, which is what one customer gets.
type limiter struct {
	mu    sync.Mutex
	count map[attemptKey]*attempts
}

type attemptKey struct {
	kind string
	from netip.Prefix
}

type attempts struct {
	n     int
	until time.Time
}

func network(a netip.Addr) netip.Prefix {
	bits := 32
	if a.Is6() {
		bits = 64
	}
	p, _ := a.WithZone("").Prefix(bits)
	return p
}

// allow counts an attempt before it is made and reports whether it may be made, or how
// long to wait.
func (l *limiter) allow(kind string, a netip.Addr, now time.Time) (wait time.Duration, ok bool) {
	p := attemptKey{kind, network(a)}
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.count == nil {
		l.count = map[attemptKey]*attempts{}
	}

	e := l.count[p]
	if e == nil || !now.Before(e.until) {
		l.makeRoom(now)
		e = &attempts{until: now.Add(AttemptWindow)}
		l.count[p] = e
	}

	if e.n >= AttemptLimit {
		return e.until.Sub(now), false
	}

	e.n++
	return 0, true
}

// makeRoom keeps the table bounded: it drops expired entries first, then arbitrary ones.
func (l *limiter) makeRoom(now time.Time) {
	if len(l.count) < maxAddresses {
		return
	}

	for p, e := range l.count {
		if !now.Before(e.until) {
			delete(l.count, p)
		}
	}

	for p := range l.count {
		if len(l.count) < maxAddresses {
			return
		}
		delete(l.count, p)
	}
}

// refund takes back an attempt that did not fail.
func (l *limiter) refund(kind string, a netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e := l.count[attemptKey{kind, network(a)}]; e != nil && e.n > 0 {
		e.n--
	}
}

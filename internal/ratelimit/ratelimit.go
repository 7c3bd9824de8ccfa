// Package ratelimit limits the signatures that requests can cause: signatures for strangers by the second, and renewals by the hour.
package ratelimit

import (
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"golang.org/x/time/rate"
)

// Budget has an overall limit, and one for each [Network]. The zero value is ready to use.
type Budget struct {
	mu   sync.Mutex
	all  *rate.Limiter
	each *simplelru.LRU[netip.Prefix, *rate.Limiter]
}

const (
	addresses = 4096 // whose budgets are remembered; the overall limit still applies to the others
	share     = 5    // one address gets 1/share of the total
	burst     = 2    // seconds of a budget that can be used at once
)

// Take reports whether one more signature may be made, and counts it.
func (b *Budget) Take(from netip.Addr, now time.Time, perSecond int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.all == nil || b.all.Limit() != rate.Limit(perSecond) {
		b.all = newLimiter(float64(perSecond))
		b.each, _ = simplelru.NewLRU[netip.Prefix, *rate.Limiter](addresses, nil) // it fails only for a size of 0
	}

	// A request that one limit refuses must not use up the other.
	if b.all.TokensAt(now) < 1 {
		return false
	}

	network := Network(from)
	own, known := b.each.Get(network)
	if !known {
		own = newLimiter(max(1, float64(perSecond)/share))
		b.each.Add(network, own)
	}
	return own.AllowN(now, 1) && b.all.AllowN(now, 1)
}

func newLimiter(perSecond float64) *rate.Limiter {
	return rate.NewLimiter(rate.Limit(perSecond), int(burst*perSecond))
}

// Network returns what one customer has: an IPv4 address, or the /64 of an IPv6 address.
func Network(address netip.Addr) netip.Prefix {
	address = address.Unmap().WithZone("")
	bits := 32
	if address.Is6() {
		bits = 64
	}

	network, _ := address.Prefix(bits) // callers without an address share the zero value
	return network
}

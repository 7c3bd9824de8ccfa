// Package ratelimit limits the signatures that requests can cause: signatures for strangers by the second, and renewals by the hour.
package ratelimit

import (
	"net/netip"
	"sync"
	"time"
)

// Budget has an overall limit and one per address; for IPv6 the /64 counts, which is what one customer has. The zero value is
// ready to use.
type Budget struct {
	mu   sync.Mutex
	all  bucket
	each map[netip.Prefix]*bucket
}

const (
	addresses = 4096 // whose budgets are remembered
	share     = 5    // one address gets 1/share of the total
	burst     = 2    // seconds of a budget that can be used at once
)

// bucket is a rate limit, stored as the time until which it is used up.
type bucket struct{ until time.Time }

func (b *bucket) has(now time.Time, perSecond float64) bool {
	return b.until.Sub(now) <= burst*time.Second-time.Duration(float64(time.Second)/perSecond)
}

func (b *bucket) use(now time.Time, perSecond float64) {
	if b.until.Before(now) {
		b.until = now
	}
	b.until = b.until.Add(time.Duration(float64(time.Second) / perSecond))
}

// Take reports whether one more signature may be made, and counts it.
func (o *Budget) Take(from netip.Addr, now time.Time, perSecond int) bool {
	bits := 32
	if from = from.Unmap(); from.Is6() {
		bits = 64
	}

	p, _ := from.WithZone("").Prefix(bits)
	all, one := float64(perSecond), max(1, float64(perSecond)/share)

	o.mu.Lock()
	defer o.mu.Unlock()

	b := o.each[p]
	if b == nil {
		b = &bucket{}
	}

	if !o.all.has(now, all) || !b.has(now, one) {
		return false
	}
	if o.each == nil || len(o.each) >= addresses {
		o.forget(now)
	}

	o.all.use(now, all)
	b.use(now, one)
	o.each[p] = b
	return true
}

// forget keeps the table bounded: an address with its full budget needs no entry, and if the table is full the overall limit
// still applies.
func (o *Budget) forget(now time.Time) {
	kept := map[netip.Prefix]*bucket{}
	for p, b := range o.each {
		if b.until.After(now) && len(kept) < addresses/2 {
			kept[p] = b
		}
	}
	o.each = kept
}

package ratelimit_test

import (
	"net/netip"
	"testing"
	"time"

	"chancery/internal/ratelimit"
	"chancery/test/kit/expect"
)

const perSecond = 10

// granted counts how many of 100 requests from an address are within the budget.
func granted(b *ratelimit.Budget, from string, now time.Time) (n int) {
	for range 100 {
		if b.Take(netip.MustParseAddr(from), now, perSecond) {
			n++
		}
	}
	return n
}

func TestOneNetworkGetsAFifthOfTheBudget(t *testing.T) {
	var b ratelimit.Budget
	now := time.Now()

	expect.Equal(t, "the first burst", granted(&b, "2001:db8::1", now), 4)
	expect.Equal(t, "the same /64", granted(&b, "2001:db8::2", now), 0)
	expect.Equal(t, "another /64, after those refusals", granted(&b, "2001:db8:0:1::1", now), 4)
	expect.Equal(t, "a second later", granted(&b, "2001:db8::1", now.Add(time.Second)), 2)

	expect.Equal(t, "an IPv4 address", granted(&b, "192.0.2.1", now.Add(time.Second)), 4)
	expect.Equal(t, "the same address as IPv6", granted(&b, "::ffff:192.0.2.1", now.Add(time.Second)), 0)
}

func TestAllNetworksShareTheBudget(t *testing.T) {
	var b ratelimit.Budget
	now := time.Now()

	total := 0
	for address := netip.MustParseAddr("192.0.2.1"); address.As4()[3] < 100; address = address.Next() {
		total += granted(&b, address.String(), now)
	}
	expect.Equal(t, "the requests of 99 addresses", total, 2*perSecond)
	expect.Equal(t, "a refused address, a second later", granted(&b, "192.0.2.99", now.Add(time.Second)), 4)
}

func TestHourlyLimitsEachCaller(t *testing.T) {
	var h ratelimit.Hourly
	now := time.Now()
	take := func(caller string, at time.Time) bool {
		_, ok := h.Take(caller, 2, at)
		return ok
	}

	undo, _ := h.Take("a", 2, now)
	expect.Equal(t, "the second and the third", []bool{take("a", now), take("a", now)}, []bool{true, false})
	expect.Equal(t, "another caller", take("b", now), true)

	undo()
	expect.Equal(t, "after one was taken back", []bool{take("a", now), take("a", now)}, []bool{true, false})
	expect.Equal(t, "in the next hour", take("a", now.Add(time.Hour)), true)
}

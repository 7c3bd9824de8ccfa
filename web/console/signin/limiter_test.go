package signin

import (
	"net/netip"
	"testing"
	"time"
)

// Attempts from any number of addresses use bounded memory, and are still counted.
func TestLimiterIsBounded(t *testing.T) {
	var l limiter
	now, addr := time.Now(), netip.MustParseAddr("10.0.0.0")
	for range maxAddresses + 50 {
		addr = addr.Next()
		if _, ok := l.allow("sign-in", addr, now); !ok || l.count.Len() > maxAddresses {
			t.Fatalf("%s: allowed %t, %d addresses are kept", addr, ok, l.count.Len())
		}
	}

	for n := 2; n <= AttemptLimit+1; n++ {
		if _, ok := l.allow("sign-in", addr, now); ok != (n <= AttemptLimit) {
			t.Errorf("attempt %d: allowed %t", n, ok)
		}
	}
}

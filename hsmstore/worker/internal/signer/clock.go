package signer

import (
	"sync"
	"time"

	"chancery/admin/signlimit"
)

// clockWatch notices that the machine's clock has been set. An honest server has then dated the messages in flight by the earlier time.
type clockWatch struct {
	mu      sync.Mutex
	latest  time.Time // the last reading
	earlier time.Time // the last reading before the clock was set; zero: the clock was never set
	noticed time.Time // the first reading after the clock was set
}

// read returns the time, and the time by which an honest server may have begun a request. The two differ only for [inFlight] after the
// clock was set.
func (c *clockWatch) read() (now, begunBy time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()

	now = time.Now()
	if signlimit.ClockWasSet(c.latest, now) {
		c.earlier = c.latest
		c.noticed = now
	}
	c.latest = now

	// These differences are measured on the monotonic clock.
	if c.earlier.IsZero() || now.Sub(c.noticed) >= inFlight {
		return now, now
	}
	return now, c.earlier.Add(now.Sub(c.earlier))
}

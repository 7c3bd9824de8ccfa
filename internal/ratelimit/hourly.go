package ratelimit

import (
	"sync"
	"time"
)

// Hourly counts what each of many authenticated callers does in a fixed window of an hour. The zero value is ready to use.
type Hourly struct {
	mu     sync.Mutex
	since  time.Time
	counts map[string]int
}

// Take counts one more for a caller, and reports whether that is within a limit. undo takes it back.
func (h *Hourly) Take(caller string, limit int, now time.Time) (undo func(), ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.counts == nil || now.Sub(h.since).Abs() >= time.Hour {
		h.since = now
		h.counts = map[string]int{}
	}
	if h.counts[caller] >= limit {
		return nil, false
	}

	counts := h.counts // an undo after the hour must not touch the next hour
	counts[caller]++
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		counts[caller]--
	}, true
}

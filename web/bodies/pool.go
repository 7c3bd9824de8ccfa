package bodies

import (
	"sync"
	"time"
)

// pool shares one resource among holders.
type pool struct {
	size    int64
	refusal error

	mu       sync.Mutex
	used     int64
	byGroup  map[string]int64
	byHolder map[holder]int64
	released chan struct{} // closed and replaced at each release
}

func newPool(size int64, refusal error) *pool {
	return &pool{size: size, refusal: refusal, byGroup: map[string]int64{}, byHolder: map[holder]int64{}, released: make(chan struct{})}
}

// acquire adds n to what one request holds, which is own so far. It waits for capacity for at most the given time.
func (p *pool) acquire(h holder, own, n int64, wait time.Duration) error {
	deadline := time.Now().Add(wait)
	for {
		acquired, released := p.tryAcquire(h, own, n)
		if acquired {
			return nil
		}

		select {
		case <-released:
		case <-time.After(time.Until(deadline)):
			return p.refusal
		}
	}
}

// tryAcquire is acquire without waiting. The channel is closed when another attempt may succeed.
func (p *pool) tryAcquire(h holder, own, n int64) (acquired bool, released <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if !p.admits(h, own, n) {
		return false, p.released
	}

	p.add(h, n)
	return true, nil
}

// admits is the sharing rule. A caller's only request may exceed its share if there is capacity: the largest body of a route must not be
// refused by an idle server, and a small share is no reason to refuse a newcomer.
func (p *pool) admits(h holder, own, n int64) bool {
	ofGroup := p.byGroup[h.group]
	leftByOthers := p.size - (p.used - ofGroup)
	if onlyOfGroup := ofGroup == own; onlyOfGroup {
		return own+n <= leftByOthers
	}

	groupShare := leftByOthers / 2
	if ofGroup+n > groupShare {
		return false
	}

	ofMember := p.byHolder[h]
	onlyOfMember := ofMember == own
	if h.member == "" || onlyOfMember {
		return true
	}

	memberShare := (groupShare - (ofGroup - ofMember)) / 2
	return ofMember+n <= memberShare
}

func (p *pool) release(h holder, n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.add(h, -n)
	close(p.released)
	p.released = make(chan struct{})
}

func (p *pool) add(h holder, n int64) {
	p.used += n

	p.byGroup[h.group] += n
	if p.byGroup[h.group] == 0 {
		delete(p.byGroup, h.group)
	}

	p.byHolder[h] += n
	if p.byHolder[h] == 0 {
		delete(p.byHolder, h)
	}
}

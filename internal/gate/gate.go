// Package gate lets a few requests at a time into a scarce step, in the order of their arrival. Under overload the others wait in front of
// the gate, where they hold up no urgent work, and the gate tells when newcomers should be refused.
package gate

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// It takes both a long line and a long wait before requests are refused, so a burst is served whole.
const (
	LongLine = 128
	LongWait = time.Second
)

// Gate is a semaphore that watches its line.
type Gate struct {
	slots   *semaphore.Weighted
	waiting atomic.Int64
	served  atomic.Pointer[time.Time] // when the request that entered last had arrived; all who wait came after it
}

// New returns a gate for so many requests at a time.
func New(slots int) *Gate { return &Gate{slots: semaphore.NewWeighted(int64(slots))} }

// Overloaded reports whether a newcomer should be refused.
func (g *Gate) Overloaded() bool {
	served := g.served.Load()
	return served != nil && g.waiting.Load() > LongLine && time.Since(*served) >= LongWait
}

// Enter waits for a slot, or returns the error of ctx.
func (g *Gate) Enter(ctx context.Context) error {
	arrived := time.Now()
	g.waiting.Add(1)
	defer g.waiting.Add(-1)

	if err := g.slots.Acquire(ctx, 1); err != nil {
		return err
	}
	g.served.Store(&arrived)
	return nil
}

// Leave gives a slot back.
func (g *Gate) Leave() { g.slots.Release(1) }

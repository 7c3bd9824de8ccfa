package ca

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// ErrBusy means that more certificates are asked for than this node's processor can prepare. Nothing was changed.
var ErrBusy = errors.New("too many certificates are waiting to be prepared")

// gate lets a few requests at a time into the steps that cost most of a certificate's CPU, in the order of their arrival. Without it,
// thousands would be running at once under overload, and each step of a revocation would wait for a turn behind all of them.
type gate struct {
	slots    *semaphore.Weighted
	waiting  atomic.Int64
	lastWait atomic.Int64 // how long the request that entered last had waited
}

// As with the HSMs, it takes a long line and a long wait before requests are refused. So a burst is served whole.
const (
	longLine = 128
	longWait = time.Second
)

// slotsPerCore is more than one, because those steps also wait for the database.
const slotsPerCore = 4

func newGate() *gate {
	return &gate{slots: semaphore.NewWeighted(int64(slotsPerCore * runtime.GOMAXPROCS(0)))}
}

func (g *gate) overloaded() bool {
	return g.waiting.Load() > longLine && time.Duration(g.lastWait.Load()) >= longWait
}

// enter waits for a slot, which leave gives back.
func (g *gate) enter(ctx context.Context) error {
	began := time.Now()
	g.waiting.Add(1)
	defer g.waiting.Add(-1)

	if err := g.slots.Acquire(ctx, 1); err != nil {
		return err
	}
	g.lastWait.Store(int64(time.Since(began)))
	return nil
}

func (g *gate) leave() { g.slots.Release(1) }

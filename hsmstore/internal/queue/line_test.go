package queue

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"chancery/test/kit/expect"
)

func TestLineIsOverloadedByItsLengthOrItsPace(t *testing.T) {
	for name, c := range map[string]struct {
		waiters int
		waited  time.Duration
		want    bool
	}{
		"a long line, just before the long wait": {longLine + 1, longWait - 1, false},
		"a long line, after the long wait":       {longLine + 1, longWait, true},
		"a slow line, just within the limit":     {minSample, maxWait - 1, false},
		"a slow line, at the limit":              {minSample, maxWait, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var l line
			for range c.waiters {
				l.join()
			}

			time.Sleep(c.waited)
			expect.Equal(t, "whether it is overloaded: "+name, l.overloaded(), c.want)
		})
	}
}

// withOneWaiter returns a queue whose two slots are taken, and the result of a third caller.
func withOneWaiter(ctx context.Context, t *testing.T) (*Queue, <-chan error) {
	q := &Queue{}
	q.Resize(2, 2)
	for range 2 {
		expect.ErrorIs(t, "taking a free slot", q.Acquire(ctx, ClassAPI), nil)
	}

	result := make(chan error, 1)
	go func() { result <- q.Acquire(ctx, ClassAPI) }()
	synctest.Wait()
	return q, result
}

func expectDepth(t *testing.T, q *Queue, wantWaiting, wantRunning int) {
	t.Helper()

	waiting, running := q.Depth()
	expect.Equal(t, "those that wait", waiting[ClassAPI], wantWaiting)
	expect.Equal(t, "those that run", running, wantRunning)
}

func TestNewSlotGoesToAWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, result := withOneWaiter(t.Context(), t)
		expectDepth(t, q, 1, 2)

		q.Resize(3, 3)
		expect.ErrorIs(t, "the waiter", <-result, nil)
		expectDepth(t, q, 0, 3)
	})
}

func TestFirstWaiterThatGivesUpFreesNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		q, result := withOneWaiter(ctx, t)

		cancel()
		expect.ErrorIs(t, "the waiter", <-result, context.Canceled)
		expectDepth(t, q, 0, 2)
	})
}

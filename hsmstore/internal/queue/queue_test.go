package queue_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chancery/hsmstore/internal/queue"
)

// All tests here sleep on a clock of their own.

// signature is how long a slot is held. With two slots, ten signatures are made a second.
const signature = 200 * time.Millisecond

type acquireFunc func(context.Context, queue.Class) error

type slowHSM struct {
	queue.Queue
	t *testing.T
}

func onSlowHSM(t *testing.T, test func(*testing.T, *slowHSM)) {
	synctest.Test(t, func(t *testing.T) {
		h := &slowHSM{t: t}
		h.Resize(2, 2)
		test(t, h)
	})
}

// sign returns how long it has waited for a slot, which is a minute at most.
func (h *slowHSM) sign(acquire acquireFunc, c queue.Class) time.Duration {
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()

	began := time.Now()
	err := acquire(ctx, c)
	waited := time.Since(began)
	if err != nil {
		return waited
	}

	select {
	case <-time.After(signature):
	case <-ctx.Done():
	}
	h.Release(c)
	return waited
}

// flood keeps a hundred callers busy until the test ends.
func (h *slowHSM) flood(acquire acquireFunc, c queue.Class) {
	for range 100 {
		go func() {
			for h.t.Context().Err() == nil {
				h.sign(acquire, c)
			}
		}()
	}
	synctest.Wait()
}

func (h *slowHSM) wantSlotWithin(limit time.Duration, acquire acquireFunc, c queue.Class) {
	h.t.Helper()
	if waited := h.sign(acquire, c); waited > limit {
		h.t.Errorf("class %s has waited %v, want %v at most", c, waited, limit)
	}
}

func TestCertificatesDoNotStarveBulkSigning(t *testing.T) {
	onSlowHSM(t, func(_ *testing.T, h *slowHSM) {
		h.flood(h.Acquire, queue.ClassAPI)
		h.wantSlotWithin(3*signature, h.Acquire, queue.ClassBulk)
	})
}

func TestBatchPassesTheLineOfCertificates(t *testing.T) {
	onSlowHSM(t, func(_ *testing.T, h *slowHSM) {
		h.flood(h.Acquire, queue.ClassAPI)
		h.wantSlotWithin(signature, h.AcquireForBatch, queue.ClassAPI)
	})
}

func TestThoseWhoPassDoNotStarveCertificatesOrCRLs(t *testing.T) {
	onSlowHSM(t, func(_ *testing.T, h *slowHSM) {
		h.flood(h.AcquireForBatch, queue.ClassAPI)
		h.flood(h.Acquire, queue.ClassBulk)
		time.Sleep(2 * time.Second)

		h.wantSlotWithin(2*signature, h.Acquire, queue.ClassAPI)
		h.wantSlotWithin(signature, h.Acquire, queue.ClassRevocation)
	})
}

func TestBulkSigningKeepsOneSlotDuringABurst(t *testing.T) {
	onSlowHSM(t, func(_ *testing.T, h *slowHSM) {
		h.Resize(4, 4)
		h.flood(h.Acquire, queue.ClassBulk)
		for range 60 {
			go h.sign(h.Acquire, queue.ClassAPI)
		}

		synctest.Wait()
		h.wantSlotWithin((60/3+1)*signature, h.Acquire, queue.ClassAPI)
	})
}

func TestTwiceTheLimitOfASlowHSMKeepsTheRateAndBoundsTheWait(t *testing.T) {
	onSlowHSM(t, func(t *testing.T, h *slowHSM) {
		const asked = 1200 // in a minute
		results := make(chan time.Duration, asked)
		admitted := 0
		for range asked {
			if !h.Overloaded(queue.ClassAPI) {
				admitted++
				go func() { results <- h.sign(h.Acquire, queue.ClassAPI) }()
			}
			time.Sleep(time.Minute / asked)
		}

		var waits []time.Duration
		for range admitted {
			waits = append(waits, <-results)
		}
		if longest := slices.Max(waits); admitted < asked/2 || longest > 6*time.Second {
			t.Errorf("%d were signed, after up to %v; want at least %d, within 6s", admitted, longest, asked/2)
		}
	})
}

func TestSlotsFollowThePaceOfTheHSMs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q queue.Queue
		q.Resize(20, 4)
		for range 100 {
			go func() { _ = q.Acquire(t.Context(), queue.ClassAPI) }()
		}
		synctest.Wait()

		for range 8 {
			q.Release(queue.ClassAPI)
		}

		for _, step := range []struct {
			when     string
			finished int
			each     time.Duration
			running  int
		}{
			{"after failures", 0, 0, 4},
			{"after ten quick signatures", 10, time.Millisecond, 10},
			{"after many", 30, time.Millisecond, 20},
			{"after slow ones", 30, 400 * time.Millisecond, 4},
		} {
			for range step.finished {
				time.Sleep(step.each) // on the test's own clock
				q.Signed()
				q.Release(queue.ClassAPI)
			}
			if _, running := q.Depth(); running != step.running {
				t.Errorf("%s: %d run, want %d", step.when, running, step.running)
			}
		}
	})
}

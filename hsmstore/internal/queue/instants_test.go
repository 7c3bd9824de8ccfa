package queue_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery/hsmstore/internal/queue"
	"chancery/test/kit/expect"
)

// join lets some callers of a class wait, and counts those that have got a slot.
func (h *slowHSM) join(c queue.Class, callers int) *atomic.Int32 {
	admitted := new(atomic.Int32)
	for range callers {
		go func() {
			if h.Acquire(h.t.Context(), c) == nil {
				admitted.Add(1)
			}
		}()
	}
	synctest.Wait()
	return admitted
}

func TestBulkSigningTakesItsHalfAfterAQuarterOfASecondOfQuiet(t *testing.T) {
	for quiet, want := range map[time.Duration]int32{250*time.Millisecond - 1: 1, 250 * time.Millisecond: 5} {
		onSlowHSM(t, func(t *testing.T, h *slowHSM) {
			h.Resize(8, 8)
			h.join(queue.ClassAPI, 1)
			h.Release(queue.ClassAPI)

			time.Sleep(quiet)
			expect.Equal(t, fmt.Sprint("the bulk signatures after ", quiet), h.join(queue.ClassBulk, 8).Load(), want)
		})
	}
}

func TestBulkSigningGoesFirstAfterHalfASecond(t *testing.T) {
	for waited, want := range map[time.Duration]int32{500*time.Millisecond - 1: 0, 500 * time.Millisecond: 1} {
		onSlowHSM(t, func(t *testing.T, h *slowHSM) {
			h.join(queue.ClassAPI, 3)
			bulk := h.join(queue.ClassBulk, 1)

			time.Sleep(waited)
			h.Release(queue.ClassAPI)
			synctest.Wait()
			expect.Equal(t, fmt.Sprint("the bulk signatures after ", waited), bulk.Load(), want)
		})
	}
}

func TestUnknownClassCountsAsBulk(t *testing.T) {
	onSlowHSM(t, func(t *testing.T, h *slowHSM) {
		const unknown = queue.ClassBulk + 1
		admitted := h.join(unknown, 2)
		expect.Equal(t, "the signatures at first", admitted.Load(), 1)

		h.Release(unknown)
		synctest.Wait()
		expect.Equal(t, "the signatures after the first has ended", admitted.Load(), 2)
	})
}

func TestCallerWhoGivesUpNeitherKeepsNorFreesASlot(t *testing.T) {
	for _, released := range []int{0, 1} {
		onSlowHSM(t, func(t *testing.T, h *slowHSM) {
			h.join(queue.ClassAPI, 2)
			ctx, cancel := context.WithCancel(t.Context())
			go func() { expect.ErrorIs(t, "Acquire", h.Acquire(ctx, queue.ClassAPI), context.Canceled) }()
			synctest.Wait()

			// A slot that is released now can reach the caller before it has left the line.
			cancel()
			for range released {
				h.Release(queue.ClassAPI)
			}
			synctest.Wait()
			expect.Equal(t, "the free slots", int(h.join(queue.ClassAPI, 2).Load()), released)
		})
	}
}

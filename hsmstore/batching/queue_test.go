package batching

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

func queueOf(n int, use Use) *queue {
	q := &queue{complete: make(chan struct{}, 1)}
	for range n {
		q.add(&call{Use: use})
	}
	return q
}

func TestBatchFitsIntoOneEntry(t *testing.T) {
	for name, c := range map[string]struct {
		waiting int
		use     Use
		want    int
	}{
		"all of a few":                       {3, Use{}, 3},
		"too many":                           {audit.MaxUses + 5, Use{}, audit.MaxUses},
		"long requesters":                    {6, Use{Requester: strings.Repeat("r", maxCallerBytes/4)}, 4},
		"long notes":                         {6, Use{Note: audit.Note(strings.Repeat("n", audit.MaxNotes/2))}, 2},
		"a note that is too long goes alone": {2, Use{Note: audit.Note(strings.Repeat("n", audit.MaxNotes+1))}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			q := queueOf(c.waiting, c.use)
			all := slices.Clone(q.waiting)
			if batch := q.takeBatch(); !slices.Equal(batch, all[:c.want]) {
				t.Errorf("a batch of %d, want the oldest %d", len(batch), c.want)
			}
			if !slices.Equal(q.waiting, all[c.want:]) {
				t.Errorf("%d still wait, want the newest %d", len(q.waiting), c.waiting-c.want)
			}
		})
	}
}

func TestAbandonedUseIsDropped(t *testing.T) {
	q := queueOf(3, Use{})
	gone := make(chan struct{})
	close(gone)
	q.waiting[1].abandoned = gone
	want := []*call{q.waiting[0], q.waiting[2]}
	if batch := q.takeBatch(); !slices.Equal(batch, want) || len(q.waiting) != 0 {
		t.Errorf("a batch of %d and %d waiting, want the first and the third, and none", len(batch), len(q.waiting))
	}
}

func TestExpectedUsesSignalOnce(t *testing.T) {
	q := queueOf(0, Use{})
	q.expected = 2

	for i, want := range []int{0, 1, 1} {
		q.add(&call{})
		if got := len(q.complete); got != want {
			t.Errorf("%d signals after %d uses, want %d", got, i+1, want)
		}
	}

	q.stopExpecting()
	if len(q.complete) != 0 {
		t.Error("the signal is left for the next batch")
	}
}

func TestIdleLaneIsClosed(t *testing.T) {
	q := queueOf(1, Use{})
	g := &Batcher{queues: map[Lane]*queue{{}: q}}
	for _, want := range []int{1, 0} {
		if batch := g.nextBatch(Lane{}, q); len(batch) != want || len(g.queues) != want {
			t.Errorf("a batch of %d and %d lanes, want %d of each", len(batch), len(g.queues), want)
		}
	}
}

func TestLingeringLastsOnlyWhileUsesAreExpected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for expected, want := range map[int]time.Duration{2: 0, 3: 2 * lingerPerUse, 64: 30 * time.Millisecond} {
			q := queueOf(2, Use{})
			q.pacing = pacingOf(audit.OpDigest)
			g := &Batcher{}

			began := time.Now()
			g.linger(q, expected, time.NewTimer(time.Hour))
			expect.Equal(t, fmt.Sprint("the wait for ", expected), time.Since(began), want)

			g.nextBatch(Lane{}, q)
			expect.Equal(t, "the uses that are expected afterwards", q.expected, 0)
		}
	})
}

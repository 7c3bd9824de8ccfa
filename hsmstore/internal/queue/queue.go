// Package queue limits how many signatures are in progress, and lets urgent ones go first. [Queue] is a semaphore with
// priorities.
package queue

import (
	"context"
	"errors"
	"sync"
	"time"
)

// ErrBusy means that too many operations are waiting for the HSMs.
var ErrBusy = errors.New("HSM queue is full")

// Class orders operations that wait for the HSMs.
type Class uint8

// The classes, most urgent first. The zero value is ClassAPI.
const (
	ClassAPI        Class = 0 // ACME and API
	ClassRevocation Class = 1 // CRLs
	ClassOCSP       Class = 2
	ClassBulk       Class = 3 // bulk signing
)

var classOrder = [...]Class{ClassRevocation, ClassOCSP, ClassAPI, ClassBulk}

// Queue lets a number of signatures run at the same time and lets the others wait by class, first come first served within
// one. A signature in progress cannot be preempted. Bulk signing therefore takes little more than half of the slots, and far
// fewer while others sign too.
type Queue struct {
	mu         sync.Mutex
	slots      int        // how many may run; changes with the members and their sessions
	BulkLimit  func() int // how many bulk signatures may run beside others; nil: one
	running    int
	bulk       int       // how many of the running are bulk signatures
	lastUrgent time.Time // when the last non-bulk request arrived
	waiting    [4][]waiter
}

type waiter struct {
	since    time.Time
	admitted chan struct{} // is closed when it has a slot
}

// The HSMs are overloaded for a class if more than longLine wait, and the first of them has done so for longWait. So a burst is served
// whole, and enough work is always waiting to keep the HSMs busy. A demand that stays above their limit is cut down to it.
const (
	longLine = 128
	longWait = time.Second
)

// Overloaded reports whether new work of a class should be refused. That for CRLs and OCSP never should.
func (q *Queue) Overloaded(c Class) bool {
	if c != ClassAPI && c != ClassBulk {
		return false
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	line := q.waiting[c]
	return len(line) > longLine && time.Since(line[0].since) >= longWait
}

// Resize sets the number of slots.
func (q *Queue) Resize(places int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.slots = max(places, 2)
	q.admitWaiters()
}

// Acquire waits for a slot until ctx ends.
func (q *Queue) Acquire(ctx context.Context, c Class) error {
	c = min(c, ClassBulk)
	return q.acquire(ctx, c, c != ClassBulk)
}

// AcquireForCheckpoint is Acquire in the class of revocations. Checkpoints come with any work, so they do not slow bulk signing down.
func (q *Queue) AcquireForCheckpoint(ctx context.Context) error {
	return q.acquire(ctx, ClassRevocation, false)
}

func (q *Queue) acquire(ctx context.Context, c Class, slowsBulk bool) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	q.mu.Lock()
	if slowsBulk {
		q.lastUrgent = time.Now()
	}

	// A free slot is taken at once only if nobody of the same class has waited longer.
	if q.mayRun(c) && !q.hasWaiters(c) {
		q.occupy(c)
		q.mu.Unlock()
		return nil
	}

	ch := make(chan struct{})
	q.waiting[c] = append(q.waiting[c], waiter{time.Now(), ch})
	q.mu.Unlock()

	select {
	case <-ch:
		return nil
	case <-ctx.Done():
	}

	// The caller has given up. If it is no longer in the list, it was granted a slot at the same moment, and must return that.
	q.mu.Lock()
	for i, w := range q.waiting[c] {
		if w.admitted == ch {
			q.waiting[c] = append(q.waiting[c][:i], q.waiting[c][i+1:]...)
			q.mu.Unlock()
			return ctx.Err()
		}
	}
	q.mu.Unlock()
	q.Release(c)
	return ctx.Err()
}

// mayRun reports whether there is a slot for the class.
func (q *Queue) mayRun(c Class) bool {
	if q.running >= q.slots {
		return false
	}
	return c != ClassBulk || q.bulk < q.bulkSlots()
}

// Quarters returns how many quarters of the limit on begun operations a class may fill. Urgent requests then still find room
// under heavy load.
func (c Class) Quarters() int {
	switch c {
	case ClassBulk:
		return 2
	case ClassAPI:
		return 3
	}
	return 4
}

// quietPeriod is how long there must be no other requests before bulk signing may take its half.
const quietPeriod = 250 * time.Millisecond

func (q *Queue) bulkSlots() int {
	half := max(1, q.slots/2)
	switch {
	case time.Since(q.lastUrgent) >= quietPeriod:
		// Half of the slots fill the sessions. A worker opens another session only if one more request waits there.
		return max(1, min(half+1, q.slots-1))
	case q.BulkLimit == nil:
		return 1
	}
	return min(half, max(1, q.BulkLimit()))
}

// hasWaiters reports whether others of the class came first.
func (q *Queue) hasWaiters(c Class) bool { return len(q.waiting[c]) > 0 }

func (q *Queue) occupy(c Class) {
	q.running++
	if c == ClassBulk {
		q.bulk++
	}
}

// Release frees the slot that Acquire took.
func (q *Queue) Release(c Class) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running--
	if int(c) >= len(q.waiting) || c == ClassBulk {
		q.bulk--
	}
	q.admitWaiters()
}

// admitWaiters admits the waiters for which there is a slot.
func (q *Queue) admitWaiters() {
	for _, c := range classOrder {
		for len(q.waiting[c]) > 0 && q.mayRun(c) {
			q.occupy(c)
			close(q.waiting[c][0].admitted)
			q.waiting[c] = q.waiting[c][1:]
		}
	}
}

// Depth reports how many wait, by class, and how many run.
func (q *Queue) Depth() (waiting [4]int, running int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for c := range q.waiting {
		waiting[c] = len(q.waiting[c])
	}
	return waiting, q.running
}

func (c Class) String() string {
	return [...]string{ClassAPI: "api", ClassRevocation: "revocation", ClassOCSP: "ocsp", ClassBulk: "bulk"}[min(c, ClassBulk)]
}

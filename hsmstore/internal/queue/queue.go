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

// Queue lets a number of signatures run at the same time and lets the others wait by class, first come first served within
// one. A signature in progress cannot be preempted. Bulk signing therefore takes little more than half of the slots, and far
// fewer while others sign too.
//
// The line of ClassAPI may never end, so two kinds of work pass it: bulk signing that has waited for some time, and batches of uses.
//
// No priority overtakes what the HSMs have already been given. HSMs that slow down abruptly can therefore miss their five seconds and have
// their workers restarted, and while one hangs at full load, encryptions can time out until its worker has been killed. Clients that ask
// for the same class of work share one queue, so a client that floods it gets the other clients refused too.
type Queue struct {
	mu         sync.Mutex
	slots      int // how many may run; changes with the HSMs and their sessions
	least      int // how many of them need not be earned; see [Queue.usable]
	pace       pace
	BulkLimit  func() int // how many bulk signatures may run beside others; nil: one
	running    int
	bulk       int       // how many of the running are bulk signatures
	lastUrgent time.Time // when the last non-bulk request arrived

	waiting      [4]line // by class
	batches      line    // of ClassAPI; they take turns with the line of that class
	batchWasLast bool
}

// Overloaded reports whether new work of a class should be refused. Work for CRLs and OCSP should never be refused.
func (q *Queue) Overloaded(c Class) bool {
	if c != ClassAPI && c != ClassBulk {
		return false
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	return q.waiting[c].overloaded()
}

// Resize sets the number of slots, and how many of them are used whatever the pace of the HSMs.
func (q *Queue) Resize(places, least int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.slots = max(places, 2)
	q.least = max(least, 2)
	q.admitWaiters()
}

// usable returns how many signatures may run now. Like TCP's slow start, it trusts the HSMs only with as many as they have just finished.
// Sessions are never closed, so their number may come from a time when the HSMs were much faster.
func (q *Queue) usable() int { return min(q.slots, max(q.least, q.pace.recent())) }

// Acquire waits for a slot until ctx is done.
func (q *Queue) Acquire(ctx context.Context, c Class) error {
	c = min(c, ClassBulk)
	return q.acquire(ctx, c, &q.waiting[c], c != ClassBulk)
}

// AcquireForBatch is Acquire for a batch of uses, such as encryptions or TLS handshakes. Their callers give up within seconds, so they
// must not wait behind all certificates. They cannot crowd these out either, since they get every other slot at most.
func (q *Queue) AcquireForBatch(ctx context.Context, c Class) error {
	if c != ClassAPI {
		return q.Acquire(ctx, c)
	}
	return q.acquire(ctx, c, &q.batches, true)
}

// AcquireForCheckpoint is Acquire in the class of revocations. Checkpoints come with any work, so they do not slow bulk signing down.
func (q *Queue) AcquireForCheckpoint(ctx context.Context) error {
	return q.acquire(ctx, ClassRevocation, &q.waiting[ClassRevocation], false)
}

func (q *Queue) acquire(ctx context.Context, c Class, l *line, slowsBulk bool) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	q.mu.Lock()
	if slowsBulk {
		q.lastUrgent = time.Now()
	}

	// A free slot is taken at once only if nobody in the same line has waited longer.
	if q.mayRun(c) && len(*l) == 0 {
		q.occupy(c)
		q.mu.Unlock()
		return nil
	}

	admitted := l.join()
	q.mu.Unlock()

	select {
	case <-admitted:
		return nil
	case <-ctx.Done():
	}

	// The caller has given up. If it is no longer in the list, it was granted a slot at the same moment, and must return that.
	q.mu.Lock()
	wasWaiting := l.leave(admitted)
	q.mu.Unlock()
	if !wasWaiting {
		q.Release(c)
	}
	return ctx.Err()
}

// mayRun reports whether there is a slot for the class.
func (q *Queue) mayRun(c Class) bool {
	if q.running >= q.usable() {
		return false
	}
	return c != ClassBulk || q.bulk < q.bulkSlots()
}

// Quarters returns how many quarters of the limit on begun operations a class may fill. Urgent requests then still find capacity under
// heavy load.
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
	slots := q.usable()
	half := max(1, slots/2)
	othersWait := len(q.waiting[ClassAPI])+len(q.batches) > 0
	switch {
	case time.Since(q.lastUrgent) >= quietPeriod && !othersWait:
		// Half of the slots fill the sessions. A worker opens another session only if one more request waits there.
		return max(1, min(half+1, slots-1))
	case q.BulkLimit == nil:
		return 1
	}
	return min(half, max(1, q.BulkLimit()))
}

func (q *Queue) occupy(c Class) {
	q.running++
	if c == ClassBulk {
		q.bulk++
	}
}

// Signed notes that the holder of a slot has got its signature. It comes before [Queue.Release]; a failure earns no further slots.
func (q *Queue) Signed() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pace.note(q.slots)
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
	for q.running < q.usable() {
		c, l := q.nextLine()
		if l == nil {
			return
		}

		if c == ClassAPI {
			q.batchWasLast = l == &q.batches
		}
		q.occupy(c)
		l.admitFirst()
	}
}

// bulkPatience is how long bulk signing lets ClassAPI go first.
const bulkPatience = 500 * time.Millisecond

// nextLine returns the line that gets a free slot, or nil if none can use it.
func (q *Queue) nextLine() (Class, *line) {
	for _, c := range []Class{ClassRevocation, ClassOCSP} {
		if len(q.waiting[c]) > 0 {
			return c, &q.waiting[c]
		}
	}

	api := &q.waiting[ClassAPI]
	batchesHaveTurn := !q.batchWasLast || len(*api) == 0
	if batchesHaveTurn && len(q.batches) > 0 {
		api = &q.batches
	}

	bulk := &q.waiting[ClassBulk]
	bulkHasTurn := bulk.longestWait() >= bulkPatience || len(*api) == 0
	switch {
	case bulkHasTurn && len(*bulk) > 0 && q.mayRun(ClassBulk):
		return ClassBulk, bulk
	case len(*api) > 0:
		return ClassAPI, api
	}
	return 0, nil
}

// Depth reports how many wait, by class, and how many run.
func (q *Queue) Depth() (waiting [4]int, running int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for c := range q.waiting {
		waiting[c] = len(q.waiting[c])
	}
	waiting[ClassAPI] += len(q.batches)
	return waiting, q.running
}

func (c Class) String() string {
	return [...]string{ClassAPI: "api", ClassRevocation: "revocation", ClassOCSP: "ocsp", ClassBulk: "bulk"}[min(c, ClassBulk)]
}

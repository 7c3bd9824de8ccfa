// Package gather takes uses of a key from many callers through the door together, under one intent.
//
// Nothing of P1 is given up: the intent lists each use and is durable before the HSM is called, and no result is released
// before the done entry is. Callers share two entries, two commits and the trip to the worker.
//
// A caller who is alone never waits. Uses that arrive while a batch runs form the next one, which then waits briefly for as
// many uses as were in progress when the previous one ended. A fixed number of callers is soon complete again, so they lose
// little time. A steady stream of independent callers makes each batch larger than the last, which saves disk when it matters.
package gather

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
)

// patience is how long the uses of a lane wait for each other.
type patience struct {
	enough    int // a larger batch saves little more, so nobody waits for one
	maxLinger time.Duration
	// A batch that takes this long, as on a distant or hanging member, no longer holds up the next.
	overtakeAfter time.Duration
}

// patienceOf gives sealing larger batches: its uses are so small that the two entries are much of what they cost.
func patienceOf(op audit.Op) patience {
	if op == audit.OpSeal {
		return patience{128, 50 * time.Millisecond, 60 * time.Millisecond}
	}
	return patience{64, 30 * time.Millisecond, 25 * time.Millisecond}
}

const (
	lingerPerUse = 750 * time.Microsecond // batches keep growing if uses arrive more often than this
	maxRunning   = 16

	maxWaiting     = 4096
	maxCallerBytes = 32 << 10 // of the requesters of one batch, which must fit into its entry
	batchTimeout   = 30 * time.Second
)

// ErrQuota means that the key has been used as often as its [Quota] allows. No intent was written.
var ErrQuota = errors.New("the quota of the key is spent")

// Lane is what the uses of one batch have in common.
type Lane struct {
	Key    *hsmstore.Key
	Op     audit.Op // one that lists uses
	Issuer [32]byte
	Class  hsmstore.Class
	Quota  Quota
}

// Quota limits uses across all nodes.
type Quota struct {
	Counter        [32]byte // zero: uses are not counted
	PerHour, Total uint64   // 0: no limit
}

// Spend commits with an intent and counts its uses; audit.ErrConflict if they would exceed the quota.
type Spend struct {
	Quota
	Uses uint64
	At   time.Time
}

// Projection implements [audit.Projection].
func (Spend) Projection() {}

// Use is one caller's request.
type Use struct {
	Message   []byte
	Action    string
	Requester string
	Note      audit.Note
	// Finish turns the HSM's verified answer into the result; nil: the answer is the result. If it fails, the done entry says
	// that this use released nothing. It runs on another goroutine, possibly after the caller has given up.
	Finish func(answer []byte) ([]byte, error)
	// Alone, if set, is the intent for a use that finds no company. Its lane must have no quota.
	Alone *hsmstore.SignRequest
}

// Result is a use that is durably recorded.
type Result struct {
	Value    []byte
	Done     uint64 // index of the done entry
	Position int    // in the batch
}

// Gatherer forms batches. The zero value is ready, and has no goroutines while it is idle.
type Gatherer struct {
	mu     sync.Mutex
	queues map[Lane]*queue
}

// queue is the state of a lane, guarded by the gatherer's lock.
type queue struct {
	patience
	waiting  []*call
	expected int           // the next batch starts when this many wait
	complete chan struct{} // signals that they do
}

type call struct {
	Use
	abandoned <-chan struct{}
	finished  chan struct{}
	result    Result
	err       error
}

// Do returns when the use is done and recorded, or ctx ends. A use whose batch has begun by then is still carried out and
// recorded. Errors: ErrQuota, those of Finish, of ctx and of the door.
func (g *Gatherer) Do(ctx context.Context, lane Lane, use Use) (Result, error) {
	if err := lane.Key.Check(lane.Op, use.Message); err != nil { // one bad message must not fail the others
		return Result{}, err
	}
	c := &call{Use: use, abandoned: ctx.Done(), finished: make(chan struct{})}
	if err := g.enqueue(lane, c); err != nil {
		return Result{}, err
	}
	select {
	case <-c.finished:
		return c.result, c.err
	case <-ctx.Done():
		return Result{}, fmt.Errorf("waiting for the ledger and key %s: %w", lane.Key.Name(), ctx.Err())
	}
}

func (g *Gatherer) enqueue(lane Lane, c *call) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := g.queues[lane]
	if q == nil {
		if g.queues == nil {
			g.queues = map[Lane]*queue{}
		}
		q = &queue{patience: patienceOf(lane.Op), complete: make(chan struct{}, 1)}
		g.queues[lane] = q
		go g.dispatch(lane, q)
	}
	if len(q.waiting) >= maxWaiting {
		return fmt.Errorf("%w: %d uses of key %s are waiting; try again later", hsmstore.ErrBusy, maxWaiting, lane.Key.Name())
	}
	if q.waiting = append(q.waiting, c); len(q.waiting) == q.expected {
		q.expected = 0
		q.complete <- struct{}{}
	}
	return nil
}

// dispatch starts the batches of a lane until nobody waits.
func (g *Gatherer) dispatch(lane Lane, q *queue) {
	running := make(chan struct{}, maxRunning)
	timer := time.NewTimer(q.overtakeAfter)
	defer timer.Stop()
	for {
		running <- struct{}{}
		batch := g.nextBatch(lane, q)
		if len(batch) == 0 {
			return
		}
		inProgress := make(chan int, 1)
		go func() {
			runWithinQuota(lane, batch)
			<-running
			g.mu.Lock()
			inProgress <- len(batch) + len(q.waiting) // counted before the callers can come back
			g.mu.Unlock()
			for _, c := range batch {
				close(c.finished)
			}
		}()
		timer.Reset(q.overtakeAfter)
		select {
		case n := <-inProgress:
			g.linger(q, min(n, q.enough), timer)
		case <-timer.C:
		}
	}
}

// linger waits a short time for the expected number of uses.
func (g *Gatherer) linger(q *queue, expected int, timer *time.Timer) {
	g.mu.Lock()
	if len(q.waiting) >= expected {
		g.mu.Unlock()
		return
	}
	q.expected = expected
	g.mu.Unlock()
	timer.Reset(min(q.maxLinger, time.Duration(expected-1)*lingerPerUse))
	select {
	case <-q.complete:
	case <-timer.C:
	}
}

// nextBatch takes the uses whose callers still wait. If there are none it closes the lane.
func (g *Gatherer) nextBatch(lane Lane, q *queue) (batch []*call) {
	g.mu.Lock()
	defer g.mu.Unlock()
	q.expected = 0
	if len(q.complete) > 0 {
		<-q.complete
	}
	taken, size, notes := 0, 0, 0
	for ; taken < len(q.waiting) && len(batch) < audit.MaxUses && size < maxCallerBytes; taken++ {
		c := q.waiting[taken]
		if notes += len(c.Note); notes > audit.MaxNotes && len(batch) > 0 {
			break
		}
		select {
		case <-c.abandoned:
		default:
			batch, size = append(batch, c), size+len(c.Action)+len(c.Requester)
		}
	}
	q.waiting = slices.Delete(q.waiting, 0, taken)
	if len(batch) == 0 {
		delete(g.queues, lane)
	}
	return batch
}

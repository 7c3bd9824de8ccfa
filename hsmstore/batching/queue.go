package batching

import (
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
)

const (
	lingerPerUse = 750 * time.Microsecond // batches keep growing if uses arrive more often than this
	maxRunning   = 16

	maxWaiting     = 4096
	maxCallerBytes = 32 << 10 // of the requesters of one batch, which must fit into its entry
)

// pacing says how long the uses of a lane wait for each other.
type pacing struct {
	enough    int // a larger batch saves little more, so nobody waits for one
	maxLinger time.Duration
	// A batch that takes this long, as on a distant or hanging HSM, no longer holds up the next.
	overtakeAfter time.Duration
}

// pacingOf returns the pacing for an operation. Encryption gets larger batches, because its uses are so small that the two
// entries are much of their cost.
func pacingOf(op audit.Op) pacing {
	if op == audit.OpSeal {
		return pacing{enough: 128, maxLinger: 50 * time.Millisecond, overtakeAfter: 60 * time.Millisecond}
	}
	return pacing{enough: 64, maxLinger: 30 * time.Millisecond, overtakeAfter: 25 * time.Millisecond}
}

// queue is the state of a lane, guarded by the gatherer's lock.
type queue struct {
	pacing
	waiting  []*call
	expected int           // the next batch starts when this many wait
	complete chan struct{} // signals that this many uses are waiting
}

func (q *queue) add(c *call) {
	q.waiting = append(q.waiting, c)
	if len(q.waiting) == q.expected {
		q.expected = 0
		q.complete <- struct{}{}
	}
}

// stopExpecting ends the wait for a number of uses, and drains the signal in case it was sent.
func (q *queue) stopExpecting() {
	q.expected = 0
	select {
	case <-q.complete:
	default:
	}
}

// takeBatch removes as many of the oldest uses as fit into one entry, and returns the uses whose callers still wait.
func (q *queue) takeBatch() []*call {
	var batch []*call
	var taken, callerBytes, noteBytes int
	for _, c := range q.waiting {
		if len(batch) >= audit.MaxUses || callerBytes >= maxCallerBytes {
			break
		}

		// The first use is taken whatever the size of its note, so that an oversized one fails and does not block the lane.
		noteBytes += len(c.Note)
		if noteBytes > audit.MaxNotes && len(batch) > 0 {
			break
		}

		taken++
		if c.isAbandoned() {
			continue
		}

		batch = append(batch, c)
		callerBytes += len(c.Action) + len(c.Requester)
	}

	q.waiting = slices.Delete(q.waiting, 0, taken)
	return batch
}

// enqueue adds a call to its lane, and opens the lane if it is the first.
func (g *Batcher) enqueue(lane Lane, c *call) error {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.queues == nil {
		g.queues = map[Lane]*queue{}
	}

	q := g.queues[lane]
	if q == nil {
		q = &queue{pacing: pacingOf(lane.Op), complete: make(chan struct{}, 1)}
		g.queues[lane] = q
		go g.dispatch(lane, q)
	}

	if len(q.waiting) >= maxWaiting {
		return fmt.Errorf("%w: %d uses of key %s are waiting; try again later", hsmstore.ErrBusy, maxWaiting, lane.Key.Name())
	}

	q.add(c)
	return nil
}

// dispatch is the goroutine of a lane. It starts batches until nobody waits, at most maxRunning at a time.
func (g *Batcher) dispatch(lane Lane, q *queue) {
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

			// The callers are counted before they are woken, because callers that come back at once would count twice.
			g.mu.Lock()
			inProgress <- len(batch) + len(q.waiting)
			g.mu.Unlock()
			for _, c := range batch {
				close(c.finished)
			}
		}()

		// The next batch normally starts when this batch has finished and its callers had a moment to come back. It does not wait for a
		// slow batch.
		timer.Reset(q.overtakeAfter)
		select {
		case n := <-inProgress:
			g.linger(q, min(n, q.enough), timer)
		case <-timer.C:
		}
	}
}

// linger waits a short time for the expected number of uses.
func (g *Batcher) linger(q *queue, expected int, timer *time.Timer) {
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
func (g *Batcher) nextBatch(lane Lane, q *queue) []*call {
	g.mu.Lock()
	defer g.mu.Unlock()
	q.stopExpecting()
	batch := q.takeBatch()
	if len(batch) == 0 {
		delete(g.queues, lane)
	}
	return batch
}

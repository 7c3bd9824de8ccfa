// Package batching is a group commit for the uses of a key: it takes the requests of many callers through the signing path together, under
// one intent. They share two audit log entries, two commits and the trip to the worker.
//
// Every use is still recorded first (promise P1). The intent lists each use and is durable before the HSM is called, and no
// result is released before the done entry is durable.
//
// A caller who is alone never waits. Uses that arrive while a batch runs form the next batch, which then waits briefly for as many uses as
// were in progress when the previous batch ended. A fixed number of callers is soon complete again, so they lose little time. A steady
// stream of independent callers makes each batch larger than the last, which saves disk when it matters.
//
// Begin with [Batcher.Do]. queue.go forms the batches, and run.go takes a batch through the signing path.
package batching

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
)

// ErrQuota means that the key has been used as often as its [Quota] allows. No intent was written.
var ErrQuota = errors.New("the quota of the key is spent")

// Lane is what the uses of one batch have in common.
type Lane struct {
	Key    *hsmstore.Key
	Op     audit.Op // an operation that lists uses
	Issuer [32]byte
	Class  hsmstore.Class
	Quota  Quota
}

// Quota limits uses across all nodes.
type Quota struct {
	Counter        [32]byte // zero: uses are not counted
	PerHour, Total uint64   // 0: no limit
}

// Used is what has been counted against a quota.
type Used struct{ InHour, InAll uint64 }

// Spend commits with an intent and counts its uses; audit.ErrConflict if they would exceed the quota.
type Spend struct {
	Quota
	Uses uint64
	At   time.Time
}

// RowChange implements [audit.RowChange].
func (Spend) RowChange() {}

// Use is one caller's request.
type Use struct {
	Message   []byte
	Content   []byte // see [hsmstore.SignRequest].Contents; all uses of a lane have one, or none has
	Action    string
	Requester string
	Note      audit.Note
	// Finish turns the HSM's verified answer into the result; nil: the answer is the result. If it fails, the done entry says
	// that this use released nothing. It runs on another goroutine, possibly after the caller has given up.
	Finish func(answer []byte) ([]byte, error)
	// Alone, if set, is the intent to write if this use is the only one in its batch. Its lane must have no quota.
	Alone *hsmstore.SignRequest
}

// Result is a use that is durably recorded.
type Result struct {
	Value    []byte
	Done     uint64 // index of the done entry
	Position int    // in the batch
}

// Batcher forms batches. The zero value is ready, and has no goroutines while it is idle.
type Batcher struct {
	mu     sync.Mutex
	queues map[Lane]*queue
}

// call is a use with its outcome.
type call struct {
	Use
	abandoned <-chan struct{}
	finished  chan struct{}
	result    Result
	err       error
}

// Do returns when the use is done and recorded, or ctx is done. A use whose batch has begun by then is still carried out and recorded.
// Errors: ErrQuota, and the errors of Finish, of ctx and of the signing path.
func (g *Batcher) Do(ctx context.Context, lane Lane, use Use) (Result, error) {
	// The signing path would refuse a whole batch for one bad message, so each message is checked before it joins a batch.
	if err := lane.Key.Check(lane.Op, use.Message); err != nil {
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
		return Result{}, fmt.Errorf("waiting for the audit log and key %s: %w", lane.Key.Name(), ctx.Err())
	}
}

// isAbandoned reports whether the caller has given up.
func (c *call) isAbandoned() bool {
	select {
	case <-c.abandoned:
		return true
	default:
		return false
	}
}

// Package sharedread combines concurrent reads of the same data.
package sharedread

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Group lets one read serve all callers that were waiting when it began, as a group commit does for writes. Unlike with
// singleflight, nobody gets the result of a read that is older than their call.
type Group struct {
	mu                sync.Mutex
	begun             uint64        // the number of the newest read
	succeeded, failed uint64        // the highest number of a read with that outcome
	nextAt            time.Time     // when another read may begin
	ended             chan struct{} // is closed and replaced when a read ends
}

// reads numbers the reads of all groups, so that a context need not know which group it will meet.
var reads atomic.Uint64

type arrivalKey struct{}

// AsOfNow returns a context for work that needs to see only what was there when it began, such as one request. Any read that begins
// after this call serves all later calls of [Group.Do] with that context.
func AsOfNow(ctx context.Context) context.Context {
	return context.WithValue(ctx, arrivalKey{}, reads.Load())
}

// New returns a group in which no read has begun.
func New() *Group { return &Group{ended: make(chan struct{})} }

// longestShare is the time after which one more read begins, in case the last read has met a connection that hangs. If all callers read for
// themselves then, a database that is slow for a moment would get many times the load, and stay slow.
const longestShare = 100 * time.Millisecond

// Do calls read, unless another call of it begins later than this one, or than [AsOfNow], and succeeds.
func (s *Group) Do(ctx context.Context, read func() error) error {
	arrived, ok := ctx.Value(arrivalKey{}).(uint64)
	if !ok {
		arrived = reads.Load()
	}

	s.mu.Lock()
	for s.succeeded <= arrived && s.failed <= arrived && time.Now().Before(s.nextAt) {
		ended, wait := s.ended, time.Until(s.nextAt)
		s.mu.Unlock()

		select {
		case <-ended:
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
		s.mu.Lock()
	}

	if s.succeeded > arrived {
		s.mu.Unlock()
		return nil
	}

	s.begun = reads.Add(1)
	number := s.begun
	s.nextAt = time.Now().Add(longestShare)
	s.mu.Unlock()

	err := read()
	s.end(ctx, number, err)
	return err
}

// end tells those who wait of a read's outcome. After a failure each reads at once, and so gets an error of its own.
func (s *Group) end(ctx context.Context, number uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	switch {
	case err == nil:
		s.succeeded = max(s.succeeded, number)
	case ctx.Err() == nil: // a caller that has left says nothing about the database
		s.failed = max(s.failed, number)
	}

	if number == s.begun {
		s.nextAt = time.Time{}
	}
	close(s.ended)
	s.ended = make(chan struct{})
}

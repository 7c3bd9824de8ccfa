package dbstore

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// sharedRead lets one read serve all callers that were waiting when it began, as a group commit does for writes. Unlike with
// singleflight, nobody gets the result of a read that is older than their call.
type sharedRead struct {
	turn      *semaphore.Weighted
	begun     atomic.Uint64 // counts the reads
	succeeded uint64        // the number of the last good one; guarded by turn
}

func newSharedRead() *sharedRead { return &sharedRead{turn: semaphore.NewWeighted(1)} }

// longestShare keeps a connection that hangs from holding up more than its own caller.
const longestShare = 100 * time.Millisecond

// do calls read, unless another call of it begins later than this one and succeeds.
func (s *sharedRead) do(ctx context.Context, read func() error) error {
	arrived := s.begun.Load()

	waiting, cancel := context.WithTimeout(ctx, longestShare)
	defer cancel()
	if err := s.turn.Acquire(waiting, 1); err != nil {
		return read()
	}
	defer s.turn.Release(1)

	if s.succeeded > arrived {
		return nil
	}

	number := s.begun.Add(1)
	if err := read(); err != nil {
		return err
	}
	s.succeeded = number
	return nil
}

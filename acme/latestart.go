package acme

import (
	"context"
	"errors"
	"sync"

	"chancery/audit"
)

// lateStart is the start of a validation that is not stored yet. A quick validation stores it with its result, in one commit.
// For a slow one it is stored before the client is answered, so no client is told of a state that a crash could undo.
type lateStart struct {
	mu     sync.Mutex
	start  ChallengeProcessing
	stored bool
}

// write stores the start, unless that has happened, and the result, if there is one. l may be nil.
func (l *lateStart) write(ctx context.Context, to Ledger, result ...audit.Projection) error {
	if l == nil {
		return to.Write(ctx, result...)
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if !l.stored {
		result = append([]audit.Projection{l.start}, result...)
	}
	if len(result) == 0 {
		return nil
	}

	err := to.Write(ctx, result...)
	l.stored = l.stored || err == nil || errors.Is(err, audit.ErrConflict)
	return err
}

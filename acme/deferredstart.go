package acme

import (
	"context"
	"errors"
	"sync"
	"time"

	"chancery/audit"
)

// deferredStart is the change of a challenge to processing, held back to save a commit. A quick validation stores it together
// with its result. For a slow one, the request's handler stores it before it responds, so no client is told of a state that a
// crash could undo.
type deferredStart struct {
	mu     sync.Mutex
	change ChallengeProcessing
	stored bool
	valid  *ChallengeValid // the result, if it is this one and was stored
}

// validated reports when the challenge was validated, if that is stored.
func (l *deferredStart) validated() (at time.Time, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.valid == nil {
		return at, false
	}
	return l.valid.Validated, true
}

// write stores the start, unless it is already stored, and the result, if there is one. With a nil l it stores only the result.
func (l *deferredStart) write(ctx context.Context, to Ledger, result ...audit.RowChange) error {
	if l == nil {
		return to.Write(ctx, result...)
	}

	// The handler and the validation both call this. The lock is held across the commit, so that the start is written once, and
	// before the result.
	l.mu.Lock()
	defer l.mu.Unlock()

	if !l.stored {
		result = append([]audit.RowChange{l.change}, result...)
	}
	if len(result) == 0 {
		return nil
	}

	err := to.Write(ctx, result...)

	// After a conflict the challenge can no longer be started, so that is not tried again either.
	if err == nil || errors.Is(err, audit.ErrConflict) {
		l.stored = true
	}
	if valid, ok := result[len(result)-1].(ChallengeValid); ok && err == nil {
		l.valid = &valid
	}
	return err
}

package revocation

import (
	"errors"
	"sync"
	"time"

	"chancery/audit"
	"chancery/ca"
)

// crlPatience is how long a CRL may fail before that is reported. It is the time within which a revocation must be on a CRL (P4).
const crlPatience = 10 * time.Second

// crlFailures remembers, for the health checks, the CRLs that are due and cannot be issued. Their predecessors may be valid for hours
// more, so the stored CRLs do not show it.
type crlFailures struct {
	mu    sync.Mutex
	last  map[ca.CRLKey]crlFailure // of the last round that ended
	round map[ca.CRLKey]crlFailure // of the round in progress
}

type crlFailure struct {
	since time.Time
	err   error
}

// note records the outcome of an attempt. A conflict is no failure: another node got there first.
func (f *crlFailures) note(k ca.CRLKey, err error) {
	if err == nil || errors.Is(err, audit.ErrConflict) {
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	failure, known := f.last[k]
	if !known {
		failure.since = time.Now()
	}
	failure.err = err

	if f.round == nil {
		f.round = map[ca.CRLKey]crlFailure{}
	}
	f.round[k] = failure
}

// endRound forgets the CRLs that have not failed in this round.
func (f *crlFailures) endRound() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last, f.round = f.round, nil
}

// Failing returns the CRLs that have failed in every round for longer than a revocation may wait, each with its latest error.
func (pub *Publisher) Failing() map[ca.CRLKey]error {
	f := &pub.failures
	f.mu.Lock()
	defer f.mu.Unlock()

	failing := map[ca.CRLKey]error{}
	for k, failure := range f.last {
		if time.Since(failure.since) >= crlPatience {
			failing[k] = failure.err
		}
	}
	return failing
}

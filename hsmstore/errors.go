package hsmstore

import (
	"errors"
	"fmt"

	"chancery/hsmstore/internal/nonce"
	"chancery/hsmstore/internal/queue"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/record"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Sentinels to branch on; the errors of this package wrap them with what happened, where, and the remedy.
var (
	// ErrBusy means that too many operations are waiting for the HSMs. No intent was written; try later.
	ErrBusy = queue.ErrBusy
	// ErrNoKey means that there is no key of that name, or it is not proved yet.
	ErrNoKey = errors.New("no such key")
	// ErrNonceReused is returned by the database for a [record.SeenNonce] that it has seen with another message.
	ErrNonceReused = nonce.ErrReused
	// ErrNoHSM means that there is no HSM of that name.
	ErrNoHSM = record.ErrNoHSM
	// ErrClosed means that the store was closed.
	ErrClosed = errors.New("HSM store is closed")
)

// NeedsPerson reports whether an HSM error persists until someone acts, so that a supervisor must not start the server again:
// each start would try a wrong PIN once more, and tokens lock after a few. Anything else may be transient.
func NeedsPerson(err error) bool {
	for _, permanent := range []error{ErrPIN, ErrForeign, ErrModule, protocol.ErrRetired, journal.ErrDamaged} {
		if errors.Is(err, permanent) {
			return true
		}
	}
	return false
}

// Faults between store and worker; callers see them only wrapped in ErrUnavailable.
var (
	errLate     = errors.New("no answer")
	errBusy     = errors.New("HSM is throttled")
	errKeyFault = errors.New("token refused this key")
	errUnusable = errors.New("the worker cannot use the key")
	errBadSig   = errors.New("signature does not verify with the pinned key")
)

// ErrKeyStopped means that a key exists and is not usable. It is also [ErrNoKey].
var ErrKeyStopped = errors.New("the key is stopped")

// stateError says that a key is in the wrong state.
type stateError struct {
	name  string
	state KeyState
}

func (e stateError) Error() string { return fmt.Sprintf("key %q is %s", e.name, e.state) }

func (e stateError) Is(target error) bool {
	if target == ErrKeyStopped {
		return e.state == KeyDisabled || e.state == KeyQuarantined
	}
	return target == ErrNoKey
}

// Unwrap makes the loss of a key a refusal, because a client that tries again later would wait for ever.
func (e stateError) Unwrap() error {
	if e.state != KeyLost {
		return nil
	}
	return refusal.New(refusal.WrongState, "", "key %s was lost with its HSMs; chancery status shows an operator the fix", e.name)
}

// StateIn returns the key that an error refuses for its state, and that state. Both are empty for any other error.
func StateIn(err error) (name string, state KeyState) {
	e, _ := errors.AsType[stateError](err)
	return e.name, e.state
}

// InactiveError names the offline HSM that officers must activate first. Nothing was started.
type InactiveError struct{ HSM string }

func (e *InactiveError) Error() string { return e.Phrase().String() }

// Phrase returns the text of the error.
func (e *InactiveError) Phrase() phrase.Phrase {
	return phrase.Of("HSM %s is offline and inactive; its officers activate it: chancery hsm activate %s", e.HSM, e.HSM)
}

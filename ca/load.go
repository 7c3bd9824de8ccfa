package ca

import (
	"errors"
	"runtime"

	"chancery/internal/gate"
)

// ErrBusy means that more certificates are asked for than this node can prepare and record. Nothing was changed.
var ErrBusy = errors.New("too many certificates are waiting to be prepared")

// newGate returns the gate to the steps that cost most of a certificate's CPU. Without it, thousands would be running at once under
// overload, and each step of a revocation would wait for a turn behind all of them.
func newGate() *gate.Gate {
	const slotsPerCore = 4 // those steps also wait for the database
	return gate.New(slotsPerCore * runtime.GOMAXPROCS(0))
}

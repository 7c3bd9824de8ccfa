// Package inject checks that an operation reports every failure of the things that it uses, as SQLite's own tests do for I/O errors.
//
// A stand-in for a database or a file calls [Point] before each step. [EachFault] runs the operation again and again. In each run one
// point fails, the first whose call stack has not failed yet, and the operation must return that failure. So a loop over a thousand
// rows costs one run, and a new statement in the product is covered without a change to the test.
package inject

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// ErrInjected is the error of a failing point.
var ErrInjected = errors.New("injected fault")

// Faults remembers which points have failed. Operations that share one need not repeat the failures of their common code. The zero
// value is ready for use.
type Faults struct {
	// Spared lists parts of function names. Nothing fails below such a function, or with "NAME in FUNCTION", no point of that name. It
	// is for places where the product retries, falls back, or deliberately hides the cause.
	Spared []string

	failed sync.Map // by site
}

// site identifies a point: its call stack, and its name among the points of one call.
type site struct {
	name  string
	stack [64]uintptr
}

// attempt is one run of an operation.
type attempt struct {
	faults *Faults
	failed *site
}

var (
	attempts sync.Map     // by goroutine
	running  atomic.Int64 // their number, which spares other tests the look at their goroutine
)

// EachFault is [Faults.Each] for an operation by itself.
func EachFault(t testing.TB, what string, operation func() error, spared ...string) error {
	t.Helper()
	return (&Faults{Spared: spared}).Each(t, what, operation)
}

// Each runs an operation with each fault that it can meet on the calling goroutine, and returns the result of its last run, which
// meets none.
func (f *Faults) Each(t testing.TB, what string, operation func() error) error {
	t.Helper()

	for {
		failed, err := f.attempt(operation)
		if failed == nil {
			return err
		}

		// Many errors name their cause without wrapping it, so that no caller can mistake it for the result of its own statement.
		isReported := err != nil && (failed.name == badInput || strings.Contains(err.Error(), ErrInjected.Error()))
		if !isReported {
			t.Errorf("%s = %v, want the failure of %s in\n%s", what, err, failed.name, failed.describe())
		}
		if err == nil {
			return nil // the operation has taken effect, so another run would only confuse
		}
	}
}

func (f *Faults) attempt(operation func() error) (failed *site, err error) {
	id := goroutine()
	a := &attempt{faults: f}

	attempts.Store(id, a)
	running.Add(1)
	defer running.Add(-1)
	defer attempts.Delete(id)

	err = operation()
	return a.failed, err
}

// Point returns [ErrInjected] if it is this point's turn to fail, and otherwise nil.
func Point(name string) error {
	if running.Load() == 0 {
		return nil
	}
	value, ok := attempts.Load(goroutine())
	if !ok {
		return nil
	}
	a := value.(*attempt)
	if a.failed != nil {
		return nil
	}

	here := site{name: name}
	runtime.Callers(2, here.stack[:])
	if _, hasFailed := a.faults.failed.LoadOrStore(here, true); hasFailed {
		return nil
	}

	if slices.ContainsFunc(a.faults.Spared, here.matches) {
		return nil
	}
	a.failed = &here
	return ErrInjected
}

const badInput = "a bad input"

// Input is a point among the arguments of an operation. It returns bad when it is its turn, and the operation must then fail.
func Input[T any](good, bad T) T {
	if Point(badInput) != nil {
		return bad
	}
	return good
}

// Name is [Input] for the name of something that exists.
func Name(good string) string { return Input(good, "no such name") }

// DER is [Input] for encoded bytes, which lose their second half.
func DER(good []byte) []byte { return Input(good, good[:len(good)/2]) }

// goroutine returns the number in the first line of a stack trace: "goroutine 7 [running]:".
func goroutine() string {
	var line [32]byte
	return string(bytes.Fields(line[:runtime.Stack(line[:], false)])[1])
}

// matches reports whether an element of [Faults.Spared] names the site.
func (s *site) matches(spared string) bool {
	return strings.Contains(s.describe(), strings.TrimPrefix(spared, s.name+" in "))
}

// describe lists the project's functions on the stack, up to the operation.
func (s *site) describe() string {
	var b strings.Builder
	frames := runtime.CallersFrames(s.stack[:])
	for {
		frame, more := frames.Next()
		if !more || strings.HasSuffix(frame.Function, "(*Faults).attempt") {
			return b.String()
		}
		if name, isOurs := strings.CutPrefix(frame.Function, "chancery/"); isOurs {
			fmt.Fprintf(&b, "\t%s:%d\n", name, frame.Line)
		}
	}
}

// Ledger returns a context with which each write to the audit log is a point. The write itself happens on the sequencer's goroutine,
// where the caller's stack is unknown. But before that, the audit log asks the context for its error.
func Ledger(ctx context.Context) context.Context { return ledgerContext{ctx} }

type ledgerContext struct{ context.Context }

func (c ledgerContext) Err() error {
	var caller [1]uintptr
	runtime.Callers(2, caller[:])
	if frame, _ := runtime.CallersFrames(caller[:]).Next(); frame.Function == "chancery/audit.(*Ledger).submit" {
		if err := Point("a write to the audit log"); err != nil {
			return err
		}
	}
	return c.Context.Err()
}

// Writer discards what it gets. Each write is a point.
type Writer struct{}

func (Writer) Write(b []byte) (int, error) {
	if err := Point("a write"); err != nil {
		return 0, err
	}
	return len(b), nil
}

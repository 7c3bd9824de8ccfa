package inject

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Group is [Faults] for an operation that works on several goroutines. Its stand-ins call [Group.Point], which belongs to the
// operation that is running, whichever goroutine calls it. The zero value is ready for use.
type Group struct {
	// Spared is as in [Faults].
	Spared []string

	mu        sync.Mutex
	isRunning bool
	failed    map[site]bool
	current   *site // the point that has failed in this run
}

// Each runs an operation with each fault that it can meet, and returns the result of its last run, which meets none.
func (g *Group) Each(t testing.TB, what string, operation func() error) error {
	t.Helper()

	for {
		g.setRunning(true)
		err := operation()
		failed := g.setRunning(false)
		if failed == nil {
			return err
		}

		if err == nil || !strings.Contains(err.Error(), ErrInjected.Error()) {
			t.Errorf("%s = %v, want the failure of %s in\n%s", what, err, failed.name, failed.describe())
		}
	}
}

// setRunning begins or ends a run, and returns the point that has failed since the last call.
func (g *Group) setRunning(isRunning bool) (failed *site) {
	g.mu.Lock()
	defer g.mu.Unlock()

	failed = g.current
	g.current = nil
	g.isRunning = isRunning
	return failed
}

// Point returns [ErrInjected] if it is this point's turn to fail, and otherwise nil.
func (g *Group) Point(name string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.isRunning || g.current != nil {
		return nil
	}

	here := site{name: name}
	runtime.Callers(2, here.stack[:])
	if g.failed[here] {
		return nil
	}
	if g.failed == nil {
		g.failed = map[site]bool{}
	}
	g.failed[here] = true

	if slices.ContainsFunc(g.Spared, here.matches) {
		return nil
	}
	g.current = &here
	return ErrInjected
}

// Context is like [Ledger]. It also makes a point of each signature, before which the HSMs' queue asks the context for its error.
func (g *Group) Context(ctx context.Context) context.Context { return groupContext{ctx, g} }

type groupContext struct {
	context.Context
	group *Group
}

func (c groupContext) Err() error {
	var caller [1]uintptr
	runtime.Callers(2, caller[:])
	frame, _ := runtime.CallersFrames(caller[:]).Next()

	for suffix, name := range map[string]string{".(*Ledger).submit": "a write to the audit log", ".(*Queue).acquire": "a signature"} {
		if strings.HasSuffix(frame.Function, suffix) && c.group.Point(name) != nil {
			return ErrInjected
		}
	}
	return c.Context.Err()
}

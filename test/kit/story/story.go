// Package story is for tests whose behaviours build on each other, such as the life of one CA. Each is a named subtest.
package story

import (
	"context"
	"testing"
	"time"
)

// T reports to the step that is running, so fixtures and helpers can keep it. Folders, cleanups and the context last for the
// whole story.
type T struct {
	testing.TB
	whole *testing.T
}

// Of begins a story.
func Of(t *testing.T) *T { return &T{TB: t, whole: t} }

// Step runs the next behaviour. The story continues after a failed check, and ends if the step could not finish. A step that
// -run leaves out runs all the same, as later ones need it.
func (t *T) Step(name string, step func()) {
	t.whole.Helper()

	var began, finished bool
	passed := t.whole.Run(name, func(sub *testing.T) {
		t.TB = sub
		defer func() { t.TB = t.whole }()
		began = true
		step()
		finished = true
	})

	switch {
	case !began:
		step()
	case !finished && passed:
		t.whole.SkipNow()
	case !finished:
		t.whole.FailNow()
	}
}

// TempDir returns a folder that lasts for the whole story.
func (t *T) TempDir() string { return t.whole.TempDir() }

// Cleanup registers a function for the end of the story.
func (t *T) Cleanup(f func()) { t.whole.Cleanup(f) }

// Context ends with the story.
func (t *T) Context() context.Context { return t.whole.Context() }

// Deadline is that of go test.
func (t *T) Deadline() (time.Time, bool) { return t.whole.Deadline() }

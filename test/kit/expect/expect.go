// Package expect has the checks that tests make most often. Each names what it checked, what came and what was wanted, and
// lets the test continue.
package expect

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Equal fails the test, with the differences, unless got equals want.
func Equal[T any](t testing.TB, what string, got, want T, options ...cmp.Option) {
	t.Helper()
	if diff := cmp.Diff(want, got, options...); diff != "" {
		t.Errorf("%s differs (-want +got):\n%s", what, diff)
	}
}

// Error fails the test unless err has the reason in its text. A test that is content with any error also passes when its own
// setup is broken, or when another check refuses first.
func Error(t testing.TB, what string, err error, reason string) {
	t.Helper()

	switch {
	case reason == "":
		t.Errorf("%s: the test names no reason, and got %v", what, err)
	case err == nil:
		t.Errorf("%s: got no error, want one that says %q", what, reason)
	case !strings.Contains(err.Error(), reason):
		t.Errorf("%s: got the error %q, want one that says %q", what, err, reason)
	}
}

// ErrorIs fails the test unless err is, or wraps, the sentinel error want.
func ErrorIs(t testing.TB, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: got the error %v, want %v", what, err, want)
	}
}

// Package expect has the checks that tests make most often. Each names what it checked, what came and what was wanted, and
// lets the test continue.
package expect

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	_ "chancery/test/kit/nocloud" // nearly every test imports this package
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

// Contains fails the test unless the text, such as a page or the output of a program, has the part.
func Contains(t testing.TB, what, text, part string) {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Errorf("%s: want %q in:\n%s", what, part, text)
	}
}

// Lacks fails the test if the text has the part.
func Lacks(t testing.TB, what, text, part string) {
	t.Helper()
	if strings.Contains(text, part) {
		t.Errorf("%s: do not want %q in:\n%s", what, part, text)
	}
}

// Outcome is for a table in which only some cases are refused: with a reason it is [Error], and without one it wants no error.
func Outcome(t testing.TB, what string, err error, reason string) {
	t.Helper()

	switch {
	case reason != "":
		Error(t, what, err, reason)
	case err != nil:
		t.Errorf("%s: got the error %q, want none", what, err)
	}
}

// Boundary fails the test unless a check accepts the last value on one side of a limit, and refuses the first on the other side.
func Boundary[T any](t testing.TB, what string, accepted, refused T, check func(T) error) {
	t.Helper()

	if err := check(accepted); err != nil {
		t.Errorf("%s at %v: got the error %q, want none", what, accepted, err)
	}
	if check(refused) == nil {
		t.Errorf("%s at %v: got no error, want one", what, refused)
	}
}

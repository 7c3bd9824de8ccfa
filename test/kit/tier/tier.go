// Package tier decides when a test runs. Every test belongs to one of five tiers:
//
//   - quick, unless it says otherwise: it needs nothing but Go;
//   - journey ([Journey]): a main path on SoftHSM, PostgreSQL, certbot, OpenSSL or Chromium, run by make test;
//   - full ([Real], [Slow]): any other test on real components, run by the first lane; most end-to-end tests are left to the second;
//   - long ([Long]): the first lane has no room for it, so the second runs it;
//   - alone ([Alone]): it asserts a duration, so the second lane runs it last, with nothing beside it.
//
// A test that is met in an earlier tier skips itself with a message that names its own, and test/tiers runs it there.
// Fixtures call [Real], so most tests say nothing. A plain go test runs all tiers at once, and go test -short the quick one.
package tier

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	_ "chancery/test/kit/nocloud" // nearly every test imports this package
)

// Name names a tier.
type Name string

// The tiers.
const (
	Quick    Name = "quick"
	Journeys Name = "journey"
	Full     Name = "full"
	Lengthy  Name = "long"
	Solitary Name = "alone"
)

var order = []Name{Quick, Journeys, Full, Lengthy, Solitary}

// Variable is the environment variable that names the last tier to run.
const Variable = "CHANCERY_TIER"

// SQLiteOnly is the environment variable that keeps a package from repeating its tests on PostgreSQL.
const SQLiteOnly = "CHANCERY_SQLITE_ONLY"

// ClusterFolder is the environment variable that names the folder for PostgreSQL's clusters, if it is not /tmp.
const ClusterFolder = "CHANCERY_CLUSTER_FOLDER"

// Deferred begins the message of a test that skips itself for a later tier. The name of that tier follows.
const Deferred = "deferred to the tier "

// Includes reports whether the tests of a tier run now.
func Includes(tier Name) bool {
	last := Name(os.Getenv(Variable))
	if testing.Short() {
		last = Quick
	}

	if last == "" {
		return true
	}
	if !slices.Contains(order, last) {
		panic(Variable + " names no tier: " + last)
	}

	return slices.Index(order, tier) <= slices.Index(order, last)
}

// declared has the tier of each top-level test that has named one.
var declared sync.Map

func topLevel(t testing.TB) string {
	name, _, _ := strings.Cut(t.Name(), "/")
	return name
}

func enter(t testing.TB, tier Name) {
	t.Helper()
	if _, benchmark := t.(*testing.B); !benchmark && !Includes(tier) {
		t.Skip(Deferred + string(tier))
	}
}

// Journey is the first statement of a test that make test runs on real parts. It may use only what make test installs.
func Journey(t testing.TB) {
	t.Helper()
	declared.Store(topLevel(t), Journeys)
	enter(t, Journeys)
}

// Long is the first statement of a test that takes minutes, or that opens a database again for each of hundreds of faults. It runs
// without the race detector.
func Long(t testing.TB) {
	t.Helper()
	enter(t, Lengthy)
}

// Alone is the first statement of a test that asserts a duration. Such a test does not call t.Parallel.
func Alone(t testing.TB) {
	t.Helper()
	declared.Store(topLevel(t), Solitary)
	enter(t, Solitary)
}

// IsAlone reports whether the test, or the one that it is part of, has called [Alone].
func IsAlone(t testing.TB) bool {
	tier, _ := declared.Load(topLevel(t))
	return tier == Solitary
}

// Real is called by whatever starts an HSM process, PostgreSQL, a browser or a program of others.
func Real(t testing.TB) {
	t.Helper()
	if _, named := declared.Load(topLevel(t)); !named {
		enter(t, Full)
	}
}

// Slow is the first statement of a test that needs no real part, but several seconds.
func Slow(t testing.TB) {
	t.Helper()
	enter(t, Full)
}

// WithoutRace is the first statement of a long test that does one thing at a time, such as a walk through all pages. The race
// detector would make it many times slower, and see nothing that the other tests of its package do not show it. A plain
// go test -race still runs it.
//
// A test that limits the CPU time of a computation calls it right after [Alone], or it would measure the detector.
func WithoutRace(t testing.TB) {
	t.Helper()
	if raceDetector && os.Getenv(Variable) != "" {
		t.Skip("this test runs without the race detector")
	}
}

// RunID is the environment variable to which test/tiers gives a new value in each run.
const RunID = "CHANCERY_RUN"

// Uncached keeps the result of the running package from being reused. A test calls it when another program, such as go build, reads
// the repository for it: go test only tracks the files and variables that the test process reads itself.
func Uncached() { _ = os.Getenv(RunID) }

// Warning begins a line that [Warn] prints.
const Warning = "WARNING: "

// Warn reports, in one line, something that deserves a look but fails nothing. go test shows the log of a passing test only
// with -v, so test/tiers repeats these lines in its summary.
func Warn(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Log(Warning + fmt.Sprintf(format, args...))
}

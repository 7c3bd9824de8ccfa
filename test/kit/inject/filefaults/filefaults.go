// Package filefaults does for the file system what package inject does for a database: it fails each system call of an operation once,
// with EIO, and checks that the operation reports it. The product needs no stand-in for this. See seccomp.go for the mechanism.
package filefaults

import (
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"chancery/test/kit/expect"
)

// alwaysSpared are the callers whose system calls are not the operation's own: C libraries, the trace of make mutants, and the
// logs of go test.
var alwaysSpared = []string{"._Cfunc_", "._C2func_", "test/mutants/probe.", "time.initLocal", "testing.(*common)", "testdeps.(*testLog)"}

// EachFault runs an operation again and again. In each run one call to the file system fails: the first whose call stack has not failed
// yet. The test fails unless the operation returns each of these failures, and succeeds in its last run, which meets none.
//
// Nothing fails below a function whose name contains an element of spared. That is for cleanups and fallbacks, and for the test's own
// steps. The operation must not start a process. The calls of other goroutines do not fail.
func EachFault(t testing.TB, what string, operation func() error, spared ...string) {
	t.Helper()

	f := &faults{spared: slices.Concat(spared, alwaysSpared), seen: map[string]bool{}}
	var problems []string
	var last error

	err := intercept(f.decide, func() {
		for {
			f.begin()
			last = operation()

			failed := f.end()
			if failed == "" {
				return
			}
			if last == nil || !strings.Contains(last.Error(), unix.EIO.Error()) {
				problems = append(problems, fmt.Sprintf("%s = %v, want the failure in\n%s", what, last, failed))
			}
			if last == nil {
				return // the operation has taken effect, so another run would only confuse
			}
		}
	})
	if err != nil {
		t.Fatalf("intercepting the system calls of %s: %v", what, err)
	}

	for _, problem := range problems {
		t.Error(problem)
	}
	expect.ErrorIs(t, what, last, nil)
}

// faults chooses the calls that fail.
type faults struct {
	spared []string

	mu        sync.Mutex
	goroutine string          // begins the operation's stack trace; empty between runs
	seen      map[string]bool // by call stack
	failed    string          // the call stack that has failed in this run
}

func (f *faults) begin() {
	var line [32]byte
	name, _, _ := strings.Cut(string(line[:runtime.Stack(line[:], false)]), "[")

	f.mu.Lock()
	defer f.mu.Unlock()
	f.goroutine = name
	f.failed = ""
}

func (f *faults) end() (failed string) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.goroutine = ""
	return f.failed
}

// decide reports whether the call at which the operation waits is to fail.
func (f *faults) decide() bool {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.goroutine == "" || f.failed != "" {
		return false
	}

	stack := stackOf(f.goroutine)
	isSpared := slices.ContainsFunc(f.spared, func(name string) bool { return strings.Contains(stack, name) })
	if isSpared || f.seen[stack] {
		return false
	}

	f.seen[stack] = true
	f.failed = stack
	return true
}

// varying matches the arguments in a stack trace, which differ between runs.
var varying = regexp.MustCompile(`(?m)\([^()]*\)$`)

// stackOf returns the functions and lines of another goroutine.
func stackOf(goroutine string) string {
	all := make([]byte, 1<<16)
	for runtime.Stack(all, true) == len(all) {
		all = make([]byte, 4*len(all))
	}

	_, trace, _ := strings.Cut(string(all), "\n\n"+goroutine)
	_, trace, _ = strings.Cut(trace, "\n")
	trace, _, _ = strings.Cut(trace, "chancery/test/kit/inject/filefaults.EachFault")
	return varying.ReplaceAllString(trace, "")
}

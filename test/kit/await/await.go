// Package await has tests wait for events and not for seconds: a machine whose cores have a dozen
// other programs to run needs thirty seconds for what takes one on a quiet machine.
package await

import (
	"context"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"chancery/test/kit/tier"
)

// Patience is how long an event may take. It only ends a test in which something is wrong, so it
// is longer than any machine needs.
const Patience = 5 * time.Minute

// The pause between two checks of a condition grows from the first to the second: a check may start a program, which takes a
// core from what is waited for.
const soon, often = 2 * time.Millisecond, 100 * time.Millisecond

// Deadline returns the moment at which a test that waits from now on gives up: after [Patience], or shortly before "go test"
// would end all tests of the package without saying for what this one waited.
func Deadline(t testing.TB) time.Time {
	end := time.Now().Add(Patience)
	if limited, ok := t.(interface{ Deadline() (time.Time, bool) }); ok {
		if last, ok := limited.Deadline(); ok && last.Add(-10*time.Second).Before(end) {
			return last.Add(-10 * time.Second)
		}
	}
	return end
}

// Context ends with the test, and at its [Deadline].
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithDeadline(t.Context(), Deadline(t))
	t.Cleanup(cancel)
	return ctx
}

// Until waits until a condition holds. what names it in the failure. A condition that sees that it
// can never hold calls t.Fatal itself.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	pause := soon
	for end := Deadline(t); !holds(); pause = min(pause*3/2, often) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain until %s", what)
		}
		time.Sleep(pause)
	}
}

// Receive waits for a value, or for the end, of a channel. what names it in the failure.
func Receive[T any](t testing.TB, what string, from <-chan T) T {
	t.Helper()
	timer := time.NewTimer(time.Until(Deadline(t)))
	defer timer.Stop()
	select {
	case v := <-from:
		return v
	case <-timer.C:
		t.Fatalf("waited in vain for %s", what)
		panic("unreachable")
	}
}

// Within fails the test if something took longer than was promised for a machine that has nothing
// else to do. So the test must have called [tier.Alone]. One that is late is forgiven as far as the machine is slow.
func Within(t testing.TB, what string, took, promised time.Duration) {
	t.Helper()

	if !tier.IsAlone(t) {
		t.Error("a test that asserts a duration must begin with tier.Alone")
	}
	if took <= promised {
		return
	}

	slow := slowness()
	allowed := promised
	if slow > 1.5 { // several processes wait for each other, and each for a core
		allowed = time.Duration(2 * slow * float64(promised))
	}
	if took > allowed {
		t.Errorf("%s took %v; %v is promised, and this machine is %.1f times slower than a quiet one", what, took, promised, slow)
	}
}

// Scaled stretches a timeout that suits a quiet machine. It is for tests in which one step must run into the timeout and the
// others must not.
func Scaled(d time.Duration) time.Duration { return time.Duration(slowness() * float64(d)) }

// slowness is how many times slower than a quiet one this machine is, now or over the last minute: whatever held a test up
// may be over when the test asks.
func slowness() float64 {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		panic(err)
	}
	return max(slownessNow(), float64(info.Loads[0])/(1<<unix.SI_LOAD_SHIFT)/float64(runtime.NumCPU()))
}

// slownessNow measures how long it takes to get a tenth of a second of a core.
func slownessNow() float64 {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	const work = 100 * time.Millisecond
	began, used := time.Now(), threadTime()
	for threadTime()-used < work {
	}
	return float64(time.Since(began)) / float64(work)
}

// CPUTime returns how long f keeps its own thread on a core.
func CPUTime(f func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	began := threadTime()
	f()
	return threadTime() - began
}

func threadTime() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
		panic(err)
	}
	return time.Duration(ts.Nano())
}

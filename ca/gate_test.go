package ca

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestGateIsOverloadedWhileALongLineHasWaitedLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate()
		want := func(overloaded bool, when string) {
			t.Helper()
			synctest.Wait()
			if g.overloaded() != overloaded {
				t.Errorf("%s: overloaded is %t", when, !overloaded)
			}
		}

		for range slotsPerCore*runtime.GOMAXPROCS(0) + longLine + 3 {
			go func() { _ = g.enter(t.Context()) }()
		}
		want(false, "in a burst")

		g.leave()
		want(false, "while the line moves at once")

		time.Sleep(longWait) // on the test's own clock
		g.leave()
		want(true, "after a long wait")

		g.leave()
		want(false, "when the line is short again")
	})
}

package gate

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGateIsOverloadedWhileALongLineHasWaitedLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots = 4
		g := New(slots)
		want := func(overloaded bool, when string) {
			t.Helper()
			synctest.Wait()
			if g.Overloaded() != overloaded {
				t.Errorf("%s: overloaded is %t", when, !overloaded)
			}
		}

		for range slots + LongLine + 3 {
			go func() { _ = g.Enter(t.Context()) }()
		}
		want(false, "in a burst")

		g.Leave()
		want(false, "while the line moves at once")

		time.Sleep(LongWait) // on the test's own clock
		want(true, "while the line stands still")

		g.Leave()
		want(true, "after a long wait")

		g.Leave()
		want(false, "when the line is short again")
	})
}

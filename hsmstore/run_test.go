package hsmstore_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/device"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/expect"
)

// run starts the periodic work, and returns the function that ends it.
func (s *simulated) run() (stop func()) {
	must(errorOf(s.Store.Reconcile(s.ctx)))
	stop = sync.OnceFunc(catest.Background(s.Store.Run))
	s.t.Cleanup(stop)
	return stop
}

// withoutWorkers runs a test on a clock of its own, with a store that is running and all of whose HSMs are drained.
func withoutWorkers(t *testing.T, test func(*testing.T, *simulated)) {
	s := copySimulated(t)
	s.Shared = true

	synctest.Test(t, func(t *testing.T) {
		s.t = t
		s.ctx = t.Context()
		s.open(func(cfg *hsmstore.Config) {
			cfg.MayStartDown = true
			for i := range cfg.Enrolled {
				cfg.Enrolled[i].Standing = hsmstore.StandingDrained
			}
		})
		defer s.stop()
		defer s.run()()

		test(t, s)
	})
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestIntentThatStayedOpenIsClosedAfterHalfAMinute(t *testing.T) {
	withoutWorkers(t, func(t *testing.T, s *simulated) {
		intent := s.leaveOpen(s.Ledger, 3)

		pass(29 * time.Second)
		expect.Equal(t, "the end of the intent after 29 seconds", s.DB.Closing(intent), 0)
		expect.Lacks(t, "the log", s.Log.String(), "intents left open")

		pass(time.Second)
		expect.Equal(t, "its end after 30 seconds", s.DB.Closing(intent), audit.KindOrphan)

		s.Fail("read the open intents")
		pass(10 * time.Second)
		s.expectLog("open intents could not be closed")
	})
}

func TestIntentOfADeadNodeIsClosedAfterTenSeconds(t *testing.T) {
	withoutWorkers(t, func(t *testing.T, s *simulated) {
		dead, err := audit.Open(s.ctx, s.DB, audit.Options{Node: "n2", Shared: true})
		must(err)
		defer catest.Background(dead.Run)()
		s.DB.Mu.Lock()
		s.DB.DeadNodes = []string{"n2"}
		s.DB.Mu.Unlock()

		intent := s.leaveOpen(dead, 3)
		pass(9 * time.Second)
		s.hooks().Sweep(s.ctx)
		expect.Lacks(t, "the log after 9 seconds", s.Log.String(), "a node stopped")

		s.Fail("entry digest orphan")
		pass(time.Second)
		s.expectLog("intents of nodes that stopped could not be closed")

		pass(10 * time.Second)
		expect.Equal(t, "the end of the intent", s.DB.Closing(intent), audit.KindOrphan)
		s.expectLog("node=n2 count=1")
	})
}

func TestIdleNodeWritesItsCountsEverySecondHour(t *testing.T) {
	withoutWorkers(t, func(t *testing.T, s *simulated) {
		var counts []int
		for hour := 1; hour <= 3; hour++ {
			if hour == 3 {
				expect.ErrorIs(t, "signing", s.signPapers(), hsmstore.ErrUnavailable) // an attempt is a use
			}
			pass(time.Hour)
			counts = append(counts, len(s.entries(audit.OpCounts)))
		}
		expect.Equal(t, "the entries after each hour", counts, []int{0, 1, 2})

		last, _ := s.Store.Drift.LastDrift()
		expect.Equal(t, "the time since the last drift check", time.Since(last.At), time.Hour-time.Second)
	})
}

func TestRunProbesAndFollowsUpOnFindings(t *testing.T) {
	t.Parallel()
	s := copySimulated(t)
	s.Change("m1", withUnknownKey)
	s.Change("m2", withWarnings())
	s.open()
	stop := s.run()
	awaitFindings := func(n int) {
		await.Until(t, fmt.Sprint("there are ", n, " findings"), func() bool { return s.Store.Stats().Findings == n })
	}
	awaitFindings(1)

	s.Change("m1", func(token *storetest.Token) { token.Objects = token.Objects[:len(token.Objects)-1] })
	must(s.generateKey(documentKey("new", "m1")))
	awaitFindings(0)

	s.Change("m2", withWarnings(device.Warning{Text: "a replica is unreachable"}))
	s.Next("m2: sign", answering(protocol.StatusKeyFault))
	_, err := s.hooks().SignOn(s.ctx, s.key("papers"), "m2", 1, digestRequest().Message)
	expect.Error(t, "a signature", err, "token refused this key")
	awaitFindings(1)

	s.awaitSteps("m1: probe", 2)
	stop()
	expect.Equal(t, "the entries of counts at the end", len(s.entries(audit.OpCounts)), 1)
}

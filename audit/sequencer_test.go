package audit_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// queue appends an event in the background, and returns once it waits for the sequencer.
func (n memoryNode) queue() <-chan error {
	result := inBackground(func() error { return n.appendEvent() })
	synctest.Wait()
	return result
}

// holdCommit makes the next commit wait for its result.
func (s *memoryStorage) holdCommit() chan<- error {
	result := make(chan error)
	s.on("commit", func() error {
		s.hooks.Delete("commit")
		return <-result
	})
	return result
}

func TestQueuedEntryIsRefusedWhenTheLogCloses(t *testing.T) {
	for name, c := range map[string]struct {
		commit error
		halt   bool
		reason string
	}{
		"a failed disk":  {commit: audit.ErrDisk, reason: "the server is stopping"},
		"another schema": {commit: audit.ErrSchema, reason: audit.ErrSchema.Error()},
		"a halt":         {halt: true, reason: audit.ErrTampered.Error()},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newMemoryStorage(1)
			n := s.runNode(t, audit.Options{})
			commit := s.holdCommit()
			first, second := n.queue(), n.queue()

			if c.halt {
				n.Halt(audit.ErrTampered)
			}
			commit <- c.commit

			expect.ErrorIs(t, name+": the entry that was being written", <-first, c.commit)
			expect.Error(t, name+": the queued entry", <-second, c.reason)
		})
	}
}

func TestEntryQueuedBeforeADiskFailedIsNotStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(1)
		n := s.openNode(t, audit.Options{})
		queued := n.queue()
		s.fail("PutCheckpoint", audit.ErrDisk)
		expect.ErrorIs(t, "Sign", audit.NewCheckpointer(n.Ledger, s, s.signer, "").Sign(t.Context()), audit.ErrDisk)

		expect.ErrorIs(t, "Run", n.Run(t.Context()), audit.ErrDisk)
		expect.ErrorIs(t, "the queued entry", <-queued, audit.ErrDisk)
		expect.Equal(t, "the size", s.head.Size, 1)
	})
}

func TestDiskThatFailsDuringShutdownIsReported(t *testing.T) {
	// Whether the sequencer first sees the entry or the shutdown is a matter of chance.
	for range 20 {
		synctest.Test(t, func(t *testing.T) {
			s := newMemoryStorage(1)
			n := s.openNode(t, audit.Options{})
			queued := n.queue()
			s.fail("commit", audit.ErrDisk)
			ctx, cancel := context.WithCancel(t.Context())
			cancel()

			expect.ErrorIs(t, "Run", n.Run(ctx), audit.ErrDisk)
			expect.ErrorIs(t, "the queued entry", <-queued, audit.ErrDisk)
		})
	}
}

// countedChange counts its notifications.
type countedChange struct{ commits *int }

func (countedChange) RowChange()   {}
func (c countedChange) Committed() { *c.commits++ }

func TestRowChangeIsNotifiedOnlyOfItsCommit(t *testing.T) {
	s := newMemoryStorage(1)
	n := s.runNode(t, audit.Options{})
	change := countedChange{new(int)}

	s.failOnce("commit", errStorage)
	expect.Error(t, "the first attempt", n.appendEvent(change), errStorage.Error())
	expect.ErrorIs(t, "the second attempt", n.appendEvent(change), nil)
	expect.Equal(t, "the notifications", *change.commits, 1)
}

func TestSavepointsAreUsedOnlyAfterARefusalAndInReplays(t *testing.T) {
	s := newMemoryStorage(1)
	var modes []string
	for _, mode := range []string{"Optimistic", "Apart"} {
		s.on(mode, func() error {
			modes = append(modes, mode)
			return nil
		})
	}

	n := s.runNode(t, audit.Options{Shared: true})
	s.failOnce("commit", audit.ErrTogether)
	expect.ErrorIs(t, "Write", n.Write(t.Context(), audit.Probe{}), nil)
	expect.ErrorIs(t, "Rehearse", s.openNode(t, audit.Options{}).Rehearse(t.Context(), func(*audit.Replay) error { return nil }), nil)

	expect.Equal(t, "the modes of the transactions", modes, []string{"Optimistic", "Apart", "Apart"})
}

func TestBatchWaitsForMoreEntriesOnlyInACrowd(t *testing.T) {
	const commitTakes = time.Millisecond

	for crowd, want := range map[int]time.Duration{7: commitTakes, 8: 3 * commitTakes} {
		synctest.Test(t, func(t *testing.T) {
			s := newMemoryStorage(1)
			s.on("commit", func() error {
				time.Sleep(commitTakes)
				return nil
			})
			n := s.openNode(t, audit.Options{})
			var results []<-chan error
			for range crowd {
				results = append(results, n.queue())
			}

			ended := inBackground(func() error { return n.Run(t.Context()) })
			t.Cleanup(func() { <-ended })
			for _, result := range results {
				expect.ErrorIs(t, "an entry of the crowd", <-result, nil)
			}

			began := time.Now()
			expect.ErrorIs(t, "the next entry", n.appendEvent(), nil)
			expect.Equal(t, "the time of the next entry", time.Since(began), want)
		})
	}
}

func TestIdleNodeFollowsOthersAcrossAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(1)
		n := s.runNode(t, audit.Options{Shared: true})
		seen := make(chan uint64, 1)
		n.OnForeign(func(index uint64, _ audit.Leaf) { seen <- index })

		s.failOnce("Head", errStorage)
		s.add(s.intentOf("other"))

		expect.Equal(t, "the entry of the other node", <-seen, 1)
		expect.ErrorIs(t, "Broken", n.Broken(), nil)
	})
}

func TestOtherTreeOfTheSameSizeIsNoLoss(t *testing.T) {
	s := newMemoryStorage(3)
	n := s.openNode(t, audit.Options{Shared: true})
	head := s.head
	forkLastEntry(s.plainStorage)

	err := n.Rehearse(t.Context(), func(*audit.Replay) error { return nil })
	expect.ErrorIs(t, "a write", err, audit.ErrTampered)
	expect.Equal(t, "whether entries count as lost", errors.Is(err, audit.ErrLost), false)

	s.grow(5)
	expect.ErrorIs(t, "CheckHeadStored", inject.EachFault(t, "CheckHeadStored", func() error {
		return audit.CheckHeadStored(t.Context(), s, head)
	}), audit.ErrLost)
}

func TestIntentsOfADeadNodeAreNotOverlooked(t *testing.T) {
	s := newMemoryStorage(1)
	n := s.openNode(t, audit.Options{Shared: true})
	s.open = []audit.StoredLeaf{{Index: 1, Bytes: s.intentOf("dead")}}
	s.add(s.open[0].Bytes)

	var left audit.Left
	sweep(t, "Abandoned", func() error {
		return n.Abandoned(t.Context(), func(l audit.Left) error {
			left = l
			return nil
		})
	})
	expect.Equal(t, "the intents", len(left.Intents), 1)
}

func TestCommitInDoubt(t *testing.T) {
	otherNodeWrites := func(s *memoryStorage) error {
		s.add(s.intentOf("other"))
		return audit.ErrUncertain
	}

	for name, c := range map[string]struct {
		prepare func(*memoryStorage)
		reason  string
		waits   time.Duration
	}{
		"no connection": {prepare: func(s *memoryStorage) {
			s.fail("committed", audit.ErrUncertain)
			s.fail("Reconnect", errStorage)
		}, reason: "reconnecting: " + errStorage.Error()},
		"an unreadable head": {prepare: func(s *memoryStorage) {
			s.on("committed", func() error {
				s.fail("Head", errStorage)
				return audit.ErrUncertain
			})
		}, reason: "reading the head: " + errStorage.Error(), waits: 5050 * time.Millisecond},
		"entries that are unreadable once": {prepare: func(s *memoryStorage) {
			s.failOnce("Leaves", errStorage)
			s.on("committed", func() error { return otherNodeWrites(s) })
		}, waits: 50 * time.Millisecond},
		"another tree": {prepare: func(s *memoryStorage) {
			s.on("commit", func() error {
				forkLastEntry(s.plainStorage)
				return audit.ErrUncertain
			})
		}, reason: "has size 2, this process knows 2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newMemoryStorage(2)
			n := s.runNode(t, audit.Options{Shared: true})
			c.prepare(s)

			began := time.Now()
			expect.Outcome(t, name, n.appendEvent(), c.reason)
			expect.Equal(t, name+": the wait", time.Since(began), c.waits)
		})
	}
}

func TestOthersAreRefusedWhileACommitIsInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(1)
		n := s.runNode(t, audit.Options{})
		s.failOnce("committed", audit.ErrUncertain)
		s.fail("Reconnect", audit.Unavailable(errStorage))

		inDoubt := n.queue()
		expect.Error(t, "an entry during the outage", n.appendEvent(), errStorage.Error())

		s.fail("Reconnect", nil)
		expect.ErrorIs(t, "the entry in doubt", <-inDoubt, nil)
	})
}

// dated returns an event of some seconds after genesis.
func (s *memoryStorage) dated(seconds float64) audit.Leaf {
	at := storageTime.Add(time.Duration(seconds * float64(time.Second)))
	return audit.Leaf{Kind: audit.KindEvent, Op: audit.OpCounts, Ledger: s.id, Time: at, Closes: audit.NoIndex}
}

func TestAlarmNeedsAnEntryAndAClockThatAreMoreThanTwoSecondsBack(t *testing.T) {
	for _, c := range []struct {
		entry, clock float64 // the previous entry is of second 10
		alarms       int
	}{{8, 7, 0}, {7, 8, 0}, {7.999, 7.999, 1}} {
		s := newMemoryStorage(1)
		n := s.openNode(t, audit.Options{Now: func() time.Time { return s.dated(c.clock).Time }})

		err := n.Replay(func(r *audit.Replay) error {
			return errors.Join(errorOf(r.Append(s.dated(10), nil)), errorOf(r.Append(s.dated(c.entry), nil)))
		})

		expect.ErrorIs(t, "Replay", err, nil)
		expect.Equal(t, fmt.Sprintf("the alarms for %v", c), n.log.count("the clock went back"), c.alarms)
	}
}

func TestClockRanAheadIfTheGapIsHalfOfTheWay(t *testing.T) {
	s := newMemoryStorage(1)
	for _, seconds := range []float64{1, 2, 12, 13} {
		s.add(must(s.dated(seconds).Encode()))
	}
	n := s.openNode(t, audit.Options{})

	for _, c := range []struct {
		now, dated float64
		want       bool
	}{{2, 22, true}, {2, 23, false}, {13, 99, true}} {
		var ranAhead bool
		sweep(t, "RanAhead", func() (err error) {
			ranAhead, err = n.RanAhead(t.Context(), 1, s.dated(c.now).Time, s.dated(c.dated).Time)
			return err
		})
		expect.Equal(t, fmt.Sprintf("RanAhead for %v", c), ranAhead, c.want)
	}
}

func TestShutdownEndsAlthoughEntriesKeepArriving(t *testing.T) {
	// Before each commit, the sequencer sees the shutdown or the next entry by chance.
	const patience = 200

	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(1)
		n := s.openNode(t, audit.Options{})
		last := n.queue()
		s.on("commit", func() error {
			if s.head.Size < patience {
				last = n.queue()
			}
			return nil
		})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()

		expect.ErrorIs(t, "Run", n.Run(ctx), nil)
		expect.Error(t, "the last entry", <-last, "the server is stopping")
	})
}

func TestGrantThatAnotherNodeHasEndedAsFailedIsRefused(t *testing.T) {
	for outcome, want := range map[string]error{"done": nil, "failed": audit.ErrConflict} {
		s := newMemoryStorage(1)
		n := s.runNode(t, audit.Options{Shared: true})

		var grant audit.Fields
		grant.Hash(audit.TagGrant, [32]byte{7})
		result := slices.Clone(grant)
		result.Text(audit.TagOutcome, outcome)
		s.add(s.entry(audit.KindEvent, audit.OpGrantResult, result))

		expect.ErrorIs(t, "an act after the result "+outcome, errorOf(n.Append(t.Context(), audit.Event(audit.OpConfig, grant))), want)
	}
}

func TestBatchDoesNotWaitOnceTheCrowdIsBack(t *testing.T) {
	const commitTakes, crowd = time.Millisecond, 8

	synctest.Test(t, func(t *testing.T) {
		s := newMemoryStorage(1)
		s.on("commit", func() error {
			time.Sleep(commitTakes)
			return nil
		})
		n := s.openNode(t, audit.Options{})
		var results []<-chan error
		for range crowd {
			results = append(results, n.queue())
		}

		ended := inBackground(func() error { return n.Run(t.Context()) })
		t.Cleanup(func() { <-ended })
		synctest.Sleep(commitTakes)

		began := time.Now()
		for range crowd {
			results = append(results, n.queue())
		}
		for _, result := range results {
			expect.ErrorIs(t, "an entry", <-result, nil)
		}
		expect.Equal(t, "the time of the second batch", time.Since(began), commitTakes)
	})
}

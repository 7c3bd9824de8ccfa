package crlcache_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/ca/crlcache"
	"chancery/test/kit/expect"
)

func TestRefreshReportsWhatItCannotRead(t *testing.T) {
	onNode(t, 8, func(t *testing.T, n *node) {
		n.issue(shard(1), 1)
		n.store(shard(1), 2)

		n.database(works, unavailable)
		expect.ErrorIs(t, "Refresh without the CRL", n.Refresh(t.Context(), issuer), audit.ErrUnavailable)
		n.database(unavailable, works)
		expect.ErrorIs(t, "Refresh without the numbers", n.Refresh(t.Context(), issuer), audit.ErrUnavailable)
		n.serves(shard(1), 1)
	})
}

func TestCRLWithoutAReadableNumberIsTamperedWith(t *testing.T) {
	onNode(t, 8, func(t *testing.T, n *node) {
		n.rows[shard(0)] = &crlcache.CRL{Number: 1, DER: []byte{1}}
		n.database(func(context.Context) error {
			n.rows[shard(0)].Number = 0
			return nil
		}, works)

		_, err := n.Current(t.Context(), shard(0))
		expect.Error(t, "Current", err, "the CRL stored as number 0 has number 0")
	})
}

func TestOutageIsLoggedAgainAfterAMinute(t *testing.T) {
	onNode(t, 8, func(t *testing.T, n *node) {
		n.issue(shard(0), 1)
		n.database(unavailable, unavailable)

		var warnings []int
		for _, pause := range []time.Duration{0, time.Minute - 1, 1} {
			time.Sleep(pause)
			n.serves(shard(0), 1)
			warnings = append(warnings, strings.Count(n.log.String(), "CRLs from memory"))
		}
		expect.Equal(t, "the warnings so far", warnings, []int{1, 1, 2})
	})
}

// occupyReads starts as many reads as may run at once. They last until release is called, whatever their contexts say.
func (n *node) occupyReads() (release func()) {
	released := make(chan struct{})
	n.database(works, until(released))
	for s := range uint64(2) {
		n.store(shard(s), 1)
		go func() { _, _ = n.Current(n.t.Context(), shard(s)) }()
	}
	synctest.Wait()
	return func() { close(released) }
}

func TestWaitForATurnToReadIsLimited(t *testing.T) {
	onNode(t, 8, func(t *testing.T, n *node) {
		defer n.occupyReads()()
		n.store(shard(5), 1)

		_, err := n.Current(t.Context(), shard(5))
		expect.Error(t, "Current", err, "waiting to read a CRL")
	})
}

func TestCRLThatArrivesDuringTheWaitIsNotRead(t *testing.T) {
	onNode(t, 8, func(t *testing.T, n *node) {
		release := n.occupyReads()
		n.store(shard(5), 1)
		go func() {
			synctest.Wait()
			n.Add(shard(5), newCRL(1))
			release()
		}()

		n.serves(shard(5), 1)
		expect.Equal(t, "the number of reads", n.reads.Load(), 2)
	})
}

func TestCRLOfShardZeroIsKeptEvenIfItIsNotListed(t *testing.T) {
	onNode(t, 8, func(_ *testing.T, n *node) {
		n.Add(shard(0), newCRL(1))
		n.refresh()

		n.database(unavailable, unavailable)
		n.serves(shard(0), 1)
	})
}

func TestEvictedCRLIsPreloadedIfItFillsHalfOfTheMemory(t *testing.T) {
	onNode(t, 2, func(_ *testing.T, n *node) {
		n.issue(shard(1), 1)
		n.store(shard(1), 0)
		n.refresh() // its shard seems closed, so it is dropped
		n.store(shard(1), 2)
		n.refresh()

		n.database(unavailable, unavailable)
		n.serves(shard(1), 2)
	})
}

func TestRequestedCRLIsKeptEvenIfItIsLargerThanTheMemory(t *testing.T) {
	onNode(t, 0, func(_ *testing.T, n *node) {
		n.store(shard(1), 1)
		n.serves(shard(1), 1)
		n.issue(shard(1), 2)

		n.database(unavailable, unavailable)
		n.serves(shard(1), 2)
	})
}

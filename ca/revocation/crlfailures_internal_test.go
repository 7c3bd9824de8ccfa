package revocation

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/test/kit/expect"
)

func TestCRLIsFailingOnceEveryRoundHasFailedForTenSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pub Publisher
		shard := ca.CRLKey{Shard: 1}
		afterRound := func(wait time.Duration, outcome error) error {
			time.Sleep(wait)
			pub.failures.note(shard, outcome)
			pub.failures.endRound()
			return pub.Failing()[shard]
		}

		first, latest := errors.New("first"), errors.New("latest")
		expect.ErrorIs(t, "the first failure", afterRound(0, first), nil)
		expect.ErrorIs(t, "after nine seconds", afterRound(9*time.Second, first), nil)
		expect.ErrorIs(t, "after ten seconds", afterRound(time.Second, latest), latest)
		expect.ErrorIs(t, "after a success", afterRound(time.Second, nil), nil)
		expect.ErrorIs(t, "a new failure", afterRound(time.Minute, first), nil)
		expect.ErrorIs(t, "another node has won", afterRound(time.Minute, audit.ErrConflict), nil)
	})
}

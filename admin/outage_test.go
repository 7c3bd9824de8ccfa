package admin_test

import (
	"context"
	"sync/atomic"
	"testing"

	"chancery/admin"
	"chancery/audit"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// failingOnce is a ledger whose database is away for the first entry of one operation.
type failingOnce struct {
	admin.Ledger
	op     audit.Op
	stores bool // only the answer is lost
	failed atomic.Bool
}

func (l *failingOnce) Append(ctx context.Context, e audit.Entry, p ...audit.RowChange) (audit.Appended, error) {
	if e.Op != l.op || l.failed.Swap(true) {
		return l.Ledger.Append(ctx, e, p...)
	}
	if l.stores {
		if _, err := l.Ledger.Append(ctx, e, p...); err != nil {
			return audit.Appended{}, err
		}
	}
	return audit.Appended{}, audit.ErrUnavailable
}

// No other node ends the requests of a node that runs, so they would stay approved until its next start.
func TestARequestEndsAfterAnOutageOfTheDatabase(t *testing.T) {
	for name, test := range map[string]struct {
		ledger *failingOnce
		want   admin.State
		runs   int32
	}{
		"the outcome is not stored":       {&failingOnce{op: audit.OpGrantResult}, admin.Done, 2},
		"the answer to the grant is lost": {&failingOnce{op: audit.OpGrant, stores: true}, admin.Failed, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRoom(t, 2, "ada", "bob")
			r.wrap = func(whole admin.Ledger) admin.Ledger {
				test.ledger.Ledger = whole
				return test.ledger
			}
			r.build(must(r.db.Users().UserLists(t.Context())).Base)
			r.run()

			// The second request wakes the approval service before its next sweep.
			decide := func(key string) (id string) {
				a := r.propose(key)
				expect.Outcome(t, "the first vote", r.approve(0, a.ID, a.Proposal), "")
				_ = r.approve(1, a.ID, a.Proposal) // it may report the outage
				return a.ID
			}
			interrupted := decide("k1")
			await.Until(t, "the outage has come", test.ledger.failed.Load)
			r.wait(decide("k2"), admin.Done)

			r.wait(interrupted, test.want)
			expect.Equal(t, "executions", r.ran.Load(), test.runs)
		})
	}
}

package dbstore_test

import (
	"testing"
	"time"

	"chancery/acme"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestOrderFromBeforeTheProtectionReportsEachFailedStatement(t *testing.T) {
	tier.Long(t)
	n := newFaultyNode(t, nil)
	ctx, room := t.Context(), n.acmeRoom()
	room.now = room.now.AddDate(-1, 0, 0)
	order, authz := room.provedOrder(room.account().ID, "old.lab")

	n.with.Secret = nodeSecret
	n.must(n.start())
	n.must(n.store.Adopt(ctx, n.ledger, "upgrade"))
	stored := n.store.ACME()

	for what, operation := range map[string]func() error{
		"ACMEOrder":            func() error { return errorOf(stored.ACMEOrder(ctx, order.ID)) },
		"ACMEOrders":           func() error { return errorOf(stored.ACMEOrders(ctx, order.Account, acme.Cursor{}, 9)) },
		"ACMEAuthzByChallenge": func() error { return errorOf(stored.ACMEAuthzByChallenge(ctx, authz.Challenges[0].ID)) },
	} {
		n.eachFault(what, func() error {
			n.forget()
			return operation()
		}, followsLog)
	}
}

func TestDeactivationsAreMergedBeyondTwentyThousand(t *testing.T) {
	tier.Slow(t)
	n := newFaultyNode(t, nil)
	room := n.acmeRoom()
	account := room.account().ID
	var authzs []acme.Authz
	for _, name := range []string{"a.lab", "b.lab"} {
		_, authz := room.provedOrder(account, name)
		authzs = append(authzs, authz)
	}

	// The account has 9 of 19,999.
	n.tamper(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 19999) INSERT INTO acme_withdrawal
		SELECT 'authz:' || CASE WHEN i <= 9 THEN '` + account + `' ELSE 'other' END || '/' || i, 'deactivated', 0 FROM n`)
	n.with.Secret = nodeSecret
	n.wrap = nil
	n.must(n.start())
	n.must(n.store.Adopt(t.Context(), n.ledger, "upgrade"))
	room = n.acmeRoom()

	var counts []int
	for _, authz := range authzs {
		n.must(n.apply(acme.DeactivateAuthz{ID: authz.ID, Account: account, Now: room.now}))
		counts = append(counts, room.revocations())
	}
	expect.Equal(t, "the revocations after each deactivation", counts, []int{20_000, 19_991})
}

func TestFirstChallengeOfAnAuthorizationIsResumed(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	room := n.acmeRoom()
	order := room.newOrder(room.account().ID, nil, "a.lab")
	n.commit(order)

	first := room.authz(order.New[0].ID).Challenges[0]
	n.commit(acme.ChallengeProcessing{ID: first.ID, Authz: first.Authz, Now: room.now})

	expect.Equal(t, "the validations to resume", len(read(n.store.ACME().ACMEProcessingChallenges(t.Context(), 9))), 1)
}

func TestRateLimitIgnoresOnlyAChargeFromAClockThatIsOverFiveMinutesAhead(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	spend := func(bucket string, now time.Time) error {
		return n.ledger.Write(t.Context(), acme.Spend{Cost: []acme.Charge{{Bucket: bucket, Size: 1, Per: time.Hour, Now: now}}})
	}

	// A bucket can owe one charge, so an hour ahead is possible on any clock.
	const plausible = time.Hour + 5*time.Minute
	expect.Boundary(t, "a charge that is ahead", plausible+time.Microsecond, plausible, func(ahead time.Duration) error {
		n.must(spend(ahead.String(), sampleTime.Add(ahead)))
		return spend(ahead.String(), sampleTime)
	})
}

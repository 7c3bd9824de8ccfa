package dbstore_test

import (
	"errors"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/dbstore"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/dbfaults"
)

func TestLastExpiredOrderOfAnAdoptionCanBeRead(t *testing.T) {
	n := newProtectedNode(t, nil)
	room := n.acmeRoom()
	room.now = sampleTime.AddDate(-1, 0, 0)
	expired := room.newOrder(room.account().ID, nil, "old.lab")
	n.commit(expired)
	n.adopt()

	room = n.acmeRoom()
	expect.Equal(t, "the order", room.order(expired.Order.ID).Status, acme.Invalid)
	expect.Equal(t, "its authorization", room.authz(expired.New[0].ID).Status, acme.Invalid)
}

func TestRevocationOfAllAuthorizationsIncludesItsOwnInstant(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	room := n.acmeRoom()
	order, authz := room.provedOrder(room.account().ID, "a.lab")
	n.must(n.update(func(tx *dbstore.Tx) error {
		return tx.Put("INSERT INTO acme_withdrawal (subject, value, expires) VALUES (?, '7', 0)", "authzs:"+order.Account)
	}))

	finalize := room.processing(order, authz, "")
	finalize.OldestAuthz = time.UnixMicro(7)
	expect.Error(t, "an authorization of that instant", n.ledger.Write(t.Context(), finalize), "has ended")

	finalize.OldestAuthz = time.UnixMicro(8)
	expect.ErrorIs(t, "a later one", n.ledger.Write(t.Context(), finalize), nil)
}

func TestACMECachesFollowEachWrite(t *testing.T) {
	dbfaults.Enable()
	n := newProtectedNode(t, nodeSecret)
	ctx, room, stored := t.Context(), n.acmeRoom(), n.store.ACME()

	expect.ErrorIs(t, "an unknown key", errorOf(stored.ACMEAccountByKey(ctx, "", "unknown")), audit.ErrNotFound)
	account := room.account()
	expect.ErrorIs(t, "the key of a later account", errorOf(stored.ACMEAccountByKey(ctx, "", account.Thumbprint)), nil)

	_, authz := room.provedOrder(account.ID, "a.lab")
	challenges := room.authz(authz.ID).Challenges
	expect.Equal(t, "the order of its challenges", []string{challenges[0].Type, challenges[1].Type}, []string{"dns-01", "http-01"})

	restore := room.keep("acme_authz")
	n.commit(acme.DeactivateAuthz{ID: authz.ID, Account: account.ID, Now: room.now, Until: sampleEnd})
	restore()
	n.eachFault("ACMEAuthzByChallenge", func() error { return errorOf(stored.ACMEAuthzByChallenge(ctx, challenges[0].ID)) }, followsLog)
	expect.Equal(t, "a deactivated authorization with its old row", room.authz(authz.ID).Status, acme.Deactivated)

	// A row that contradicts the revocations has the node ask for newer ones.
	n.tamper("UPDATE acme_account SET status = 'revoked'")
	n.eachFault("ACMEAccount", func() error { return errorOf(room.uncached().ACMEAccount(ctx, account.ID)) }, followsLog)
}

func TestForgedAccountsAndOrdersShortenNoPage(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	ctx, room := t.Context(), n.acmeRoom()
	account := room.account().ID
	older, newer := room.newOrder(account, nil, "a.lab"), room.newOrder(account, nil, "b.lab")
	n.commit(older, newer)
	n.tamper("UPDATE acme_order SET profile = 'x' WHERE id = '" + newer.Order.ID + "'")
	n.tamper("UPDATE acme_account SET grp = 'x' WHERE id = '" + room.account().ID + "'")

	expect.Equal(t, "the accounts", len(read(n.store.ACME().ACMEAccounts(ctx, acme.Cursor{}, 1))), 1)
	expect.Equal(t, "the orders", len(read(n.store.ACME().ACMEOrders(ctx, account, acme.Cursor{}, 1))), 1)
}

func TestBucketIsAffordableFromTheInstantOfItsNextToken(t *testing.T) {
	n := newSQLiteNode(t)
	charge := func(now time.Time) []acme.Charge {
		return []acme.Charge{{Bucket: "a", Size: 1, Per: time.Hour, Now: now}}
	}
	limited := func(now time.Time) bool {
		return errors.As(n.store.ACME().ACMEAfford(t.Context(), charge(now)), new(*acme.Limited))
	}
	n.write(acme.Spend{Cost: charge(sampleTime)})

	expect.Equal(t, "whether it is limited just before", limited(sampleEnd.Add(-time.Microsecond)), true)
	expect.Equal(t, "whether it is limited then", limited(sampleEnd), false)
}

package kms_test

import (
	"errors"
	"testing"
	"time"

	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/test/kit/expect"
	"chancery/test/kit/kmstest"
)

const day = 24 * time.Hour

func TestAKeyIsDestroyedOnlyAfterItsWait(t *testing.T) {
	f, ctx := withOrders(t, `{"vendor_backup": true, "wait_days": 7}`), t.Context()
	f.Ahead = 8 * day
	want(t, "a key in use", refusal.WrongState, f.CheckDestroy(ctx, "orders"))
	if err := f.HSM.Lifecycle.Disable(ctx, "orders", "test"); err != nil {
		t.Fatal(err)
	}
	want(t, "after the wait", "", f.CheckDestroy(ctx, "orders"))
	f.Ahead = 6 * day
	want(t, "too early", refusal.WrongState, f.CheckDestroy(ctx, "orders"))
}

func TestAnEarlierDisablingDoesNotShortenTheWait(t *testing.T) {
	f, ctx := withOrders(t, `{"vendor_backup": true, "wait_days": 7}`), t.Context()
	keys := f.HSM.Lifecycle
	expect.Outcome(t, "the first time", errors.Join(keys.Disable(ctx, "orders", "first"), keys.Enable(ctx, "orders", "test")), "")
	between := time.Now()
	expect.Outcome(t, "the second time", keys.Disable(ctx, "orders", "second"), "")
	f.Frozen = between.Add(7 * day)

	const second = " WHERE idx = (SELECT max(idx) FROM ledger_lasting)"
	kmstest.Exec(t, f, "DROP TRIGGER ledger_leaf_keep_u", "UPDATE ledger_leaf SET kind = 1"+second)
	want(t, "with the second one hidden", refusal.WrongState, f.CheckDestroy(ctx, "orders"))

	const first = "SELECT leaf FROM ledger_leaf WHERE idx = (SELECT min(idx) FROM ledger_lasting)"
	kmstest.Exec(t, f, "UPDATE ledger_leaf SET kind = 5, leaf = ("+first+")"+second)
	expect.ErrorIs(t, "with the first one in its place", f.CheckDestroy(ctx, "orders"), audit.ErrTampered)
}

func TestAKeyWhoseNameAnEncryptionKeyTookIsProtected(t *testing.T) {
	t.Parallel()
	f := kmstest.New(t, kmstest.DecryptionKey("hidden"), kmstest.EncryptionKey("hidden.v2"))
	want(t, "destroying it", refusal.WrongState, f.CheckDestroy(t.Context(), "hidden"))
}

func TestLostVersionIsDestroyedOnlyAfterANewerOneEncrypts(t *testing.T) {
	t.Parallel()
	f := kmstest.New(t, kmstest.EncryptionKey("orders"), kmstest.EncryptionKey("orders.v2"))
	f.SetPolicies(kmstest.Policy("orders", backedUp))
	key := must(f.Key(t.Context(), administrator.Principal, "orders"))

	expect.ErrorIs(t, "the older version", f.CheckSucceeded(t.Context(), key, key.Versions()[0]), nil)
	expect.Error(t, "the current version", f.CheckSucceeded(t.Context(), key, key.Newest()), "a newer version")
}

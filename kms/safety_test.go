package kms_test

import (
	"testing"
	"time"

	"chancery/internal/refusal"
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

func TestAKeyWhoseNameASealingKeyTookIsProtected(t *testing.T) {
	t.Parallel()
	f := kmstest.New(t, kmstest.DecryptionKey("hidden"), kmstest.SealingKey("hidden.v2"))
	want(t, "destroying it", refusal.WrongState, f.CheckDestroy(t.Context(), "hidden"))
}

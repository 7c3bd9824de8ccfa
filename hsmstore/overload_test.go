package hsmstore_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery/hsmstore"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// It takes both a long line and a long wait, and CRLs and OCSP are never refused for either.
func TestWhenTheQueueIsOverloaded(t *testing.T) {
	for _, c := range []struct {
		class   hsmstore.Class
		waiting int
		waited  time.Duration
		want    bool
	}{
		{hsmstore.ClassAPI, 129, time.Second, true},
		{hsmstore.ClassBulk, 129, time.Second, true},
		{hsmstore.ClassAPI, 128, time.Minute, false},
		{hsmstore.ClassAPI, 1000, 999 * time.Millisecond, false},
		{hsmstore.ClassRevocation, 1000, time.Minute, false},
		{hsmstore.ClassOCSP, 1000, time.Minute, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := hsmstore.NewQueue(2)
			must(q.Acquire(t.Context(), hsmstore.ClassOCSP))
			must(q.Acquire(t.Context(), hsmstore.ClassOCSP))
			for range c.waiting {
				go func() { _ = q.Acquire(t.Context(), c.class) }()
			}

			time.Sleep(c.waited) // on the test's own clock
			if got := q.Overloaded(c.class); got != c.want {
				t.Errorf("%d of class %s have waited %v: overloaded is %t", c.waiting, c.class, c.waited, got)
			}
		})
	}
}

func TestOverloadIsRefusedBeforeTheIntent(t *testing.T) {
	f := newFaulty(t, func(cfg *hsmstore.Config) {
		cfg.SignTimeout = await.Patience
		cfg.Concurrency = 4 // or the workers might open a session for each request that hangs
	})
	k := f.Key(t, "issuing")
	for _, ctl := range f.ctl {
		ctl.Hang(hsmfault.Sign)
	}

	// What people have approved is never refused for the load, so all of these are begun, however slowly they come.
	const backlog = 200
	var wg sync.WaitGroup
	for range backlog {
		approved := issue(t, nil)
		approved.Grant = [32]byte{1}
		op, err := k.Begin(t.Context(), approved)
		if err != nil {
			t.Fatal(err)
		}

		wg.Go(func() {
			defer op.Close()
			if _, err := op.SignMessage(nil, op.Message(), nil); err != nil {
				t.Error(err)
			}
		})
	}
	until(t, "the overload", func() bool { return errors.Is(k.CheckLoad(hsmstore.ClassAPI), hsmstore.ErrBusy) })

	_, err := k.Begin(t.Context(), issue(t, nil))
	expect.ErrorIs(t, "one more certificate", err, hsmstore.ErrBusy)
	if begun, _ := f.Store.Waiting(); begun != backlog {
		t.Errorf("%d operations are begun, want %d", begun, backlog)
	}

	urgent, approved := issue(t, nil), issue(t, nil)
	urgent.Class = hsmstore.ClassRevocation
	approved.Grant = [32]byte{1}
	for _, req := range []hsmstore.SignRequest{urgent, approved} {
		op, err := k.Begin(t.Context(), req)
		if err != nil {
			t.Fatalf("class %s: %v", req.Class, err)
		}
		must(op.Close())
	}

	for _, ctl := range f.ctl {
		ctl.Release()
	}
	wg.Wait()
	if err := once(context.Background(), k, issue(t, nil)); err != nil {
		t.Errorf("after the overload: %v", err)
	}
}

package hsmstore_test

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery/hsmstore"
	"chancery/test/fake/hsmfault"
	"chancery/test/kit/await"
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
		{hsmstore.ClassAPI, 128, time.Second, false},
		{hsmstore.ClassAPI, 32, 4 * time.Second, false},
		{hsmstore.ClassAPI, 32, 5 * time.Second, true},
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

func TestLoadIsReportedWhileTheHSMsAreBehind(t *testing.T) {
	f := newFaulty(t, func(cfg *hsmstore.Config) {
		cfg.SignTimeout = await.Patience
		cfg.Concurrency = 4 // or the workers might open a session for each request that hangs
	})
	k := f.Key(t, "issuing")
	for _, ctl := range f.ctl {
		ctl.Hang(hsmfault.Sign)
	}

	const backlog = 200
	var wg sync.WaitGroup
	for range backlog {
		op, err := k.Begin(t.Context(), issue(t, nil))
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
	if f.Store.LastOverload().IsZero() {
		t.Error("LastOverload is zero after a refusal")
	}

	// A request that was let in may have more to sign.
	op, err := k.Begin(t.Context(), issue(t, nil))
	if err != nil {
		t.Fatal(err)
	}
	must(op.Close())

	for _, ctl := range f.ctl {
		ctl.Release()
	}
	wg.Wait()
	if err := k.CheckLoad(hsmstore.ClassAPI); err != nil {
		t.Errorf("after the overload: %v", err)
	}
}

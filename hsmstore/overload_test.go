package hsmstore_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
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
			q := newQueue(2)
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

// holdLedger stops the sequencer until release is called.
func holdLedger(t *testing.T, ledger *audit.Ledger) (release func()) {
	t.Helper()

	hold, release := context.WithCancel(t.Context())
	held := make(chan error, 2)
	in := audit.Intent{
		Op: audit.OpCMS, Purpose: audit.PurposeDocument, Key: [32]byte{1}, Algorithm: []byte{1}, TBSHash: [32]byte{1}, TBSLength: 1,
		Requester: "test", MaxAttempts: 1,
	}
	in.Precondition = func() error {
		held <- nil
		<-hold.Done()
		return hold.Err()
	}

	go func() {
		_, err := ledger.Begin(t.Context(), in)
		held <- err
	}()
	if err := <-held; err != nil {
		t.Fatalf("holding the ledger: %v", err)
	}
	return release
}

func TestClientsWaitInFrontOfALedgerThatIsBehind(t *testing.T) {
	t.Parallel()

	const backlog = 400
	c := newCluster(t, patient, func(cfg *hsmstore.Config) { cfg.Queue = 2 * backlog })
	k := c.Key(t, "issuing")

	// The first signature brings the signer up to date. That reads the test's database, which a held ledger keeps locked.
	must(signAndCommit(t.Context(), k, issue(t, k)))
	release := holdLedger(t, c.Ledger)

	var wg sync.WaitGroup
	for range backlog {
		wg.Go(func() {
			if err := signAndCommit(t.Context(), k, issue(t, k)); err != nil {
				t.Errorf("a request that has waited: %v", err)
			}
		})
	}

	until(t, "the overload", func() bool { return errors.Is(k.CheckLoad(hsmstore.ClassAPI), audit.ErrBusy) })

	briefly, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := k.AwaitLedger(briefly, hsmstore.ClassAPI); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("AwaitLedger behind the line = %v, want the end of its context", err)
	}

	patiently, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	for _, class := range []hsmstore.Class{hsmstore.ClassRevocation, hsmstore.ClassOCSP, hsmstore.ClassBulk} {
		if err := k.AwaitLedger(patiently, class); err != nil {
			t.Errorf("class %s waits behind certificates: %v", class, err)
		}
	}
	if err := c.Key(t, "document").AwaitLedger(patiently, hsmstore.ClassAPI); err != nil {
		t.Errorf("a key of another purpose waits behind certificates: %v", err)
	}

	release()
	wg.Wait()
	c.nothingHeld(t)
}

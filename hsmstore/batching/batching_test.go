package batching_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/rates"
	"chancery/hsmstore/worker"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	code := m.Run()
	storetest.RemoveTemplate()
	os.Exit(code)
}

// newLane returns the lane of a new encryption key, and the database of its ledger.
func newLane(t *testing.T) (batching.Lane, *storetest.Memory) {
	t.Helper()
	tier.Real(t)
	t.Parallel()
	return openLane(t)
}

// openLane is newLane for a test that has declared its tier itself.
func openLane(t *testing.T, change ...func(*hsmstore.Config)) (batching.Lane, *storetest.Memory) {
	t.Helper()

	c := storetest.Copy(t)
	c.Start(t, change...)
	spec := hsmstore.KeySpec{Name: "orders", Purpose: audit.PurposeEncryption, Algorithm: keyalg.HMAC256}
	k, err := c.Store.Lifecycle.GenerateKey(t.Context(), storetest.Granting(spec.Act()), spec)
	if err != nil {
		t.Fatal(err)
	}

	return batching.Lane{Key: k, Op: audit.OpSeal, Quota: batching.Quota{Counter: k.SPKIHash()}}, c.DB
}

// numbered returns uses whose result is their number.
func numbered(n int) []batching.Use {
	uses := make([]batching.Use, n)
	for i := range uses {
		uses[i] = batching.Use{
			Message: keyuse.DerivationInput(keyuse.DomainMessage, keyuse.DerivationNonce{byte(i)}),
			Action:  "open",
			Finish:  func([]byte) ([]byte, error) { return []byte{byte(i)}, nil },
		}
	}
	return uses
}

// limit lets the database count that many uses. It refuses a batch that has too many, and answers once all are spent with
// the error afterwards.
func limit(db *storetest.Memory, left uint64, afterwards error) {
	db.Mu.Lock()
	defer db.Mu.Unlock()

	db.Refuse = func(p audit.RowChange) error {
		spend, ok := p.(batching.Spend)
		switch {
		case !ok:
			return nil
		case left == 0:
			return afterwards
		case spend.Uses > left:
			return audit.ErrConflict
		}

		left -= spend.Uses
		return nil
	}
}

func TestEachCallerGetsItsOwnRecordedResult(t *testing.T) {
	tier.Real(t)

	lane, db := newLane(t)
	var g batching.Batcher
	var wg sync.WaitGroup
	for i, use := range numbered(100) {
		wg.Go(func() {
			got, err := g.Do(t.Context(), lane, use)
			if err != nil || !bytes.Equal(got.Value, []byte{byte(i)}) {
				t.Errorf("caller %d got %v, %v", i, got.Value, err)
				return
			}
			if kind := db.Leaf(got.Done).Kind; kind != audit.KindDone {
				t.Errorf("caller %d: entry %d is %s, want done", i, got.Done, kind)
			}
		})
	}
	wg.Wait()
}

func TestUsesTogetherShareOneEntry(t *testing.T) {
	lane, db := newLane(t)
	before := db.Size()
	got, err := new(batching.Batcher).DoTogether(t.Context(), lane, numbered(4))
	if err != nil || len(got) != 4 {
		t.Fatalf("%d results, %v", len(got), err)
	}

	for i, r := range got {
		if r.Done != before+1 || r.Position != i {
			t.Errorf("use %d is at position %d of entry %d, want entry %d", i, r.Position, r.Done, before+1)
		}
	}
}

func TestQuotaIsUsedUpExactly(t *testing.T) {
	lane, db := newLane(t)
	limit(db, 5, audit.ErrConflict)
	var g batching.Batcher
	if got, err := g.DoTogether(t.Context(), lane, numbered(8)); !errors.Is(err, batching.ErrQuota) || len(got) != 5 {
		t.Errorf("%d results and the error %v, want 5 and ErrQuota", len(got), err)
	}
	if got, err := g.DoTogether(t.Context(), lane, numbered(2)); !errors.Is(err, batching.ErrQuota) || got != nil {
		t.Errorf("with nothing left: %d results and the error %v, want ErrQuota", len(got), err)
	}
}

func TestRateIsUsedUpExactly(t *testing.T) {
	tier.Real(t)
	t.Parallel()

	tenAnHour := signlimit.Allowance{Keys: []string{"orders"}, PerHour: 10, Use: signlimit.Encryption}
	entries := signlimit.Entries{"key orders": {Version: 1, Allowances: []signlimit.Allowance{tenAnHour}}}

	// A new hour begins the count again, and so this attempt too.
	var first, second []batching.Result
	var firstErr, secondErr error
	for {
		lane, _ := openLane(t, storetest.WithSigningLimits(entries))
		hour := rates.Hour(time.Now())
		var g batching.Batcher
		first, firstErr = g.DoTogether(t.Context(), lane, numbered(16))
		second, secondErr = g.DoTogether(t.Context(), lane, numbered(2))
		if rates.Hour(time.Now()) == hour {
			break
		}
	}

	// The server stops at nine tenths of a rate.
	if !errors.Is(firstErr, hsmstore.ErrRate) || len(first) != 9 {
		t.Errorf("%d results and the error %v, want 9 and ErrRate", len(first), firstErr)
	}
	if !errors.Is(secondErr, hsmstore.ErrRate) || second != nil {
		t.Errorf("with nothing left: %d results and the error %v, want ErrRate", len(second), secondErr)
	}
}

func TestLedgerFailureInALaterHalfIsReturned(t *testing.T) {
	lane, db := newLane(t)
	limit(db, 4, audit.ErrUnavailable)
	got, err := new(batching.Batcher).DoTogether(t.Context(), lane, numbered(8))
	if !errors.Is(err, audit.ErrUnavailable) || got != nil {
		t.Errorf("%d results and the error %v, want only the ledger's error", len(got), err)
	}
}

func TestFailureToFinishALaterUseIsReturned(t *testing.T) {
	lane, _ := newLane(t)
	uses := numbered(3)
	uses[2].Finish = func([]byte) ([]byte, error) { panic("broken") }
	got, err := new(batching.Batcher).DoTogether(t.Context(), lane, uses)
	if err == nil || !strings.Contains(err.Error(), "panicked: broken") || got != nil {
		t.Errorf("%d results and the error %v, want only the panic", len(got), err)
	}
}

func TestBadMessageGetsNoIntent(t *testing.T) {
	lane, db := newLane(t)
	before := db.Size()
	uses := numbered(3)
	uses[1].Message = []byte("not for this key")
	if _, err := new(batching.Batcher).DoTogether(t.Context(), lane, uses); !errors.Is(err, hsmstore.ErrRefused) {
		t.Errorf("got %v, want ErrRefused", err)
	}
	if n := db.Size() - before; n != 0 {
		t.Errorf("%d entries were written", n)
	}
}

// In the queue, a bad message would fail the batch of other callers. A caller that has left shows that it never gets there.
func TestBadMessageIsNotQueued(t *testing.T) {
	lane, _ := newLane(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := new(batching.Batcher).Do(ctx, lane, batching.Use{Message: []byte("not for this key")})
	if !errors.Is(err, hsmstore.ErrRefused) {
		t.Errorf("got %v, want ErrRefused", err)
	}
}

func TestFailureOfASingleUseIsReturned(t *testing.T) {
	lane, db := newLane(t)
	broken := errors.New("broken")
	breakLedger := func(answer []byte) ([]byte, error) {
		db.FailWith(broken)
		return answer, nil
	}
	do := func(alone *hsmstore.SignRequest, finish func([]byte) ([]byte, error)) error {
		use := numbered(1)[0]
		use.Alone = alone
		use.Finish = finish
		_, err := new(batching.Batcher).DoTogether(t.Context(), lane, []batching.Use{use})
		return err
	}

	expect.ErrorIs(t, "another operation", do(&hsmstore.SignRequest{Op: audit.OpKeyProof}, nil), hsmstore.ErrRefused)
	expect.ErrorIs(t, "a failure to finish", do(nil, func([]byte) ([]byte, error) { return nil, broken }), broken)
	expect.Error(t, "a failure to record the result", do(nil, breakLedger), broken.Error())
}

func TestAtMost32UsesComeTogether(t *testing.T) {
	lane, _ := newLane(t)
	expect.Boundary(t, "the uses", 32, 33, func(n int) error {
		_, err := new(batching.Batcher).DoTogether(t.Context(), lane, numbered(n))
		return err
	})
}

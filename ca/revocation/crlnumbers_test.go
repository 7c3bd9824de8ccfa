package revocation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/ca"
	"chancery/test/kit/expect"
)

func TestCRLWaitsUntilAllEarlierTurnsHaveEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var numbers crlNumbers
		var turns []uint64
		for want := range uint64(3) {
			turn, number := numbers.reserve(40)
			expect.Equal(t, "the number", number, 41+want)
			turns = append(turns, turn)
		}

		mayProceed := false
		go func() {
			numbers.await(turns[2])
			mayProceed = true
		}()
		for _, step := range []struct {
			ends uint64
			want bool
		}{{turns[1], false}, {turns[0], true}} {
			synctest.Wait()
			numbers.endTurn(step.ends)
			synctest.Wait()
			expect.Equal(t, fmt.Sprint("whether the third proceeds after turn ", step.ends), mayProceed, step.want)
		}

		numbers.endTurn(turns[2])
		numbers.endTurn(turns[2])
		expect.Equal(t, "the turns that are remembered", len(numbers.endedEarly), 0)

		_, number := numbers.reserve(40)
		expect.Equal(t, "the number after none was recorded", number, 41)
	})
}

func TestFloorOfAStartIsOnTheScaleOfTheLastNumber(t *testing.T) {
	numbers := crlNumbers{start: 1_800_000_000}
	expect.Equal(t, "the floor before any restore", numbers.floorAtStart(1<<numberRange-1), 180_000_000_000)
	expect.Equal(t, "the floor after a restore", numbers.floorAtStart(1<<numberRange), 1_800_000_000<<24)
}

func newBarePublisher() *Publisher {
	return &Publisher{cfg: &ca.Config{Now: time.Now, Log: slog.New(slog.DiscardHandler)}}
}

func TestThisUpdateWaitsOutOnlyASmallGap(t *testing.T) {
	for gap, wantWait := range map[time.Duration]time.Duration{time.Second: time.Second, MaxClockSkew: MaxClockSkew, 3 * time.Second: 0} {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			want := Backdated(begin, time.Hour).Add(gap)

			got, err := newBarePublisher().thisUpdate(t.Context(), ca.CRLRecord{Begun: want.Add(-time.Second)}, time.Hour)
			expect.ErrorIs(t, "thisUpdate", err, nil)
			expect.Equal(t, fmt.Sprint("thisUpdate with a gap of ", gap), got, want)
			expect.Equal(t, fmt.Sprint("the wait with a gap of ", gap), time.Since(begin), wantWait)
		})
	}
}

func TestWaitForThisUpdateEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()

		_, err := newBarePublisher().thisUpdate(ctx, ca.CRLRecord{Begun: Backdated(time.Now(), time.Hour)}, time.Hour)
		expect.ErrorIs(t, "thisUpdate", err, context.DeadlineExceeded)
	})
}

func TestFailureToReplaceACRLFromTheFutureLastsWhileThatCRLDoes(t *testing.T) {
	pub := newBarePublisher()
	crl := ca.CRLRecord{Shard: 1}
	noHSM := errors.New("no HSM")
	expectFailure := func(when string, want error) {
		t.Helper()
		_, err := pub.FromFuture()
		expect.ErrorIs(t, "the failure "+when, err, want)
	}

	pub.recordReplacement(&ca.Issuer{}, crl, time.Now(), noHSM)
	pub.future.forget([]ca.CRLRecord{crl})
	expectFailure("while the CRL is ahead", noHSM)
	pub.future.forget(nil)
	expectFailure("after the clock has caught up", nil)

	pub.recordReplacement(&ca.Issuer{}, crl, time.Now(), noHSM)
	pub.recordReplacement(&ca.Issuer{}, crl, time.Now(), nil)
	expectFailure("after a replacement", nil)
}

func TestReplacedCRLsAreReportedInOrderForAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pub := newBarePublisher()
		for shard := uint64(9); shard > 0; shard-- {
			pub.recordReplacement(&ca.Issuer{}, ca.CRLRecord{Shard: shard}, time.Now(), nil)
		}

		time.Sleep(aheadAlarmLifetime)
		replaced, _ := pub.FromFuture()
		expect.Equal(t, "the number of alarms", len(replaced), 9)
		for i, text := range replaced {
			expect.Equal(t, "the place of "+text, strings.Contains(text, fmt.Sprintf("/%d.crl", i+1)), true)
		}

		time.Sleep(time.Nanosecond)
		replaced, _ = pub.FromFuture()
		expect.Equal(t, "the alarms after an hour, and those in memory", []int{len(replaced), len(pub.future.replaced)}, []int{0, 0})
	})
}

// listedCRLs is a database with the same CRLs for every issuer.
type listedCRLs struct {
	ca.CRLRows
	all []ca.CRLRecord
}

func (l listedCRLs) CRLs(context.Context, [32]byte) ([]ca.CRLRecord, error) { return l.all, nil }

func TestShardWithoutItsFirstCRLHasNoNumber(t *testing.T) {
	numbers, err := storedCRLs{listedCRLs{all: []ca.CRLRecord{{Shard: 0, Number: 1}, {Shard: 1}}}}.Numbers(t.Context(), [32]byte{})
	expect.ErrorIs(t, "Numbers", err, nil)
	expect.Equal(t, "the numbers", numbers, map[uint64]uint64{0: 1})
}

func TestOnlyShardZeroIsNarrowedToItsScope(t *testing.T) {
	for shard, want := range map[uint64]int{0: 1, 1: 2} {
		plan := crlPlan{points: []string{"http://ca.example/crl"}}
		plan.scope.Shard = shard
		expect.Equal(t, fmt.Sprint("the entries of shard ", shard), len(plan.withinScope([]ca.RevokedSerial{{Shard: 0}, {Shard: 1}})), want)
	}
}

// noneAhead is a database in which no CRL is dated in the future.
type noneAhead struct{ ca.CRLRows }

func (noneAhead) CRLsAhead(context.Context, time.Time) ([]ca.CRLRecord, error) { return nil, nil }

func TestRoundForgetsTheFailureOfACRLThatIsNoLongerAhead(t *testing.T) {
	pub := newBarePublisher()
	pub.cfg.Storage.CRLs = noneAhead{}
	pub.recordReplacement(&ca.Issuer{}, ca.CRLRecord{}, time.Now(), errors.New("no HSM"))

	_, err := pub.futureCRLs(t.Context(), nil)
	expect.ErrorIs(t, "futureCRLs", err, nil)
	_, err = pub.FromFuture()
	expect.ErrorIs(t, "the failure", err, nil)
}

package integrity

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func TestSweeperIsStuckAfterAQuarterOfAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLog(t).sweeper()
		s.src = hanging{}
		go func() { expect.Outcome(t, "Run", s.Run(t.Context()), "") }()

		synctest.Sleep(15 * time.Minute)
		expect.Equal(t, "the alarms at the limit", alarmsAbout(s, "sweep"), nil)

		synctest.Sleep(1)
		want := "the promises have not been checked since 2000-01-01T00:00:00Z: the sweeper is waiting for a response"
		expect.Equal(t, "the alarms beyond it", alarmsAbout(s, "sweep"), []string{want})
	})
}

func TestSweeperThatHasClosedTheLogIsNotStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLog(t)
		checkpointedLog(l)
		l.deleted[2] = true
		s := l.sweeper()
		go func() { expect.Outcome(t, "Run", s.Run(t.Context()), "") }()
		synctest.Sleep(2 * stuckFor)

		expect.Equal(t, "the number of violations", len(alarmsAbout(s, "P9")), 1)
		expect.Equal(t, "the alarms about the sweeper", alarmsAbout(s, "sweep"), nil)
	})
}

func TestRoundIsFourTimesFasterWithAnArchive(t *testing.T) {
	for archived, want := range map[uint64]time.Duration{0: 24 * time.Hour, audit.TileWidth: 6 * time.Hour} {
		s := &Sweeper{ledger: sizedLedger{size: 300}, archived: archived, opt: SweepOptions{Chunk: 1024, Round: 24 * time.Hour}}
		expect.Equal(t, fmt.Sprint("the slowest pace with ", archived, " archived entries"), s.slowestPace(), want)
	}
}

func TestSweeperRestsOnlyIfTheNextReadIsStillInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Sweeper{ledger: ledgerOfSize{}, front: newPass()}
		s.opt = SweepOptions{Every: 10 * time.Second, UnchangedSince: func(time.Time) bool { return true }}

		for ago, want := range map[time.Duration]bool{20*time.Second - 1: true, 20 * time.Second: false} {
			rests := s.canRest(time.Now(), time.Now().Add(-ago), 30*time.Second)
			expect.Equal(t, fmt.Sprint("whether it rests ", ago, " after a read"), rests, want)
		}
	})
}

// awaitedSignature returns a log whose only checkpoint is not signed yet, and a sweeper that has read the checkpoint's row.
func awaitedSignature(t *testing.T) (*testLog, *Sweeper) {
	l := newLog(t)
	l.begin()
	l.checkpoint(l.head)
	l.checkpoints[0].note = ""

	s := l.sweeper()
	s.advanceFront(t.Context())
	return l, s
}

func TestSignatureIsAwaitedOnlyNearTheHead(t *testing.T) {
	l, running := awaitedSignature(t)

	for _, c := range []struct {
		behind  uint64
		awaited int
	}{{signedLate - 1, 1}, {signedLate, 0}} {
		l.fillTo(1 + c.behind)

		for name, s := range map[string]*Sweeper{"a running sweeper": running, "a new sweeper": l.sweeper()} {
			s.advanceFront(t.Context())
			expect.Equal(t, fmt.Sprint("what ", name, " awaits after ", c.behind, " entries"), len(s.front.unsigned), c.awaited)
		}
	}
}

func TestSignatureIsStillAwaitedAfterAFailedRead(t *testing.T) {
	l, s := awaitedSignature(t)
	l.checkpoints[0] = l.signedBy(otherKey, l.head)

	err := inject.EachFault(t, "loadLateNotes", func() error { return s.front.loadLateNotes(t.Context(), l.source()) })
	expect.Error(t, "the read that succeeds", err, "not signed by the audit log's key")
}

// crlReads is a database that notes the shards whose CRLs are read.
type crlReads struct {
	*database
	shards []uint64
}

func (c *crlReads) CRLBytes(_ context.Context, _ [32]byte, shard uint64, _ bool) ([]byte, error) {
	c.shards = append(c.shards, shard)
	return c.crl, nil
}

func TestUnchangedCRLsAreReadAgainInTurn(t *testing.T) {
	l := newLog(t)
	l.begin()
	s := l.sweeper()
	s.advanceFront(t.Context())

	var all []uint64
	for shard := range uint64(rereadCRLs + 1) {
		row := CRLRow{Shard: shard, Number: 1}
		l.crls = append(l.crls, row)
		s.seen[row.key()] = crlSeen{hash: hashOf(""), number: 1, next: tomorrow}
		all = append(all, shard)
	}

	for _, want := range [][]uint64{all[:rereadCRLs], append(all[:rereadCRLs-1:rereadCRLs-1], rereadCRLs)} {
		reads := &crlReads{database: &l.database}
		src := l.source()
		src.Revocations = reads

		expect.Equal(t, "whether a CRL is wrong", must(s.checkRevocations(t.Context(), src)), false)
		expect.Equal(t, "the shards that were read", reads.shards, want)
	}
}

func TestReplacedCRLStaysWrongOutsideItsTurn(t *testing.T) {
	l := newLog(t)
	publishedCRL(l)
	s := l.sweeper()
	s.checkCurrent(t.Context())
	l.crl = crlOf()

	for _, turn := range []bool{true, false} {
		what, _, err := s.checkCRL(t.Context(), l.source(), l.crls[0], turn, map[string]time.Time{})
		expect.Outcome(t, "checkCRL", err, "")
		expect.Equal(t, fmt.Sprint("the fault, in its turn: ", turn), what, "is not number 2 as it was recorded")
	}
}

// failingKeeper cannot reissue a CRL.
type failingKeeper struct {
	crlKeeper
	meanwhile func()
}

func (k *failingKeeper) FreshCRLs(context.Context) error {
	k.meanwhile()
	return inject.ErrInjected
}

func TestFailureToReissueACRLIsLoggedExceptAtShutdown(t *testing.T) {
	for _, shutsDown := range []bool{false, true} {
		l := newLog(t)
		publishedCRL(l)
		l.crl = nil

		ctx, stop := context.WithCancel(t.Context())
		var log strings.Builder
		s := l.sweeper()
		s.log = slog.New(slog.NewTextHandler(&log, nil))
		s.opt.CRLs = &failingKeeper{meanwhile: func() {
			if shutsDown {
				stop()
			}
		}}

		s.checkCurrent(ctx)
		stop()

		isLogged := strings.Contains(log.String(), `could not be reissued" err="injected fault"`)
		expect.Equal(t, fmt.Sprint("whether it is logged, at shutdown: ", shutsDown), isLogged, !shutsDown)
	}
}

func TestClosedIntentIsNoLongerOverdue(t *testing.T) {
	l := newLog(t)
	l.begin()
	intent := l.intent("", audit.OpCMS, nil)
	l.now = today.Add(openOther)
	s := l.sweeper()

	s.checkCurrent(t.Context())
	expect.Equal(t, "the overdue intents", s.overdue, map[uint64]time.Time{intent: l.now})

	l.done("", audit.OpCMS, intent, nil)
	s.checkCurrent(t.Context())
	expect.Equal(t, "the overdue intents afterwards", s.overdue, map[uint64]time.Time{})
}

package integrity

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// alarmsAbout returns the texts of the active alarms about a promise.
func alarmsAbout(s *Sweeper, promise string) (texts []string) {
	for _, alarm := range s.State().Alarms {
		if alarm.Promise == promise {
			texts = append(texts, alarm.Describe())
		}
	}
	return texts
}

// crlKeeper records what the sweeper asks of the CRLs.
type crlKeeper struct {
	haltedFor string
	reissued  bool
	waits     bool
}

func (k *crlKeeper) Halt(_ [32]byte, _ uint64, why string) { k.haltedFor = why }
func (k *crlKeeper) Waits([32]byte) bool                   { return k.waits }

func (k *crlKeeper) FreshCRLs(context.Context) error {
	k.reissued = true
	return nil
}

func TestSweeperHaltsAndReissuesAWrongCRL(t *testing.T) {
	const other = "is not number 2 as it was recorded"
	revokeAnother := func(l *testLog) {
		row := RevocationRow{Issuer: testIssuer, Serial: []byte{2}, At: today, NotAfter: nextYear, Expires: nextYear}
		row.Leaf = l.event("", audit.OpRevoke, tags{audit.TagIssuer: testIssuer, audit.TagSerial: row.Serial})
		l.revocations = append(l.revocations, row)
	}

	for name, c := range map[string]struct {
		change func(*testLog)
		grace  time.Duration
		want   string
	}{
		"unreadable":     {func(l *testLog) { l.crl = []byte("x") }, 0, "is missing or cannot be read"},
		"replaced":       {func(l *testLog) { l.crl = crlOf() }, 0, other},
		"row's coverage": {func(l *testLog) { l.crls[0].Covers++ }, 0, other},
		"deleted":        {func(l *testLog) { l.crls = nil }, 0, "is gone"},
		"outdated":       {revokeAnother, revokedFor, "lacks serial 02, revoked at 2030-01-01T12:00:00Z"},
		"expired":        {func(l *testLog) { l.now = tomorrow.Add(1) }, revokedFor, "ended at 2030-01-02T12:00:00Z"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLog(t)
			publishedCRL(l)
			l.issuers = []IssuerRow{{Name: "root", SPKI: testIssuer}}
			var keeper crlKeeper
			s := l.sweeper()
			s.opt.CRLs = &keeper
			s.checkCurrent(t.Context())

			c.change(l)
			if c.grace > 0 {
				s.checkCurrent(t.Context())
				l.now = l.now.Add(c.grace - 1)
				s.checkCurrent(t.Context())
				l.now = l.now.Add(1)
			}
			expect.Equal(t, "whether the CRL was halted or reissued too early", keeper != crlKeeper{}, false)

			s.checkCurrent(t.Context())
			want := `the CRL of issuer "root" ` + c.want
			expect.Equal(t, "the alarms", alarmsAbout(s, "P4"), []string{want})
			expect.Equal(t, "why the CRL is halted", keeper.haltedFor, want)
			expect.Equal(t, "whether it was reissued", keeper.reissued, true)
		})
	}
}

func TestSweeperReportsAWitnessFileThatIsTakenAway(t *testing.T) {
	for name, c := range map[string]struct {
		change func(path string) error
		alarms int
	}{
		"unchanged": {func(string) error { return nil }, 0},
		"grown":     {func(path string) error { return os.Truncate(path, 6) }, 0},
		"truncated": {func(path string) error { return os.Truncate(path, 4) }, 1},
		"removed":   {os.Remove, 1},
		"replaced": {func(path string) error {
			return errors.Join(os.Rename(path, path+".old"), os.WriteFile(path, []byte("notes"), 0o600))
		}, 1},
	} {
		l := newLog(t)
		l.begin()
		options := l.sweeper().ledger.Options()
		options.Anchor = filepath.Join(t.TempDir(), "anchor")
		expect.Outcome(t, "writing the anchor", os.WriteFile(options.Anchor, []byte("notes"), 0o600), "")
		s := NewSweeper(idleLedger{options}, l, SweepOptions{})

		expect.Outcome(t, name, c.change(options.Anchor), "")
		s.checkCurrent(t.Context())
		expect.Equal(t, name+": the number of alarms", len(alarmsAbout(s, "P9")), c.alarms)
	}
}

// growingLedger is an open audit log whose head follows a test's log.
type growingLedger struct {
	LiveLedger
	log *testLog
}

func (g growingLedger) Head() audit.Head { return g.log.head }

func TestAlarmsComeOnTimeWhetherOrNotTheSweeperRests(t *testing.T) {
	for name, unchanged := range map[string]bool{"reading": false, "resting": true} {
		t.Run(name, func(t *testing.T) {
			l := newLog(t)
			l.begin()
			l.intent("", audit.OpCMS, nil)
			s := l.sweeper()
			s.ledger = growingLedger{s.ledger, l}
			s.opt.UnchangedSince = func(time.Time) bool { return unchanged }
			s.checkCurrent(t.Context())

			// The sweeper rests only while it has no alarm, so each check begins without any.
			checkAt := func(at time.Duration) {
				s.state.Alarms = nil
				l.now = today.Add(at)
				s.checkCurrent(t.Context())
			}
			expectAt := func(at time.Duration, promise string, want ...string) {
				checkAt(at - 1)
				expect.Equal(t, "the number of alarms just before "+at.String(), len(alarmsAbout(s, promise)), len(want)-1)
				checkAt(at)
				expect.Equal(t, "the alarms after "+at.String(), alarmsAbout(s, promise), want)
			}

			const open = "entry 1: the intent is open and nothing closes it"
			expectAt(lateFor, "P9", "entry 0: no signed checkpoint covers it and what follows, since 2030-01-01T12:00:00Z")
			checkAt(openOther)
			expectAt(openOther+openMore, "P1", open)
			expectAt(countedFor+1, "P1", open, "no entry counts the checkpoints and probes since 0001-01-01T00:00:00Z")

			s.opt.Counts = func(map[uint64]bool) (CountsReading, error) { return CountsReading{}, inject.ErrInjected }
			checkAt(countedFor)
			expect.Equal(t, "the alarms", alarmsAbout(s, "surplus"), []string{"the HSMs' counts cannot be read; the log says why"})

			s.opt.Counts = nil
			s.checkCurrent(t.Context())
			expect.Equal(t, "the alarms once the counts can be read", alarmsAbout(s, "surplus"), nil)
		})
	}
}

// unreachable is a database to which no connection can be made.
type unreachable struct{}

func (unreachable) Snapshot(context.Context, func(Source) error) error { return inject.ErrInjected }

// withoutCRLs is a database whose entries can be read, but not its CRLs.
type withoutCRLs struct{ *testLog }

func (w withoutCRLs) Snapshot(_ context.Context, fn func(Source) error) error {
	src := w.source()
	src.Revocations = w
	return fn(src)
}

func (withoutCRLs) CRLRows(context.Context, func(CRLRow) error) error { return inject.ErrInjected }

func TestSweeperReportsALongOutageUntilItEnds(t *testing.T) {
	for name, c := range map[string]struct {
		job     func(*Sweeper, context.Context)
		failing func(*testLog) Snapshotter
	}{
		"a step of the round":  {(*Sweeper).advanceRound, func(*testLog) Snapshotter { return unreachable{} }},
		"the end of the round": {(*Sweeper).advanceRound, func(l *testLog) Snapshotter { return withoutCRLs{l} }},
		"the periodic check":   {(*Sweeper).checkCurrent, func(l *testLog) Snapshotter { return withoutCRLs{l} }},
	} {
		l := newLog(t)
		l.begin()
		s := l.sweeper()
		s.src = c.failing(l)

		for _, after := range []time.Duration{0, unreadFor - 1} {
			l.now = today.Add(after)
			c.job(s, t.Context())
		}
		expect.Equal(t, name+": the alarms of a short outage", alarmsAbout(s, "sweep"), nil)

		l.now = today.Add(unreadFor)
		c.job(s, t.Context())
		want := "the promises have not been checked since 2030-01-01T12:00:00Z: the audit log cannot be read"
		expect.Equal(t, name+": the alarms of a long outage", alarmsAbout(s, "sweep"), []string{want})

		s.src = l
		c.job(s, t.Context())
		expect.Equal(t, name+": the alarms afterwards", alarmsAbout(s, "sweep"), nil)
	}
}

func TestRoundIsOverdueAfterThreeTimesItsLimit(t *testing.T) {
	l := newLog(t)
	l.begin()
	s := l.sweeper()
	s.opt.Round = time.Minute

	for alarms, after := range []time.Duration{3*time.Minute - 1, 1} {
		s.advanceFront(t.Context())
		l.now = l.now.Add(after)
		s.advanceFront(t.Context())
		expect.Equal(t, "the number of alarms", len(alarmsAbout(s, "sweep")), alarms)
	}
}

func TestSweeperStopsReadingWhenItIsCancelledOrTheLogIsClosed(t *testing.T) {
	l := newLog(t)
	l.begin()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	expect.Equal(t, "whether a cancelled sweeper reaches the head", l.sweeper().advanceFront(cancelled), false)

	s := l.sweeper()
	s.ledger.Halt(inject.ErrInjected)
	expect.Equal(t, "whether it reaches the head of a closed log", s.advanceFront(t.Context()), false)
}

func TestAlarmsAboutOpenIntentsAreSorted(t *testing.T) {
	l := newLog(t)
	l.begin()
	l.fillTo(10)
	var want []string
	for range 20 {
		want = append(want, fmt.Sprintf("entry %d: the intent is open and nothing closes it", l.intent("", audit.OpCMS, nil)))
	}

	s := l.sweeper()
	for _, after := range []time.Duration{openOther, openOther + openMore} {
		l.now = today.Add(after)
		s.checkCurrent(t.Context())
	}
	expect.Equal(t, "the alarms", alarmsAbout(s, "P1"), want)
}

func TestViolationClosesTheLogWithOneAlarm(t *testing.T) {
	l := newLog(t)
	checkpointedLog(l)
	l.deleted[2] = true
	s := l.sweeper()

	expect.ErrorIs(t, "RunRound", s.RunRound(t.Context()), audit.ErrTampered)
	expect.Equal(t, "the alarms", alarmsAbout(s, "P9"), []string{"entry 2: it is missing (table ledger_leaf)"})
}

func TestHaltedLogIsAnAlarm(t *testing.T) {
	for promise, cause := range map[string]error{"P1": inject.ErrInjected, "P9": audit.ErrTampered} {
		s := newLog(t).sweeper()
		s.ledger.Halt(cause)
		expect.Equal(t, "the alarms about "+promise, alarmsAbout(s, promise), []string{cause.Error()})
	}
}

func TestSweeperFollowsTheLogOnlyWhenItIsFarBehind(t *testing.T) {
	l := newLog(t)
	l.begin()
	s := l.sweeper()
	s.ledger = growingLedger{s.ledger, l}
	s.advanceFront(t.Context())

	l.fillTo(1 + followStep)
	expect.Equal(t, "the pause", s.follow(t.Context()), followPause)
	expect.Equal(t, "the entries checked", s.State().Swept, 1)

	l.fillTo(2 + followStep)
	s.follow(t.Context())
	expect.Equal(t, "the entries checked", s.State().Swept, 1+followStep)
}

func TestRunChecksTheFrontTheRoundAndTheCRLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLog(t)
		publishedCRL(l)
		l.crl = nil
		s := l.sweeper()
		go func() { expect.Outcome(t, "Run", s.Run(t.Context()), "") }()
		synctest.Sleep(time.Minute)

		expect.Equal(t, "the entries checked", s.State().Swept, l.head.Size)
		expect.Equal(t, "whether a round has ended", !s.State().Whole.IsZero(), true)
		expect.Equal(t, "the number of alarms about CRLs", len(alarmsAbout(s, "P4")), 1)
	})
}

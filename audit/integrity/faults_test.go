package integrity

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/iotest"

	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// validLogs are the scenarios that together reach every read of the database.
var validLogs = map[string]func(*testLog){
	"checkpoints":  checkpointedLog,
	"certificates": issuedCertificate,
	"CRLs":         publishedCRL,
	"holds":        releasedHold,
	"blocked keys": blockedKey,
	"erasures":     erasedNotes,
	"archive":      unclearedSegment,
	"user lists":   changedUserList,
	"releases":     signedRelease,
	"backups":      backedUpKey,
	"restore":      restoredLog,
	"recovery":     recoveredLog,
	"archived recovery": func(l *testLog) {
		recoveredLog(l)
		l.announce(l.fillSegment())
	},
	"expired CRL": func(l *testLog) {
		publishedCRL(l)
		l.now = nextYear
	},
	"unsigned checkpoint": func(l *testLog) {
		checkpointedLog(l)
		l.checkpoints[0].note = ""
	},
}

// eachFailedRead runs a verifier on each valid log, with each of its reads failing once.
func eachFailedRead(t *testing.T, verify func(*testing.T, *testLog) error) {
	for name, scenario := range validLogs {
		t.Run(name, func(t *testing.T) {
			l := newLog(t)
			scenario(l)
			err := inject.EachFault(t, "verifying", func() error { return verify(t, l) })
			expect.Outcome(t, "verifying without a fault", err, "")
		})
	}
}

func TestLedgerTakesNoFailedReadForAViolation(t *testing.T) {
	eachFailedRead(t, func(t *testing.T, l *testLog) error {
		err := verifyOffline(l)
		if violation, ok := errors.AsType[*audit.Violation](err); ok {
			t.Errorf("Ledger = %v, want no violation", violation)
		}
		return err
	})
}

// warnings is a log handler that collects the errors in warnings.
type warnings struct {
	slog.Handler
	err error
}

func (*warnings) Enabled(_ context.Context, level slog.Level) bool { return level == slog.LevelWarn }

func (w *warnings) Handle(_ context.Context, r slog.Record) error {
	for attr := range r.Attrs {
		if err, ok := attr.Value.Any().(error); ok {
			w.err = errors.Join(w.err, err)
		}
	}
	return nil
}

func TestSweeperWarnsOfAFailedReadAndLeavesTheLogOpen(t *testing.T) {
	eachFailedRead(t, func(t *testing.T, l *testLog) error {
		var logged warnings
		s := l.sweeper()
		s.log = slog.New(&logged)

		for range len(l.segments) + 2 {
			s.checkCurrent(t.Context())
			s.advanceRound(t.Context())
		}

		expect.Outcome(t, "the state of the audit log", s.ledger.Broken(), "")
		return logged.err
	})
}

func TestUnreadableJournalOrAnchorIsReported(t *testing.T) {
	l := newLog(t)
	l.begin()
	unreadable := iotest.ErrReader(inject.ErrInjected)

	_, err := Ledger(t.Context(), l.source(), unreadable)
	expect.Error(t, "Ledger", err, "reading the intent journal: injected fault")
	_, err = Ledger(t.Context(), l.source(), strings.NewReader(""), unreadable)
	expect.Error(t, "Ledger", err, "reading an anchor: injected fault")
}

func TestReadTallyReportsAFailedRead(t *testing.T) {
	l := newLog(t)
	checkpointedLog(l)

	err := inject.EachFault(t, "ReadTally", func() error {
		_, err := ReadTally(t.Context(), l, l.head.Size)
		return err
	})
	expect.Outcome(t, "ReadTally", err, "")
}

func TestTallyOfNoEntriesNeedsNoDatabase(t *testing.T) {
	_, err := ReadTally(t.Context(), nil, 0)
	expect.Outcome(t, "ReadTally", err, "")
}

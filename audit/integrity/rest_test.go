package integrity

import (
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// ledgerOfSize is an open audit log of which only the size is known.
type ledgerOfSize struct {
	LiveLedger
	size uint64
}

func (l ledgerOfSize) Head() audit.Head { return audit.Head{Size: l.size} }
func (ledgerOfSize) Broken() error      { return nil }

func TestWhenTheSweeperSparesTheDatabase(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*Sweeper)
		lastRead time.Duration
		rests    bool
	}{
		"nothing has changed":        {change: func(*Sweeper) {}, rests: true},
		"it last read a minute ago":  {change: func(*Sweeper) {}, lastRead: time.Minute},
		"somebody has written":       {change: func(s *Sweeper) { s.opt.UnchangedSince = func(time.Time) bool { return false } }},
		"the database cannot tell":   {change: func(s *Sweeper) { s.opt.UnchangedSince = nil }},
		"this node has just written": {change: func(s *Sweeper) { s.ledger = ledgerOfSize{size: 1} }},
		"an alarm may have cleared":  {change: func(s *Sweeper) { s.state.Alarms = []Alarm{{Promise: "P4"}} }},
		"a CRL is awaited":           {change: func(s *Sweeper) { s.unlisted = map[string]time.Time{"a serial": {}} }},
	} {
		s := &Sweeper{ledger: ledgerOfSize{}, front: newPass()}
		s.opt = SweepOptions{Every: 10 * time.Second, UnchangedSince: func(time.Time) bool { return true }}
		c.change(s)
		expect.Equal(t, "whether it rests if "+name, s.canRest(time.Now(), time.Now().Add(-c.lastRead), time.Hour), c.rests)
	}
}

// The next step of a round reads other entries than the last, which may have been changed long before.
func TestRoundRestsOnlyAfterItHasReadEverythingAgain(t *testing.T) {
	written := time.Now().Add(-time.Minute)
	s := &Sweeper{ledger: ledgerOfSize{}, front: newPass()}
	s.opt = SweepOptions{Every: 10 * time.Second, UnchangedSince: written.Before}

	expect.Equal(t, "whether it rests after a write during the round", s.canRest(written.Add(-time.Second), time.Now(), time.Hour), false)
	expect.Equal(t, "whether it rests after a write before the round", s.canRest(written.Add(time.Second), time.Now(), time.Hour), true)
}

package integrity

import (
	"time"

	"chancery/audit"
)

// sweepJob is a part of the sweeper's work. Each has queries of its own, so one may keep failing while the others can read.
type sweepJob int

const (
	frontJob      sweepJob = iota // the front takes a step
	wholeFrontJob                 // the front gets to the head and through its checks there
	roundJob                      // the round takes a step
	wholeRoundJob                 // the round gets to its end
	checkJob                      // the periodic check reads what must hold now
	sweepJobs
)

// wholePass returns the job that has failed when a step makes its pass begin again. The steps that then succeed must not end that
// outage, since the pass may fail at the same place every time.
func (j sweepJob) wholePass() sweepJob {
	if j == roundJob {
		return wholeRoundJob
	}
	return wholeFrontJob
}

// outage is an unbroken series of failures of one job. The zero value means that the job's last reading succeeded.
type outage struct {
	first, last time.Time
}

func (o outage) isTooLong() bool { return o.last.Sub(o.first) >= unreadFor }

// noteUnreadable logs that a job cannot read the audit log, and raises an alarm once that has lasted too long.
func (s *Sweeper) noteUnreadable(job sweepJob, err error) {
	o := &s.outages[job]
	o.last = s.now()
	if o.first.IsZero() {
		o.first = o.last
	}
	if !o.isTooLong() {
		s.log.Warn("the sweeper could not read the audit log; retrying", "err", err)
	}
	s.reportOwnTrouble()
}

// noteReadable ends the outage of a job, and leaves the outages of the other jobs.
func (s *Sweeper) noteReadable(job sweepJob) {
	s.outages[job] = outage{}
	s.reportOwnTrouble()
}

// roundTime is how long the sweeper has been at work since a round ended, or since the start.
type roundTime struct {
	spent time.Duration
	until time.Time // when spent was last brought up to date
}

// lateAfterRounds is the multiple of [SweepOptions.Round] at which a round is late. A round that is paced properly can take twice that
// time, if the audit log grows quickly under it.
const lateAfterRounds = 3

// timeRound counts the time since its last call towards the present round. No reading need fail for a round to be late: the periodic
// checks may leave it too little time, or the archive may overtake it again and again.
func (s *Sweeper) timeRound() {
	now := s.now()
	last := s.roundTime.until
	s.roundTime.until = now
	if last.IsZero() || s.hasFinished() {
		return
	}

	// A longer gap means that the clock was set or the machine was paused, or else it has raised the alarm of a sweeper that waits.
	gap := now.Sub(last)
	if gap > 0 {
		s.roundTime.spent += min(gap, s.opt.Every+stuckFor)
	}
	s.reportOwnTrouble()
}

// reportOwnTrouble raises one alarm if the sweeper cannot do its work, and clears it otherwise. The oldest outage that has lasted too long
// comes first, as it would also explain a late round.
func (s *Sweeper) reportOwnTrouble() {
	var since time.Time
	for _, o := range s.outages {
		if o.isTooLong() && (since.IsZero() || o.first.Before(since)) {
			since = o.first
		}
	}

	alarm := Alarm{Promise: "sweep", Index: audit.NoIndex}
	switch {
	case !since.IsZero():
		alarm.What = "the promises have not been checked since " + since.UTC().Format(time.RFC3339) + ": the audit log cannot be read"
		alarm.Err = audit.ErrUnavailable
	case s.roundTime.spent >= lateAfterRounds*s.opt.Round:
		alarm.What = "old entries are not being checked in time: the daily pass through all entries is long overdue"
	default:
		s.replaceAlarms("sweep", nil)
		return
	}

	s.replaceAlarms("sweep", []Alarm{alarm})
}

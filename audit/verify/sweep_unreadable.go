package verify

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

// noteUnreadable logs that a job cannot read the ledger, and raises an alarm once that has lasted too long.
func (s *Sweeper) noteUnreadable(job sweepJob, err error) {
	o := &s.outages[job]
	o.last = s.now()
	if o.first.IsZero() {
		o.first = o.last
	}
	if !o.isTooLong() {
		s.log.Warn("the sweeper could not read the ledger; retrying", "err", err)
	}
	s.reportOutages()
}

// noteReadable ends the outage of a job, and leaves those of the others.
func (s *Sweeper) noteReadable(job sweepJob) {
	s.outages[job] = outage{}
	s.reportOutages()
}

// reportOutages raises one alarm, for the oldest outage that has lasted too long, or clears it if there is none.
func (s *Sweeper) reportOutages() {
	var since time.Time
	for _, o := range s.outages {
		if o.isTooLong() && (since.IsZero() || o.first.Before(since)) {
			since = o.first
		}
	}
	if since.IsZero() {
		s.replaceAlarms("sweep", nil)
		return
	}

	s.replaceAlarms("sweep", []Alarm{{
		Promise: "sweep",
		Index:   audit.NoIndex,
		What:    "the promises have not been checked since " + since.UTC().Format(time.RFC3339) + ": the ledger cannot be read",
	}})
}

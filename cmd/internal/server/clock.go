package server

import (
	"context"
	"errors"
	"time"

	"chancery/internal/exit"
)

const (
	clockSlow    = time.Minute          // how far a clock may be behind the newest entry, which another node may have written
	maxClockLead = 400 * 24 * time.Hour // how long a CA may have been down: a running one writes each hour
)

// firstYear predates this program.
const firstYear = 2025

// checkClock refuses a clock that is inconsistent with the newest entry of the audit log (zero: there is none). Anything signed with such a
// clock would be expired, or not yet valid, when clients see it.
func checkClock(now, newest time.Time) error {
	says := now.UTC().Format(time.RFC3339)
	if now.Year() < firstYear {
		return exit.Errorf(exit.Failure, "the clock says %s, which is before this program existed; correct it", says)
	}
	if newest.IsZero() {
		return nil
	}

	const remedy = "correct it. If it is right, and the server was down that long or the clock was wrong then, " +
		"start once with --clock-is-right"
	if back := newest.Sub(now); back > clockSlow {
		return exit.Errorf(exit.Failure, "the clock says %s, but the newest entry of the audit log is dated %s; %s",
			says, newest.UTC().Format(time.RFC3339), remedy)
	}
	if now.Sub(newest) > maxClockLead {
		return exit.Errorf(exit.Failure, "the clock says %s, and the newest entry of the audit log is dated %s, "+
			"more than a year earlier; %s",
			says, newest.UTC().Format(time.RFC3339), remedy)
	}

	return nil
}

// verifyClock is checkClock for the audit log that was opened.
func (s *storage) verifyClock(ctx context.Context, now time.Time) error {
	size := s.ledger.Head().Size
	if size == 0 {
		return checkClock(now, time.Time{})
	}

	newest, err := s.ledger.Leaf(ctx, size-1)
	if err != nil || s.clockRight {
		return err
	}

	wrong := checkClock(now, newest.Time)
	if wrong == nil || now.Year() < firstYear || !newest.Time.After(now) {
		return wrong
	}

	ahead, err := s.ledger.RanAhead(ctx, size-1, now, newest.Time)
	if err == nil && ahead { // its effects are corrected automatically
		s.log.Error("ALARM: the clock had run ahead; the newest entries of the audit log are dated later than now",
			"clock", now.UTC(), "newest", newest.Time)
		return nil
	}

	return errors.Join(wrong, err)
}

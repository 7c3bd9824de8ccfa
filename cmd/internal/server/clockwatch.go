package server

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"chancery/dbstore/tables"
)

const (
	// clockTolerance is the backdating of certificates and CRLs: with a clock that is further ahead, clients reject them.
	clockTolerance = 5 * time.Minute
	// jumpRemembered is how long a jump is reported. It may have been a correction, which nothing here can tell.
	jumpRemembered    = time.Hour
	clockWatchEvery   = 2 * time.Second
	clockCompareEvery = 10 * time.Second
)

// clockWatch notices a wall clock that jumps, or that differs from the database server's.
type clockWatch struct {
	wall     func() time.Time
	uptime   func() time.Duration
	database func(context.Context) (time.Time, error) // nil: it has no clock of its own
	log      *slog.Logger

	mu       sync.Mutex
	booted   time.Time     // by the wall clock, at the last check
	settled  time.Time     // the same before the jump
	jumped   time.Duration // uptime at the last jump
	jump     string
	mismatch string
}

func newClockWatch(db *tables.Store, log *slog.Logger) *clockWatch {
	w := &clockWatch{wall: func() time.Time { return time.Now().Round(0) }, uptime: uptime, log: log}
	if db.Shared() {
		w.database = db.Clock
	}
	return w
}

// uptime also counts while the machine is suspended, unlike Go's monotonic clock (clock_gettime(2)).
func uptime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) // fails only for an unknown clock
	return time.Duration(t.Nano())
}

func (w *clockWatch) run(ctx context.Context) error {
	var compared time.Time
	for {
		// Only a jump changes the difference quickly, and a jump of this machine's clock needs no database.
		if w.checkJump() || time.Since(compared) >= clockCompareEvery {
			compared = time.Now()
			w.checkDatabase(ctx)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-time.After(clockWatchEvery):
		}
	}
}

func (w *clockWatch) checkJump() (stepped bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	up := w.uptime()
	booted := w.wall().Add(-up)
	stepped = !w.booted.IsZero() && booted.Sub(w.booted).Abs() > clockTolerance
	w.booted = booted

	off := booted.Sub(w.settled)
	switch {
	case stepped && off.Abs() > clockTolerance:
		w.jumped = up
		w.jump = "the clock jumped " + aheadOrBehind(off) + " while the server was running"
		w.log.Error("ALARM: "+w.jump, "clock", w.wall().UTC())
	case stepped, w.jump == "", up-w.jumped > jumpRemembered:
		w.jump = ""
		w.settled = booted
	}
	return stepped
}

func (w *clockWatch) checkDatabase(ctx context.Context) {
	if w.database == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, clockWatchEvery)
	defer cancel()

	asked := w.uptime()
	theirs, err := w.database(ctx)
	ours := w.wall()
	if err != nil || w.uptime()-asked > time.Minute { // the latter in a process that was frozen
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	off := ours.Sub(theirs)
	if off.Abs() <= clockTolerance {
		w.mismatch = ""
		return
	}

	told := w.mismatch != ""
	w.mismatch = "the clock is " + aheadOrBehind(off) + ", compared with the database server's"
	if !told {
		w.log.Error("ALARM: "+w.mismatch, "clock", ours.UTC())
	}
}

// doubts returns why the clock may be wrong.
func (w *clockWatch) doubts() (jump, mismatch string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.jump, w.mismatch
}

func aheadOrBehind(d time.Duration) string {
	direction := "ahead"
	if d < 0 {
		direction = "back"
	}
	if d = d.Abs().Round(time.Minute); d >= 48*time.Hour {
		return fmt.Sprintf("%d days %s", d/(24*time.Hour), direction)
	}
	return fmt.Sprintf("%d minutes %s", d/time.Minute, direction)
}

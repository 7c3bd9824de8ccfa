package server

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"chancery/test/kit/expect"
)

func TestClockWatch(t *testing.T) {
	const year = 365 * 24 * time.Hour
	var up, ours, theirs time.Duration
	boot := time.Now().Round(0)
	w := &clockWatch{
		wall:     func() time.Time { return boot.Add(up + ours) },
		uptime:   func() time.Duration { return up },
		database: func(context.Context) (time.Time, error) { return boot.Add(up + theirs), nil },
		log:      slog.New(slog.DiscardHandler),
	}

	const ahead, differs = "the clock jumped 365 days ahead while the server was running",
		"the clock is 365 days ahead, compared with the database server's"
	for _, step := range []struct {
		what                 string
		passes, ours, theirs time.Duration
		jump, mismatch       string
	}{
		{what: "the start"},
		{what: "a small correction", ours: time.Minute},
		{what: "a day in which the process was frozen", passes: 24 * time.Hour},
		{what: "a jump", ours: year, jump: ahead, mismatch: differs},
		{what: "a minute later", passes: time.Minute, ours: year, jump: ahead, mismatch: differs},
		{what: "the correction"},
		{what: "both jump", ours: year, theirs: year, jump: ahead},
		{what: "two hours later", passes: 2 * time.Hour, ours: year, theirs: year},
		{what: "the database's clock alone", ours: year, theirs: year + time.Hour,
			mismatch: "the clock is 60 minutes back, compared with the database server's"},
	} {
		up += step.passes
		ours, theirs = step.ours, step.theirs
		w.checkJump()
		w.checkDatabase(t.Context())
		jump, mismatch := w.doubts()
		expect.Equal(t, step.what+": the jump", jump, step.jump)
		expect.Equal(t, step.what+": the mismatch", mismatch, step.mismatch)
	}
}

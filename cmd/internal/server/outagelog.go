package server

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"chancery/audit"
)

// outageLog writes a line about an unavailable database once a minute. Several loops retry every second, and would bury all else.
type outageLog struct {
	slog.Handler
	repeats *repeats
}

type repeats struct {
	mu    sync.Mutex
	lines map[string]*repeatedLine // by message and attributes, without the error
}

type repeatedLine struct {
	written time.Time
	dropped int // since then
}

const (
	repeatAfter = time.Minute

	// maxRepeated bounds the lines that are remembered. Those about requests differ each time.
	maxRepeated = 256
)

func withoutRepeats(log *slog.Logger) *slog.Logger {
	return slog.New(outageLog{log.Handler(), &repeats{lines: map[string]*repeatedLine{}}})
}

func (h outageLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return outageLog{h.Handler.WithAttrs(attrs), h.repeats}
}

func (h outageLog) WithGroup(name string) slog.Handler {
	return outageLog{h.Handler.WithGroup(name), h.repeats}
}

func (h outageLog) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return h.Handler.Handle(ctx, r)
	}

	aboutOutage := false
	line := []string{r.Message}
	for a := range r.Attrs {
		if err, isError := a.Value.Any().(error); isError {
			aboutOutage = aboutOutage || errors.Is(err, audit.ErrUnavailable)
		} else {
			line = append(line, a.String())
		}
	}
	if !aboutOutage {
		return h.Handler.Handle(ctx, r)
	}

	dropped, due := h.repeats.note(strings.Join(line, " "), r.Time)
	if !due {
		return nil
	}
	if dropped > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("repeated", dropped))
	}
	return h.Handler.Handle(ctx, r)
}

// note reports whether a line is to be written now, and how often it was dropped since it last was.
func (rs *repeats) note(line string, now time.Time) (dropped int, due bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()

	if last := rs.lines[line]; last != nil {
		if now.Sub(last.written).Abs() < repeatAfter {
			last.dropped++
			return 0, false
		}
		dropped = last.dropped
	}

	if len(rs.lines) >= maxRepeated {
		clear(rs.lines)
	}
	rs.lines[line] = &repeatedLine{written: now}
	return dropped, true
}

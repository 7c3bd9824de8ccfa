package endpoint

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"chancery/audit"
)

func TestWatcherChecksWhatIsStale(t *testing.T) {
	_, put := Replace([]Endpoint{{Address: "www.example.internal:443"}}, "officer:ada", time.Now())
	stored, dialled := put.Results, 0
	w := &Watcher{
		Results: func(context.Context) ([]Result, error) { return stored, nil },
		Roots:   func() [][]byte { return nil },
		Write: func(_ context.Context, p ...audit.RowChange) error {
			stored = p[0].(Put).Results
			return nil
		},
		Dial: func(context.Context, string, string) (net.Conn, error) {
			dialled++
			return nil, errors.New("connection refused")
		},
	}

	if _, err := w.Findings(t.Context(), time.Now()); err != nil {
		t.Fatal(err)
	}
	if broken := w.Broken(); len(broken) != 0 {
		t.Errorf("broken before any check: %v", broken)
	}

	for _, step := range []struct {
		after time.Duration
		want  int
	}{{0, 1}, {Interval / 2, 1}, {Interval, 2}} {
		if err := w.refresh(t.Context(), time.Now().Add(step.after)); err != nil {
			t.Fatal(err)
		}
		if broken := w.Broken(); dialled != step.want || len(broken) != 1 || broken[0].Status != Unreachable {
			t.Errorf("after %v: %d connections, broken: %v", step.after, dialled, broken)
		}
	}
}

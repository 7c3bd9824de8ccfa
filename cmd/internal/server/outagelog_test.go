package server

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

func TestAnOutageIsLoggedOnceAMinute(t *testing.T) {
	var out strings.Builder
	handler := withoutRepeats(slog.New(slog.NewTextHandler(&out, nil))).With("node", "one").Handler()

	start := time.Unix(1790000000, 0)
	for second := range 90 {
		for message, err := range map[string]error{
			"retrying": fmt.Errorf("%w: attempt %d", audit.ErrUnavailable, second),
			"other":    errors.New("no outage"),
		} {
			r := slog.NewRecord(start.Add(time.Duration(second)*time.Second), slog.LevelError, message, 0)
			r.Add("err", err)
			if err := handler.Handle(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
	}

	expect.Equal(t, "the lines about the outage", strings.Count(out.String(), "msg=retrying"), 2)
	expect.Equal(t, "the other lines", strings.Count(out.String(), "msg=other"), 90)
	expect.Contains(t, "the log", out.String(), "repeated=59")
}

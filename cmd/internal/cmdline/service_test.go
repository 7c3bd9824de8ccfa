package cmdline_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"

	"chancery/cmd/internal/cmdline"
)

// logLines hands each line of a log to the test.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestAServiceOutlivesSIGHUPAndLogsWhyItStops(t *testing.T) {
	ctx, stop := cmdline.Context()
	defer stop()
	lines := make(logLines, 2)
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}

	err = cmdline.Service{Log: slog.New(slog.NewTextHandler(lines, nil))}.Run(ctx, func(ctx context.Context) error {
		if err := self.Signal(syscall.SIGHUP); err != nil {
			return err
		}
		if line := <-lines; !strings.Contains(line, "SIGHUP is ignored") || ctx.Err() != nil {
			t.Fatalf("after SIGHUP the log says %q and the context %v, want it to go on", line, ctx.Err())
		}

		if err := self.Signal(syscall.SIGTERM); err != nil {
			return err
		}
		<-ctx.Done()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	if line := <-lines; !strings.Contains(line, `msg=stopping cause="terminated`) {
		t.Errorf("after SIGTERM the log says %q, want the stop with its cause", line)
	}
}

func TestAServiceThatFailsReturnsItsError(t *testing.T) {
	lines := make(logLines, 1)
	failure := errors.New("the port is taken")

	err := cmdline.Service{Log: slog.New(slog.NewTextHandler(lines, nil))}.Run(t.Context(), func(context.Context) error { return failure })
	if !errors.Is(err, failure) || len(lines) > 0 {
		t.Errorf("Run = %v with %d lines in the log, want only %v", err, len(lines), failure)
	}
}

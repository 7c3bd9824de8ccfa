package cmdline

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// IgnoreHangups keeps SIGHUP from ending the [Context] of this process.
func IgnoreHangups() { signal.Ignore(syscall.SIGHUP) } // this undoes every earlier signal.Notify

// Service is a command that runs until it is told to stop. Operators and logrotate send SIGHUP to have a daemon reload, and no service
// manager restarts a daemon that then exits with 0. So a service outlives that signal, and logs why it stops.
type Service struct {
	Log *slog.Logger
	// EndsWithTerminal stops it when its terminal is closed, so that it does not linger on its ports. nohup prevents that.
	EndsWithTerminal bool
}

var errTerminalClosed = errors.New("its terminal was closed")

// Run calls serve, which must return when its context is done.
func (s Service) Run(ctx context.Context, serve func(context.Context) error) error {
	watchesTerminal := s.EndsWithTerminal && hasTerminal() && !signal.Ignored(syscall.SIGHUP)

	IgnoreHangups()
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer IgnoreHangups()

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	var watcher sync.WaitGroup
	watcher.Go(func() {
		for {
			select {
			case <-hangups:
				if watchesTerminal && !hasTerminal() {
					stop(errTerminalClosed)
					continue
				}
				s.Log.Warn("SIGHUP is ignored: there is no reload, so restart to apply changed settings")
			case <-ctx.Done():
				// If serve has returned on its own, the program prints its error.
				if cause := context.Cause(ctx); cause != errReturned {
					s.Log.Warn("stopping", "cause", cause)
				}
				return
			}
		}
	})

	err := serve(ctx)
	stop(errReturned)
	watcher.Wait()
	return err
}

var errReturned = errors.New("the service has returned")

// hasTerminal reports whether the process has a controlling terminal, which it loses in a hangup (POSIX.1-2024 §11.1.3).
func hasTerminal() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	terminal.Close()
	return true
}

package server

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

type headReader struct {
	audit.Reader
	silent bool
}

func (r headReader) Head(ctx context.Context) (audit.Head, error) {
	if r.silent {
		<-ctx.Done()
	}
	return audit.Head{}, ctx.Err()
}

func TestStopWaitsOnlyWhileTheDatabaseAnswers(t *testing.T) {
	const slowStop = time.Minute
	for name, c := range map[string]struct {
		silent bool
		err    error
		after  time.Duration
	}{
		"a silent database":       {silent: true, err: errSilentDatabase, after: 11 * time.Second}, // systemd waits for 15
		"a database that answers": {after: slowStop},
	} {
		synctest.Test(t, func(t *testing.T) {
			stopped, stop := context.WithCancel(t.Context())
			stop()

			began := time.Now()
			err := runUntilStopped(stopped, headReader{silent: c.silent}, func() error {
				select {
				case <-time.After(slowStop):
				case <-t.Context().Done():
				}
				return nil
			})
			expect.ErrorIs(t, "stopping with "+name, err, c.err)
			expect.Equal(t, "the time to stop with "+name, time.Since(began), c.after)
		})
	}
}

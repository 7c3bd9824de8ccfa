package server

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"

	"chancery/dbstore"
)

const (
	awaitPause = time.Second
	awaitTold  = time.Minute // how often the log says that startup is waiting
)

// startWithRetry starts a server, and retries for as long as its database is unavailable: after a power cut it may come up
// later. Any other error aborts the start.
func (s *server) startWithRetry(ctx context.Context, start func(context.Context) error) error {
	var told time.Time
	for {
		err := start(ctx)
		if err == nil || !dbstore.IsTransient(err) || ctx.Err() != nil {
			return err
		}
		if cerr := s.close(); cerr != nil {
			return errors.Join(err, cerr)
		}
		if time.Since(told) >= awaitTold {
			told = time.Now()
			s.log.Warn("the database is unavailable; startup is waiting for it", "err", err)
		}
		notify("EXTEND_TIMEOUT_USEC=30000000\nSTATUS=waiting for the database")
		select {
		case <-ctx.Done():
			return err
		case <-time.After(awaitPause):
		}
	}
}

// notify reports startup progress to systemd (sd_notify(3)).
func notify(state string) {
	addr := os.Getenv("NOTIFY_SOCKET")
	if addr == "" {
		return
	}
	if c, err := net.Dial("unixgram", filepath.Clean(addr)); err == nil {
		_, _ = c.Write([]byte(state))
		c.Close()
	}
}

// notifyReady tells systemd that the server is ready (sd_notify(3)); without systemd it does nothing.
func notifyReady() { notify("READY=1\nSTATUS=serving") }

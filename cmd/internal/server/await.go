package server

import (
	"context"
	"errors"
	"time"

	"chancery/dbstore"
	"chancery/hsmstore/protocol"
	"chancery/internal/systemd"
)

const (
	awaitPause = time.Second
	awaitTold  = time.Minute // how often the log says that startup is waiting
)

// awaitDatabase opens a CA for serving, and retries for as long as its database is unavailable: after a power cut it may come up later. Any
// other error aborts the start.
func (n *node) awaitDatabase(ctx context.Context, open func(context.Context) (*openCA, error)) (*openCA, error) {
	n.becomeServer()

	var told time.Time
	for {
		opened, err := open(ctx)
		if err == nil || !dbstore.IsTransient(err) || ctx.Err() != nil {
			return opened, err
		}

		if time.Since(told) >= awaitTold {
			told = time.Now()
			n.log.Warn(whatIsUnavailable(err)+" is unavailable; startup is waiting for it", "err", err)
		}
		systemd.Notify("EXTEND_TIMEOUT_USEC=30000000\nSTATUS=waiting for " + whatIsUnavailable(err))
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(awaitPause):
		}
	}
}

// notifyReady tells systemd that the server is ready (sd_notify(3)); without systemd it does nothing.
func notifyReady() { systemd.Notify("READY=1\nSTATUS=serving") }

// whatIsUnavailable tells the database from a signer that hangs, whose timeout is of the same kind.
func whatIsUnavailable(err error) string {
	if errors.Is(err, protocol.ErrSigner) {
		return "the signer"
	}
	return "the database"
}

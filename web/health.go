package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery/api"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/web/problem"
)

const (
	readyFor     = time.Second // one check serves everyone who asks within it
	readyTimeout = 4 * time.Second
)

// readiness caches the last result of a check. It runs one check at a time, however many ask; a check that hangs, as a database may, counts
// as a result too.
type readiness struct {
	check func(context.Context) error
	// doubted is set when a request failed for lack of the audit log or an HSM, so a cached "ready" no longer counts. It is not under mu,
	// which a hanging check holds for seconds.
	doubted atomic.Bool

	mu      sync.Mutex
	at      time.Time
	err     error
	running chan error // of the running check; nil: none
}

func (r *readiness) status(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	stale := r.doubted.Swap(false) && r.err == nil
	if !stale && !r.at.IsZero() && time.Since(r.at) < readyFor {
		return r.err
	}

	if r.running != nil {
		select {
		case <-r.running: // too late to be used
		default:
			return r.answer(errHangs)
		}
	}

	r.running = make(chan error, 1)

	// Not the caller's cancellation: the result is shared.
	go func(ctx context.Context, answer chan<- error) {
		ctx, cancel := context.WithTimeout(ctx, readyTimeout)
		defer cancel()
		defer func() {
			if v := recover(); v != nil {
				answer <- fmt.Errorf("the check panicked: %v", v)
			}
		}()
		answer <- r.check(ctx)
	}(context.WithoutCancel(ctx), r.running)

	select {
	case err := <-r.running:
		r.running = nil
		return r.answer(err)
	case <-time.After(readyTimeout + readyTimeout/10): // the check's own error is better
		return r.answer(errHangs)
	}
}

var errHangs = fmt.Errorf("%w: the database does not answer", audit.ErrUnavailable)

func (r *readiness) answer(err error) error {
	r.at, r.err = time.Now(), err
	return err
}

// Ready returns nil while /readyz answers 200. Anyone may cause a call: they share one check.
func (s *Server) Ready(ctx context.Context) error { return s.ready.status(ctx) }

// healthz handles GET /healthz: the process is alive and responding.
func (s *Server) healthz(c Context) error {
	c.Response().Header().Set("Cache-Control", "no-store")
	return c.String(http.StatusOK, "ok\n")
}

// readyz handles GET /readyz: the server can sign and commit; alarms appear in the following lines. Whatever else goes wrong
// in the check is "not ready", too.
//
// Anyone can learn here that some key cannot be used, though not which key. A program that reaches its key's per_hour raises that alarm
// too.
func (s *Server) readyz(c Context) error {
	err := s.ready.status(c.Request().Context())
	if err == nil {
		c.Response().Header().Set("Cache-Control", "no-store")
		var text strings.Builder
		text.WriteString("ready\n")
		for _, f := range s.findings(c) {
			text.WriteString("alarm: " + f.Text + "\n")
		}
		return c.String(http.StatusOK, text.String())
	}

	p := problem.For(err)
	if p.Slug == problem.Internal {
		s.site.Log.Error("readiness check failed", "id", RequestID(c), "err", err)
		p = problem.New(problem.NotReady, "the check failed; the log has the cause under the \"instance\" ID of this error")
	}
	p.Slug = problem.NotReady

	if p.Part == "" {
		p.Part = partOf(err)
	}
	p.Findings = s.findings(c)
	return p
}

// findingsTime is how long /readyz waits for the findings to be brought up to date; load balancers give up after a second.
const findingsTime = 500 * time.Millisecond

func (s *Server) findings(c Context) []api.Finding {
	if s.cfg.Findings == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.Request().Context(), findingsTime)
	defer cancel()
	return s.cfg.Findings(ctx)
}

// partOf names the part of the server that an error of a lower layer comes from.
func partOf(err error) string {
	switch is := func(target error) bool { return errors.Is(err, target) }; {
	case slices.ContainsFunc([]error{audit.ErrUnavailable, audit.ErrBusy, audit.ErrTampered, audit.ErrSchema}, is):
		return "ledger"
	case slices.ContainsFunc([]error{
		hsmstore.ErrUnavailable, hsmstore.ErrBusy, hsmstore.ErrPIN, hsmstore.ErrToken, hsmstore.ErrModule, hsmstore.ErrNoKey,
		hsmstore.ErrClosed,
	}, is):
		return "hsm"
	}
	return ""
}

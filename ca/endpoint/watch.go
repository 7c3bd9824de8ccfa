package endpoint

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// Interval is how often the server checks the list.
const Interval = time.Hour

// ErrChecking says that this node is checking the list already.
var ErrChecking = errors.New("the endpoints are being checked")

// Watcher checks the server's list of endpoints regularly, and keeps the latest findings in memory.
type Watcher struct {
	// Results returns the list with its last results.
	Results func(ctx context.Context) ([]Result, error)
	// Certificate finds a certificate by its bytes, or refuses with refusal.NotFound.
	Certificate func(ctx context.Context, der []byte) (*ca.Certificate, error)
	Roots       func() [][]byte
	Write       func(ctx context.Context, p ...audit.RowChange) error
	Dial        Dial // must refuse the addresses that the server may not reach

	checking sync.Mutex
	latest   atomic.Pointer[[]Finding]
}

// Findings evaluates the last results. It connects to nothing.
func (w *Watcher) Findings(ctx context.Context, now time.Time) ([]Finding, error) {
	results, err := w.Results(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the results of endpoints: %w", err)
	}

	found, err := Assess(results, now, certfile.PoolOf(w.Roots()), func(x *x509.Certificate) (Record, error) {
		c, err := w.Certificate(ctx, x.Raw)
		if refusal.Is(err, refusal.NotFound) {
			return Record{}, nil
		}
		if err != nil {
			return Record{}, err
		}
		return Record{Ours: true, Revoked: c.Revoked != nil || c.Cut, Renewed: c.Renewed, Requester: c.Requester, Issuers: c.Chain}, nil
	})
	if err != nil {
		return nil, err
	}
	w.latest.Store(&found)
	return found, nil
}

// Broken returns the endpoints whose clients fail, according to the last call of [Watcher.Findings].
func (w *Watcher) Broken() []Finding {
	latest := w.latest.Load()
	if latest == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(*latest), func(f Finding) bool { return !f.Status.Broken() || f.Problem == unchecked })
}

// Check asks each endpoint of the list for its certificate, and stores the results. Errors: [ErrChecking].
func (w *Watcher) Check(ctx context.Context) error {
	if !w.checking.TryLock() {
		return ErrChecking
	}
	defer w.checking.Unlock()

	results, err := w.Results(ctx)
	if err != nil {
		return fmt.Errorf("reading the list of endpoints: %w", err)
	}

	var list []Endpoint
	for _, r := range results {
		list = append(list, r.Endpoint)
	}

	// The results of a check that was cancelled are not stored, because they would blame the endpoints for it.
	results = Check(ctx, w.Dial, list)
	if err := ctx.Err(); err != nil {
		return err
	}

	return w.Write(ctx, Put{Results: results})
}

// Run evaluates the results every minute, so that a revocation shows without a new connection, until ctx is done.
func (w *Watcher) Run(ctx context.Context, log *slog.Logger) error {
	tick := time.NewTicker(time.Minute)
	defer tick.Stop()

	for {
		if err := w.refresh(ctx, time.Now()); err != nil && ctx.Err() == nil {
			log.Warn("the endpoints could not be checked", "err", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// refresh checks the list if a result is too old. Results are in the database, so the node that comes first checks for all.
func (w *Watcher) refresh(ctx context.Context, now time.Time) error {
	found, err := w.Findings(ctx, now)
	if err != nil {
		return err
	}
	due := func(f Finding) bool { return now.Sub(f.At).Abs() >= Interval || f.Problem == unchecked }
	if !slices.ContainsFunc(found, due) {
		return nil
	}

	err = w.Check(ctx)
	if errors.Is(err, ErrChecking) {
		return nil
	}
	if err != nil {
		return err
	}

	_, err = w.Findings(ctx, now)
	return err
}

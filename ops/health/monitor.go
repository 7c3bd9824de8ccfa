package health

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/feature/healthcheck"
)

// Sources are where a [Monitor] gets its facts; [Parts] is the running server.
type Sources interface {
	// Live does not wait. Unless all is set, it may leave out what readiness does not depend on.
	Live(all bool) Live
	Probe(ctx context.Context) Probed
	// Stored is called by one goroutine at a time.
	Stored(ctx context.Context) (Stored, error)
}

// Monitor makes the reports of one node. It is safe for concurrent use. However many ask, it reads the database once at a time, and nobody
// waits long for a database that hangs.
type Monitor struct {
	// OnReport is called with each new report, also concurrently. It may be nil, and must be set before the first report.
	OnReport func(*Report)

	node    string
	sources Sources

	mu      sync.Mutex
	reading *reading // the newest, which may be finished
	probed  Probed
	stored  Stored // of the last reading that succeeded
	unread  error  // of the last reading
	recent  *Report
	took    time.Duration // to make it
}

// reading is one visit to disks and database.
type reading struct {
	begun     time.Time
	done      chan struct{}
	roundTrip atomic.Int64 // how long its test write took, if that has succeeded
}

const (
	readTime     = 10 * time.Second // for a reading to finish
	patience     = 4 * time.Second  // for a caller to wait for it
	lostPatience = time.Second      // the same, after a reading has failed
	storedFor    = 10 * time.Second // in [Monitor.Recent]
)

// readingTrips is more than the round trips of a reading.
const readingTrips = 64

var errHangs = fmt.Errorf("%w: the database does not answer", audit.ErrUnavailable)

// New returns the monitor of a node.
func New(node string, sources Sources) *Monitor { return &Monitor{node: node, sources: sources} }

// Unready returns why this node can sign nothing now, or nil. It writes to the database, but reads nothing from it.
func (m *Monitor) Unready(ctx context.Context) *healthcheck.Finding {
	j := newEvaluation(&Facts{Probed: m.sources.Probe(ctx), Live: m.sources.Live(false)})
	serverChecks{j}.readiness()
	if len(j.report.Findings) == 0 {
		return nil
	}
	return &j.report.Findings[0]
}

// Report returns the health as of now. If ctx ends first, it uses what the database gave last.
func (m *Monitor) Report(ctx context.Context) *Report {
	asked := time.Now()
	return m.report(ctx, func(begun time.Time) bool { return !begun.Before(asked) })
}

// Recent is [Monitor.Report] for callers who ask often or are anonymous. Facts from the database may be ten seconds old. The rest is reused
// just long enough that evaluation takes a tenth of one core at most.
func (m *Monitor) Recent(ctx context.Context) *Report {
	m.mu.Lock()
	r, took := m.recent, m.took
	m.mu.Unlock()
	if r != nil && younger(r.At, min(10*took, time.Second)) {
		return r
	}
	asked := time.Now()
	return m.report(ctx, func(begun time.Time) bool { return !begun.Before(asked) || younger(begun, storedFor) })
}

// Run keeps the facts from the database at most a minute old, for the reports during an outage, until ctx is done.
func (m *Monitor) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Minute):
			m.Recent(ctx)
		}
	}
}

// younger reports whether less than d has passed since t, and the clock has not been set by more than that.
func younger(t time.Time, d time.Duration) bool {
	return time.Since(t) < d && time.Since(t.Round(0)).Abs() < d
}

func (m *Monitor) report(ctx context.Context, recentEnough func(begun time.Time) bool) *Report {
	hangs := m.await(ctx, recentEnough)

	m.mu.Lock()
	f := &Facts{Now: time.Now(), Node: m.node, Probed: m.probed, Stored: m.stored, Unread: m.unread}
	m.mu.Unlock()
	if hangs {
		f.Unwritten, f.Unread = errHangs, errHangs
	}
	f.Live = m.sources.Live(true)
	r := Evaluate(f)

	m.mu.Lock()
	m.recent, m.took = r, time.Since(f.Now)
	m.mu.Unlock()

	if m.OnReport != nil {
		m.OnReport(r)
	}
	return r
}

// await returns when a reading that is recent enough has finished, when a reading takes too long, or when ctx ends.
func (m *Monitor) await(ctx context.Context, recentEnough func(begun time.Time) bool) (hangs bool) {
	for {
		m.mu.Lock()
		if r := m.reading; r == nil || r.finished() && !recentEnough(r.begun) {
			m.reading = &reading{begun: time.Now(), done: make(chan struct{})}
			go m.read(context.WithoutCancel(ctx), m.reading)
		}

		r, wait := m.reading, patience
		if m.unread != nil {
			wait = lostPatience
		}
		m.mu.Unlock()

		// A distant database needs longer.
		over := r.await(ctx, wait)
		if !over {
			over = r.await(ctx, min(readingTrips*time.Duration(r.roundTrip.Load()), readTime))
		}
		if ctx.Err() != nil {
			return false
		}
		if !over {
			return true
		}

		if recentEnough(r.begun) {
			return false
		}
	}
}

// await reports whether the reading has finished, at the latest when it is that old.
func (r *reading) await(ctx context.Context, age time.Duration) bool {
	select {
	case <-r.done:
	case <-ctx.Done():
	case <-time.After(age - time.Since(r.begun)):
	}
	return r.finished()
}

func (r *reading) finished() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

func (m *Monitor) read(ctx context.Context, r *reading) {
	defer close(r.done)

	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()

	probed := m.sources.Probe(ctx)
	if probed.Unwritten == nil {
		r.roundTrip.Store(int64(time.Since(r.begun)))
	}
	stored, err := m.sources.Stored(ctx)

	m.mu.Lock()
	defer m.mu.Unlock()

	m.probed, m.unread = probed, err
	if err == nil {
		m.stored = stored
	}
}

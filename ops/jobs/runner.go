package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"chancery/audit"
)

// Handler runs the jobs of one kind.
type Handler struct {
	// Do runs a job. It must tolerate being called again for a job that was done, and return soon after ctx is done: then another node may
	// have the job. After an error the job is retried.
	Do          func(ctx context.Context, j Job) error
	MaxAttempts int                             // 0: 16, about two days
	Lease       time.Duration                   // 0: one minute
	Wait        func(attempt int) time.Duration // before the next attempt; nil: [Backoff]
	Parallel    int                             // at the same time on this node; 0: 8
}

// Config of a [Runner].
type Config struct {
	Ledger  Writer
	Storage Storage
	Node    string // node_id
	Log     *slog.Logger
	Now     func() time.Time // nil: time.Now
	Poll    time.Duration    // how often to poll for other nodes' jobs; 0: 2 s
	// GaveUp returns the row changes to commit when a job fails permanently; nil: nothing.
	GaveUp func(j Job, why string) []audit.RowChange
}

// Writer makes row changes durable; [audit.Ledger] implements it.
type Writer interface {
	Write(ctx context.Context, p ...audit.RowChange) error
}

// How long finished jobs are kept. During that time a second job with the same key is ignored.
const (
	keepDone   = 45 * 24 * time.Hour
	keepFailed = 90 * 24 * time.Hour
	sweepEvery = time.Hour
)

// Runner claims jobs and runs them.
type Runner struct {
	cfg      Config
	handlers map[string]Handler
	woken    chan struct{}

	mu      sync.Mutex
	running map[string]int // by kind
	work    sync.WaitGroup
}

// New makes a runner; jobs run while [Runner.Run] does.
func New(cfg Config) *Runner {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Poll == 0 {
		cfg.Poll = 2 * time.Second
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	return &Runner{cfg: cfg, handlers: map[string]Handler{}, woken: make(chan struct{}, 1), running: map[string]int{}}
}

// Handle registers the handler for a kind of job. It is called before Run.
func (r *Runner) Handle(kind string, h Handler) {
	if h.MaxAttempts == 0 {
		h.MaxAttempts = 16
	}
	if h.Lease == 0 {
		h.Lease = time.Minute
	}

	if h.Wait == nil {
		h.Wait = Backoff
	}
	if h.Parallel == 0 {
		h.Parallel = 8
	}
	r.handlers[kind] = h
}

// Put makes a row change that asks for a job now. This node sees it as soon as it commits.
func (r *Runner) Put(kind, key string, payload []byte) Put {
	return Put{Kind: kind, Key: key, Payload: payload, RunAt: r.cfg.Now(), wake: r.wake}
}

// Again is [Runner.Put] for a job that is to run once more if it already exists.
func (r *Runner) Again(kind, key string, payload []byte) Put {
	p := r.Put(kind, key, payload)
	p.Again = true
	return p
}

// Resume is for the start of a node, and for a kind whose keys begin with a target's name and a slash. The configuration may have been
// corrected, so jobs that have failed are tried at once, and the jobs of targets that were removed are dropped.
//
// Only a node that starts may drop jobs, because it has the newest configuration. A running node may just not know a new target yet.
func (r *Runner) Resume(ctx context.Context, kind string, targets []string) error {
	var dropped int64
	if err := r.cfg.Ledger.Write(ctx, Resume{Kind: kind, Targets: targets, At: r.cfg.Now(), Dropped: &dropped}); err != nil {
		return fmt.Errorf("resuming the jobs of kind %s: %w", kind, err)
	}

	if dropped > 0 {
		r.cfg.Log.Info("jobs were dropped, because their targets are no longer in the configuration file", "kind", kind, "jobs", dropped)
	}
	return nil
}

func (r *Runner) wake() {
	select {
	case r.woken <- struct{}{}:
	default:
	}
}

// Backoff waits 5 s, 20 s, 80 s … 6 h, ±25 %.
func Backoff(attempt int) time.Duration {
	d := 5 * time.Second << min(2*(attempt-1), 14)
	return Jitter(min(d, 6*time.Hour))
}

// Jitter returns d ±25 %, so that jobs that failed together are not retried together.
func Jitter(d time.Duration) time.Duration {
	return d - d/4 + rand.N(d/2+1)
}

// Run claims jobs until ctx is done. Jobs still running then are released.
func (r *Runner) Run(ctx context.Context) error {
	defer r.work.Wait()

	var swept time.Time
	for {
		for _, kind := range slices.Sorted(maps.Keys(r.handlers)) {
			if err := r.claimDue(ctx, kind); err != nil && ctx.Err() == nil {
				r.cfg.Log.Warn("jobs cannot be claimed; they remain queued", "kind", kind, "err", err)
			}
		}

		if now := r.cfg.Now(); now.Sub(swept) >= sweepEvery && ctx.Err() == nil {
			if err := r.cfg.Ledger.Write(ctx, Sweep{Done: now.Add(-keepDone), Failed: now.Add(-keepFailed)}); err == nil {
				swept = now
			}
		}

		select {
		case <-ctx.Done():
			return nil
		case <-r.woken:
		case <-time.After(Jitter(r.cfg.Poll)):
		}
	}
}

// claimDue claims the due jobs of a kind, as many as may run.
func (r *Runner) claimDue(ctx context.Context, kind string) error {
	h := r.handlers[kind]
	r.mu.Lock()
	free := h.Parallel - r.running[kind]
	r.mu.Unlock()
	if free == 0 {
		return nil // the next job to finish wakes us
	}

	due, err := r.cfg.Storage.DueJobs(ctx, kind, r.cfg.Now(), free)
	if err != nil {
		return err
	}

	for _, j := range due {
		taken, until := false, r.cfg.Now().Add(h.Lease)
		if err := r.cfg.Ledger.Write(ctx, Claim{Job: j, Node: r.cfg.Node, Until: until, Taken: &taken}); err != nil {
			return err
		}
		if !taken {
			continue
		}
		j.Claims, j.Attempts, j.RunAt = j.Claims+1, j.Attempts+1, until

		r.mu.Lock()
		r.running[kind]++
		r.mu.Unlock()

		r.work.Go(func() {
			r.runJob(ctx, h, j)
			r.mu.Lock()
			r.running[kind]--
			r.mu.Unlock()
			r.wake()
		})
	}

	return nil
}

// runJob runs one job and records its outcome. If that cannot be recorded, the job runs again when the lease expires.
func (r *Runner) runJob(ctx context.Context, h Handler, j Job) {
	err := errors.New("every node that began it ended before it was done")
	if j.Attempts <= h.MaxAttempts {
		err = r.attempt(ctx, h, j)
	}

	now := r.cfg.Now()
	var result []audit.RowChange
	switch {
	case err == nil:
		result = []audit.RowChange{Finish{Job: j, At: now}}
	case ctx.Err() != nil:
		result = []audit.RowChange{Retry{Job: j, At: now, RunAt: now, Error: text(err), Free: true}}
	case j.Attempts >= h.MaxAttempts:
		r.cfg.Log.Error("ALARM: a job failed permanently", "kind", j.Kind, "job", j.Key, "attempts", j.Attempts, "err", err)
		result = []audit.RowChange{GiveUp{Job: j, At: now, Error: text(err)}}
		if r.cfg.GaveUp != nil {
			result = append(result, r.cfg.GaveUp(j, text(err))...)
		}
	default:
		wait := h.Wait(j.Attempts)
		r.cfg.Log.Warn("a job failed and will be retried",
			"kind", j.Kind, "job", j.Key, "attempt", j.Attempts, "again_in", wait.Round(time.Second), "err", err)
		result = []audit.RowChange{Retry{Job: j, At: now, RunAt: now.Add(wait), Error: text(err)}}
	}

	write, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.Lease/2)
	defer cancel()

	if err := r.cfg.Ledger.Write(write, result...); err != nil {
		r.cfg.Log.Warn("a job's completion cannot be recorded; it will run again", "kind", j.Kind, "job", j.Key, "err", err)
	}
}

func text(err error) string { return audit.Text(err.Error(), 500) }

// attempt calls the handler and renews the lease while it works. If the lease cannot be renewed, the work is cancelled before
// it expires.
func (r *Runner) attempt(ctx context.Context, h Handler, j Job) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	end := time.AfterFunc(h.Lease*2/3, cancel)
	renewing := make(chan struct{})
	go func() {
		defer close(renewing)

		tick := time.NewTicker(h.Lease / 3)
		defer tick.Stop()

		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				held := false
				err := r.cfg.Ledger.Write(ctx, Renew{Job: j, Until: r.cfg.Now().Add(h.Lease), Held: &held})
				switch {
				case err == nil && !held: // this process was suspended, and another node has the job
					cancel()
				case err == nil && end.Stop():
					end.Reset(h.Lease * 2 / 3)
				}
			}
		}
	}()

	defer func() {
		cancel()
		<-renewing
		end.Stop()
		if p := recover(); p != nil { // one job must not crash the server
			r.cfg.Log.Error("ALARM: a job panicked", "kind", j.Kind, "job", j.Key, "panic", p, "stack", string(debug.Stack()))
			err = fmt.Errorf("it panicked: %v", p)
		}
	}()

	return h.Do(ctx, j)
}

// Counts returns how many jobs there are.
func (r *Runner) Counts(ctx context.Context) ([]Count, error) { return r.cfg.Storage.CountJobs(ctx) }

package publish

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/big"
	"slices"
	"strings"
	"sync"
	"time"

	"chancery/audit"
	"chancery/internal/certfile"
	"chancery/ops/jobs"
)

// JobKind is the kind of the jobs that publish.
const JobKind = "publish"

// File is something that an issuer publishes.
type File struct {
	Name  string // relative, e.g. issuing.crl
	Bytes []byte // DER of a CRL
}

// Target is a place that serves files to others.
type Target interface {
	// Put stores a file atomically.
	Put(ctx context.Context, f File) error
	// Get reads what is there, or returns [ErrNothing].
	Get(ctx context.Context, name string) ([]byte, error)
}

// ErrNothing means that there is no such file, or the target does not let it be read.
var ErrNothing = errors.New("nothing there")

// Config of a [Publisher].
type Config struct {
	Targets map[string]Target // by name
	Jobs    *jobs.Runner
	Ledger  jobs.Writer
	// Groups names what is published; the files of a group change together.
	Groups func(ctx context.Context) ([]string, error)
	// Files are the newest files of a group.
	Files func(ctx context.Context, group string) ([]File, error)
	Log   *slog.Logger
}

// Publisher sends files to targets.
type Publisher struct {
	cfg Config

	mu       sync.Mutex
	sent     map[string][32]byte // SHA-256 of what this node sent last, by target and file
	failures map[string]error    // of this node's last attempt, by the job's key
}

// maxWait is the longest time between two attempts: a CRL with a revocation must not wait here for hours after its target has
// come back.
const maxWait = 5 * time.Minute

// New registers the handler for the jobs that publish.
func New(cfg Config) *Publisher {
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}

	p := &Publisher{cfg: cfg, sent: map[string][32]byte{}, failures: map[string]error{}}
	cfg.Jobs.Handle(JobKind, jobs.Handler{
		Do:          p.run,
		MaxAttempts: 60,
		Lease:       2 * time.Minute,
		Wait:        func(n int) time.Duration { return min(jobs.Backoff(n), jobs.Jitter(maxWait)) },
	})

	return p
}

// Changed returns the row changes that commit with a new file of a group.
func (p *Publisher) Changed(group string) (out []audit.RowChange) {
	for name := range p.cfg.Targets {
		out = append(out, p.cfg.Jobs.Again(JobKind, name+"/"+group, []byte(name)))
	}
	return out
}

// Start has everything sent once: a target may be new, or may have lost what it had. What waits for a target that was removed is
// dropped.
func (p *Publisher) Start(ctx context.Context) error {
	if err := p.cfg.Jobs.Resume(ctx, JobKind, slices.Collect(maps.Keys(p.cfg.Targets))); err != nil {
		return err
	}
	if len(p.cfg.Targets) == 0 {
		return nil
	}

	all, err := p.cfg.Groups(ctx)
	if err != nil {
		return err
	}

	var write []audit.RowChange
	for _, group := range all {
		write = append(write, p.Changed(group)...)
	}

	return p.cfg.Ledger.Write(ctx, write...)
}

// Failures returns why the last attempts of this node have failed, by the keys of their jobs. p may be nil.
func (p *Publisher) Failures() map[string]error {
	if p == nil {
		return nil
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.failures)
}

// run is a job.
func (p *Publisher) run(ctx context.Context, j jobs.Job) error {
	err := p.sendGroup(ctx, j)

	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		delete(p.failures, j.Key)
	} else {
		p.failures[j.Key] = err
	}
	return err
}

// sendGroup sends what the job's target does not have yet.
func (p *Publisher) sendGroup(ctx context.Context, j jobs.Job) error {
	name := string(j.Payload)
	target, ok := p.cfg.Targets[name]
	if !ok {
		return fmt.Errorf("publish.targets names no %q", name)
	}

	group, ok := strings.CutPrefix(j.Key, name+"/")
	if !ok {
		return fmt.Errorf("the job %q names nothing that is published", j.Key)
	}

	files, err := p.cfg.Files(ctx, group)
	if err != nil {
		return err
	}

	for _, f := range files {
		if err := p.send(ctx, name, target, f); err != nil {
			return fmt.Errorf("%s to %s: %w", f.Name, name, err)
		}
	}

	return nil
}

func (p *Publisher) send(ctx context.Context, name string, target Target, f File) error {
	key, sum := name+"/"+f.Name, sha256.Sum256(f.Bytes)
	p.mu.Lock()
	last, known := p.sent[key]
	p.mu.Unlock()
	if known && last == sum {
		return nil
	}

	if !known { // other nodes, or this one before a restart, may have sent more than is here
		there, err := target.Get(ctx, f.Name)
		if err != nil && !errors.Is(err, ErrNothing) {
			return err
		}
		if err == nil {
			if err := checkNotOlder(there, f.Bytes); err != nil {
				return err
			}
		}
	}

	if err := target.Put(ctx, f); err != nil {
		return err
	}

	p.mu.Lock()
	p.sent[key] = sum
	p.mu.Unlock()
	p.cfg.Log.Info("published", "target", name, "file", f.Name)
	return nil
}

// checkNotOlder refuses to put a CRL over a CRL of the same issuer that has a higher number (RFC 5280 §5.2.3): then this database is out of
// date.
func checkNotOlder(there, ours []byte) error {
	old, err := certfile.ParseCRL(there)
	if err != nil {
		return nil // an error page, or something damaged
	}

	crl, err := certfile.ParseCRL(ours)
	if err != nil {
		return err
	}
	if string(old.RawIssuer) == string(crl.RawIssuer) && number(old).Cmp(number(crl)) > 0 {
		return fmt.Errorf(
			"CRL %s is already published, the newest here is %s: an older CRL never replaces a newer one; "+
				"is this an old copy of the database?",
			number(old), number(crl))
	}

	return nil
}

func number(l *x509.RevocationList) *big.Int {
	if l.Number == nil {
		return new(big.Int)
	}
	return l.Number
}

package jobs

import (
	"context"
	"time"
)

// State of a job.
type State int

// The states, as they appear in the database.
const (
	Waiting State = 0 // or running, if a node has claimed it
	Done    State = 1
	Failed  State = 2 // too many attempts; not retried
)

// Job is a row.
type Job struct {
	Kind     string
	Key      string // unique among the jobs of its kind
	Payload  []byte
	RunAt    time.Time // when the job is due; if running: when its lease expires
	Attempts int       // attempts started
	Claims   int64     // number of claims by any node; the last claimant owns the job
	Puts     int64     // how often it was asked for, see Put.Again
	Error    string    // why the last attempt failed, on any node
}

// Persistent is the number of failed attempts that is worth a warning. Beyond it, an attempt that is made before its time does not
// count: otherwise many new CRLs, or restarts, would use up in minutes the attempts that are meant for hours.
const Persistent = 3

// Put enqueues a job. If there is a job of that kind and key already, nothing happens; with Again it runs once more: at once, however often
// it has failed, or after the current run if there is one.
type Put struct {
	Kind, Key string
	Payload   []byte
	RunAt     time.Time
	Again     bool

	wake func()
}

// Committed implements [audit.Committed]: this node checks for work immediately.
func (p Put) Committed() {
	if p.wake != nil {
		p.wake()
	}
}

// What a [Runner] changes. A change of one job does nothing if another node has claimed that job meanwhile: this is not
// an error, which would roll back other writes in the same batch.
type (
	// Claim takes a job for a node; Taken reports whether it got it.
	Claim struct {
		Job   Job
		Node  string
		Until time.Time
		Taken *bool
	}
	// Renew extends a lease; Held reports whether the node still had it.
	Renew struct {
		Job   Job
		Until time.Time
		Held  *bool
	}
	// Finish ends a job; if it was asked for again meanwhile, it is due at once.
	Finish struct {
		Job Job
		At  time.Time
	}
	// Retry releases a job until RunAt; if it was asked for again meanwhile, it is due at once. Free does not count the attempt:
	// the node stopped.
	Retry struct {
		Job   Job
		At    time.Time
		RunAt time.Time
		Error string
		Free  bool
	}
	// GiveUp marks a job as permanently failed.
	GiveUp struct {
		Job   Job
		At    time.Time
		Error string
	}
	// Resume makes the waiting jobs of a kind due, and ends the jobs that are for none of the targets; Dropped reports how many.
	Resume struct {
		Kind    string
		Targets []string
		At      time.Time
		Dropped *int64
	}
	// Sweep deletes jobs that ended before these times.
	Sweep struct{ Done, Failed time.Time }
)

func (Put) RowChange()    {}
func (Claim) RowChange()  {}
func (Renew) RowChange()  {}
func (Finish) RowChange() {}
func (Retry) RowChange()  {}
func (GiveUp) RowChange() {}
func (Resume) RowChange() {}
func (Sweep) RowChange()  {}

// Count is how many jobs of a kind there are.
type Count struct {
	Kind   string
	State  State
	Active bool // a node has claimed the jobs
	N      int
}

// Storage reads the rows that the row changes of this package have committed.
type Storage interface {
	// DueJobs returns waiting jobs of a kind whose time has come, the most overdue first.
	DueJobs(ctx context.Context, kind string, at time.Time, limit int) ([]Job, error)
	CountJobs(ctx context.Context) ([]Count, error)
}

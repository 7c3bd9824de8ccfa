package services

import (
	"context"
	"io"

	"chancery/api"
	"chancery/audit"
	"chancery/ops/health"
)

// Recorder writes the audit log.
type Recorder interface {
	// Head returns the last committed head.
	Head() audit.Head
	Append(ctx context.Context, e audit.Entry, p ...audit.RowChange) (audit.Appended, error)
	// Session records a sign-in or sign-out. Nobody is signed in before it returns nil.
	Session(ctx context.Context, s audit.Session) error
	// Refused counts a refused attempt. It neither waits nor fails.
	Refused(audit.Refusal)
}

// Entries reads the audit log.
type Entries interface {
	// Leaves calls fn for the leaves from..to-1 in order.
	Leaves(ctx context.Context, from, to uint64, fn func(index uint64, leaf []byte) error) error
}

// Intents finds the entry that closes an intent. Errors: audit.ErrNotFound.
type Intents interface {
	Closing(ctx context.Context, intent uint64) (uint64, error)
}

// AuditLog searches the audit log and proves its entries.
type AuditLog interface {
	// Checkpoint returns the newest signed checkpoint (C2SP tlog-checkpoint), or audit.ErrNotFound before the first.
	Checkpoint(ctx context.Context) (string, error)
	// CosignedProof returns the inclusion proof of a leaf (C2SP tlog-proof), or audit.ErrNotFound while no checkpoint covers it.
	CosignedProof(ctx context.Context, index uint64) ([]byte, error)
	// FindQuickly looks for operations below an index, newest first, as long as a page may take.
	FindQuickly(ctx context.Context, below uint64, f audit.Filter, limit int) (audit.FoundPage, error)
	// Bundle returns the proof of an entry for chancery-verify, or audit.ErrProofPending while no checkpoint covers it.
	Bundle(ctx context.Context, index uint64) ([]byte, error)
}

// AuditTasks verifies the audit log and collects evidence in the background.
type AuditTasks interface {
	Start(requester string, order api.AuditOrder) (api.AuditTask, error)
	Task(requester, id string) (api.AuditTask, error)
	File(requester, id string) (api.AuditTask, io.ReadSeeker, error)
}

// Health runs the health checks.
type Health interface {
	Report(ctx context.Context) *health.Report
	// Recent may be a few seconds old.
	Recent(ctx context.Context) *health.Report
}

// Node is the running server.
type Node interface {
	Settings() api.Settings
	// TestNotification sends a test notification to a target, if there is a target of that name.
	TestNotification(ctx context.Context, target string) (known bool, err error)
}

package recovery

import (
	"log/slog"
	"time"

	"chancery/admin"
	"chancery/cmd/features"
	"chancery/cmd/internal/server"
	"chancery/ops/replay"
	"chancery/ops/requests"
)

// Env is what every procedure needs from its caller.
type Env struct {
	Build    string // names the program in the audit log
	Log      *slog.Logger
	Progress Progress
}

func (e Env) serverOptions() server.Options { return server.Options{Build: e.Build, Log: e.Log} }

// Progress is told which slow step is running.
type Progress interface {
	Show(format string, args ...any)
	End()
}

// PlanOptions are the operator's part of a request.
type PlanOptions struct {
	Reason   string        // what happened; the officers sign it
	Lifetime time.Duration // how long the request may be signed and applied
}

// Plan is a request for the officers, and what applying it would do. The procedures that it does not use are nil.
type Plan struct {
	Request *requests.SignedApprovalFile

	Ledger      *LedgerPlan
	Replacement *admin.ReplaceParameters
	Restore     *RestorePlan

	// Only [Site.Plan] sets these.
	Found       []string // the database, journals, HSMs and revocation lists that would be used
	NothingLost bool     // the site shows no sign of a loss
}

// Result is what [Site.Apply] has done. The procedures that it has not completed are nil.
type Result struct {
	Ledger      *LedgerResult
	Replacement *admin.ReplaceParameters
	Restored    *Restored

	Notes []string // which files were installed or set aside, and what the operator must still do
}

// Files are the files that applying a request uses besides those in the configuration.
type Files struct {
	Config     string // the configuration file
	AdminToken string // for the admin token of a restored CA; an existing file is reused
}

// policies returns the recovery policies: what a recovery and a restore do with each record, including the records of disabled features.
func policies() *replay.Table { return replay.NewTable(features.All()) }

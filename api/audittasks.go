package api

import (
	"encoding/json/jsontext"
	"time"

	"chancery/api/rbac"
)

// The operations on tasks.
var (
	// StartAuditTask starts creating evidence or an export, or verifying the audit log.
	StartAuditTask = Post[AuditOrder, AuditTask]("/api/v1/ledger/tasks", rbac.ReadAuditLog, Accepted)
	// ShowAuditTask shows the progress and the result of a task.
	ShowAuditTask = Get[AuditTask]("/api/v1/ledger/tasks/{id}", rbac.ReadAuditLog)
	// DownloadAuditTask returns the file of a finished task.
	DownloadAuditTask = Get[Raw]("/api/v1/ledger/tasks/{id}/file", rbac.ReadAuditLog, Slow)
	// DiscardAuditTask stops a task, and deletes its file.
	DiscardAuditTask = Post[Empty, Empty]("/api/v1/ledger/tasks/{id}/discard", rbac.ReadAuditLog)
)

// AuditTaskKind is the kind of work that a task does on the audit log.
type AuditTaskKind string

// The kinds of tasks.
const (
	AuditEvidence AuditTaskKind = "evidence" // a zip file with the evidence of a period
	AuditExport   AuditTaskKind = "export"   // a zip file with the folder of an export
	AuditJSONL    AuditTaskKind = "jsonl"    // a line of JSON for each entry
	AuditSyslog   AuditTaskKind = "syslog"   // a line of RFC 5424 for each entry
	AuditVerify   AuditTaskKind = "verify"   // no file, but a report
)

// AuditOrder is the body of POST /api/v1/ledger/tasks.
type AuditOrder struct {
	Kind AuditTaskKind `json:"kind"`

	// Evidence is of a named period, or of the days from one to another.
	Period string `json:"period,omitempty"`
	From   string `json:"from,omitempty"`
	To     string `json:"to,omitempty"`
	Seed   string `json:"seed,omitempty"`

	PersonalData   bool   `json:"personal_data,omitzero"`   // of evidence and exports
	WithoutArchive bool   `json:"without_archive,omitzero"` // of exports
	FirstEntry     uint64 `json:"first_entry,omitzero"`     // of lines
}

// AuditTaskState is how far a task has come.
type AuditTaskState string

// The states of a task.
const (
	AuditWaiting  AuditTaskState = "waiting"
	AuditRunning  AuditTaskState = "running"
	AuditDone     AuditTaskState = "done"
	AuditFailed   AuditTaskState = "failed"
	AuditViolated AuditTaskState = "violated" // the log does not verify
)

// Ended reports whether the state is final.
func (s AuditTaskState) Ended() bool { return s != AuditWaiting && s != AuditRunning }

// AuditTask is work on the whole audit log, which may take minutes.
type AuditTask struct {
	ID      string         `json:"id"`
	Order   AuditOrder     `json:"order"`
	State   AuditTaskState `json:"state"`
	Step    string         `json:"step,omitempty"` // while the task runs
	Percent int            `json:"percent"`        // of that step
	Error   string         `json:"error,omitempty"`
	Bytes   int64          `json:"bytes,omitzero"` // of its file
	Expires time.Time      `json:"expires,omitzero"`

	AuditResult
}

// AuditResult holds the findings of a task. Each kind has one of these fields.
type AuditResult struct {
	Export       *ExportSummary   `json:"export,omitempty"` // also of evidence, which contains an export
	Evidence     *EvidenceSummary `json:"evidence,omitempty"`
	Verification jsontext.Value   `json:"verification,omitempty"` // what chancery audit verify --json prints
}

// ExportSummary describes an export of the audit log.
type ExportSummary struct {
	Origin       string `json:"origin"`
	Entries      uint64 `json:"entries"`
	Certificates uint64 `json:"certificates"`
	// LeftOut names what is newer than the export's checkpoint.
	LeftOut []string `json:"left_out,omitempty"`
	// LacksCosignatures is the number of witnesses that have not cosigned that checkpoint.
	LacksCosignatures int `json:"lacks_cosignatures,omitzero"`
}

// EvidenceSummary summarizes the evidence of a period.
type EvidenceSummary struct {
	Verdict string `json:"verdict"` // a sentence in English
	// Until is set if the log ends before the period does. The figures hold up to that time.
	Until time.Time `json:"until,omitzero"`
	// Misdated is the number of entries that are counted although their dates are outside the period.
	Misdated uint64 `json:"misdated,omitzero"`
	// Incidents is the number of alarms, repairs, adoptions of rows and recoveries in the period.
	Incidents uint64 `json:"incidents,omitzero"`
	// NoSignerReport is set if no signer checked the period.
	NoSignerReport bool `json:"no_signer_report,omitzero"`

	Uses         uint64        `json:"uses"`
	Certificates uint64        `json:"certificates"`
	Revocations  uint64        `json:"revocations"`
	Sampled      uint64        `json:"sampled"`
	Findings     uint64        `json:"sampled_with_findings"`
	Keys         []KeyEvidence `json:"keys"`
}

// KeyEvidence says whether the uses of one key are accounted for: they are if there are no gaps.
type KeyEvidence struct {
	Name        string        `json:"name"`
	Uses        uint64        `json:"uses"`
	SelfTests   uint64        `json:"self_tests,omitzero"`   // of these
	Failed      uint64        `json:"failed,omitzero"`       // likewise
	OnlyCounted bool          `json:"only_counted,omitzero"` // the key signs checkpoints or tests, which have no entries
	Gaps        []EvidenceGap `json:"gaps,omitempty"`
}

// EvidenceGap is a reason why the log cannot account for all that a key did.
type EvidenceGap struct {
	Cause string `json:"cause"` // unknown, open or unnamed, with uses; exported, recovery, missing, other-log or bad-report, with an entry
	Uses  uint64 `json:"uses,omitzero"`
	Entry uint64 `json:"entry,omitzero"`
	Text  string `json:"text"` // in English
}

// FileName proposes a name for the file of a task. The order must have its days.
func (o AuditOrder) FileName() string {
	switch o.Kind {
	case AuditEvidence:
		return "evidence-" + o.From + "-to-" + o.To + ".zip"
	case AuditExport:
		return "ledger.zip"
	}
	return "ledger." + string(o.Kind)
}

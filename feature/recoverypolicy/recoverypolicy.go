// Package recoverypolicy defines recovery policies, which say what becomes of a record when the database is lost (P12).
//
// Every audit log operation and every row change belongs to one [Kind], which has a [Policy] in a recovery and another in a restore. The
// entries of a kind that returns in a recovery are copied to the decision journal, with their rows in a [Format]. A [Replayer] turns such a
// line into the [Change] that repeats it.
//
// The journal is a file, and proves nothing. The comment of package ops/replay has the rules that every replayer must follow.
package recoverypolicy

import "chancery/audit"

// Policy is a recovery policy: what becomes of a kind of record when the database is lost.
type Policy uint8

// The recovery policies.
const (
	Returns  Policy = iota + 1 // the record is recovered, or each exception is reported
	Gone                       // the record is not recovered, and the operator is told
	Needless                   // the server makes it again, or needs it only for a moment
)

// Kind is a kind of record, with the operations and row changes that store it.
type Kind struct {
	What     string // as the operator reads it
	Place    Place  // of a feature's kind
	Recovery Policy // of what was recorded after the database's backup
	Restore  Policy // in a new audit log, from a manifest

	// Ops are journaled if the kind returns in a recovery, and then each needs a [Replayer].
	Ops  []audit.Op
	Rows []audit.RowChange
	// Journaled are the rows that the replayers need. They rebuild the others from the entry.
	Journaled []Format
}

// Place is where a feature's kind is listed among the kinds that every CA has. Officers sign the lists of what is gone, and a request of an
// earlier release must still match, so their order never changes.
type Place uint8

// The places.
const (
	Last Place = iota
	AfterServiceAccounts
	AfterAuditLog
	AfterSessions
)

// AuditLog is the [Kind].What of the records of uses. A feature that adds rows to them gives its kind the same name and recovery policies.
const AuditLog = "the audit log of signatures, encryptions and sign-ins"

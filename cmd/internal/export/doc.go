// Package export writes one consistent [Snapshot] of the database to files, even while the server runs.
//
// There are four forms: the audit log as C2SP tlog-tiles for chancery-verify, the same with an auditor's report and tables in a zip file,
// one line per entry for a SIEM, and everything that is needed to move to another CA.
//
// The audit log is exported up to its newest signed checkpoint. An interrupted or older export is continued in place, but a folder that
// contradicts the database is never overwritten: it may be the only evidence of a rollback.
//
// Each feature declares its own files of a full export, and they are written whether it is on or not.
package export

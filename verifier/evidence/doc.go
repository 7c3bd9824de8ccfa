// Package evidence turns an export of the audit log into what an auditor asks about a period: tables for a spreadsheet, and a
// report to print.
//
// Every file is a function of the log and of the small [Manifest]. [Write] computes the files, and [Verify] computes them again and
// compares them byte for byte. Both first run all checks of package check, so no figure comes from an entry that fails them.
//
// This is the only package of the verifier that the server imports. The dependency runs in that direction alone: the server's tables
// are made by the auditor's code, and the auditor never has to run any of the server's.
//
// The bytes of the files are a format. A change of a column or of a sentence needs a new [Version], and the earlier versions must still be
// computed, or evidence that somebody has kept would look forged. TestVersion1IsFrozen and TestVersion2IsFrozen guard that.
//
// The log is read twice: once for the times of its entries, and once in full. Rows are written as their entries pass, so memory grows with
// keys, users and requests, and by the 40 bytes that package check keeps for each certificate.
//
// Because the server uses this code too, verifying finds a forgery but would repeat a bug. Only the server states that a failed use
// released no signature. The roles omit the admin token, and whatever policies allow to ACME accounts, devices and workload logins. The
// log does not say when a replaced credential expires or why a request was made, and a key that was restored from another log's backup
// has no earlier history. The counts of checkpoints and probes lag by up to two hours.
package evidence

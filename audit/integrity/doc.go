// Package integrity checks a stored audit log against itself, against its witnesses outside the database, and against the rows that its
// entries produced. Its adversary is anyone who can write to the database, so it takes no row on trust: it replays the entries, works out
// what the rows must be, and compares. A finding is an [audit.Violation], which names the entry and the promise
// (docs/security/model.md#the-promises) that is broken.
//
// [Ledger] does all this at once, for `chancery audit verify`. A [Sweeper] does it in small steps while the server runs. The program
// chancery-verify is a second implementation that shares no code with this package.
//
// # The sweeper
//
// The sweeper makes two passes. The front follows the head, so it checks each new entry soon after it is written. The round
// starts again from entry 0, about a thousand entries at a time, so it finds old entries that were changed; it ends by
// checking the rows. Each step reads one snapshot of the database, and so never mistakes a batch in progress for a violation.
//
// A violation closes the audit log, because nothing may be signed on top of it. The server stays up to say why, and goes on signing
// CRLs if only rows are damaged. Faults that heal automatically (a stale CRL), or that would let an outsider stop the CA (a count in a
// file), only raise an alarm.
//
// # Which checkpoint keys count
//
// The keys of entry 0 are bound to the ledger ID. A key that is generated later needs the officers' grant, and counts only from the first
// checkpoint that covers its generation and is signed by a key that already counted. The grant alone would not do, because it is given
// before the key exists. Anyone who can write to the database could put their own key under a real grant, or under the unsigned grant of
// genesis, and sign another history without any HSM.
//
// Checkpoints are therefore evaluated only after all entries below them have been read. A key that was destroyed or quarantined counts for
// no later checkpoint. A checkpoint of entries that a recovery abandoned is excused, but vouches for no key.
//
// # The archive
//
// [Ledger] reads archived segments in full. The sweeper passes each in one step, using only the entries that stay in the database and the
// archive segment's summary. Anyone who can write to the database could invent a summary. So every node compares each summary with the
// archive once, and notes outside the database how far it has got (package archiver).
//
// # Surplus
//
// An HSM that counts more signatures than the audit log accounts for was used outside the server. A [Tally] gives the bounds for each key,
// token and span of time. Closing entries list the attempts, and an open intent may have used all attempts that it allows. For intents that
// a crash left open, and for checkpoints and probes, the workers' journals have the numbers. Times are compared by the second, with some
// slack for clocks. So a busy key can hide one signature, until it is idle and a cumulative counter shows it.
//
// # Where to begin
//
//   - verify.go: one pass over the entries; source.go: what it reads; sweep.go: the sweeper
//   - rows.go, revoked.go and crls.go: serial numbers, revocations and CRLs
//   - approvals.go and acts.go: votes, grants and what they allow; restore.go and recovery.go: signed approvals
//   - releases.go: the approvers of signing keys, and checked hashes of files
//   - signers.go: checkpoint keys; cluster.go: other keys, HSMs and backups
//   - archived.go and summary.go: the archive; surplus.go: signature counts
package integrity

// Package verify checks a stored ledger against itself, against its outside witnesses, and against the rows that
// its entries produced. [Ledger] does it all at once, a [Sweeper] in small steps while the server runs. The
// program chancery-verify is a second implementation that shares no code with this one.
//
// # The sweeper
//
// Its front has read all entries and follows the head. Its round reads them again from 0, about a thousand at a
// time, and ends by checking the rows against them. Each step sees one snapshot of the database, so it never
// mistakes a batch in progress for a violation. A violation closes the ledger, since nothing may be signed on top
// of it; the sequencer keeps running and refuses, so that the server can say why. What heals automatically (a
// CRL), or would let outsiders stop the CA (a count in a file), is only an alarm.
//
// The row of a revocation names the last entry that changed it. So rows are checked page by page, and only
// revocations that a later entry changed stay in memory. The sweeper reads a shard's CRL when something in the
// shard has changed, and a few others in turn.
//
// # The archive
//
// [Ledger] reads archived stretches in full. The sweeper passes each in one step, from the entries that stay in the database and
// the stretch's summary, so it reads no more than the live part. Anyone who can write to the database could invent a summary. So
// every node compares each one with the archive once, and notes outside the database how far it has got (package archiver).
//
// # Which checkpoint keys count
//
// The keys of leaf 0 are bound to the ledger's ID. A key generated later needs the officers' grant, and counts
// only from the first checkpoint that covers its generation and is signed by a key that already counted. The grant
// alone would not do. It says that some key was generated, so anyone who can write to the database could put their
// own key under a real grant, or under the unsigned grant of genesis, and seal another history without any HSM.
// Notes are therefore judged after all entries below them have been read. A key that was destroyed or quarantined
// counts for no later checkpoint. A checkpoint of entries that a recovery gave up is excused but vouches for no
// key.
//
// # Surplus
//
// For each key, token and span of time the ledger bounds how many signatures there can be ([Tally]). Closing
// entries list the attempts, and an open intent has max_attempts for each message of its batch. What a crash left
// open was tried as often as the worker's journal says, which also counts checkpoints and probes. Times are
// compared by the second, with some slack for clocks, so a busy key can hide one signature until it is idle; a
// cumulative counter shows it then.
package verify

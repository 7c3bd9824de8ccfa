// Package audit is the ledger of a Chancery: an append-only Merkle tree (RFC 6962 §2.1) whose entries record every
// use of a private key and every act on one. Package verify checks it.
//
// A use of a key is two entries. The intent is durable before the HSM is called, and exactly one closing entry
// (done, failed or orphan) follows it.
//
// The encodings in this package (leaf, tree, checkpoint) can never change; the vectors under testdata pin them.
// The package knows nothing of SQL, HTTP or PKCS#11: dbstore implements [Storage], and hsmstore
// [CheckpointSigner].
//
// # Writing
//
// Leaves, tree and rows are in one database and commit together. A [Projection] is a plain value, declared by the
// caller's package, that says which row is to change. It commits in its entry's transaction, so a row exists if
// and only if its entry does, and the CA can commit an ACME order with the certificate without knowing what an
// order is.
//
// One sequencer per process ([Ledger.Run]) commits whatever is waiting as one batch. A lone writer never waits;
// under load, batches gather for a moment (pacing.go). Frequent writes that have no entry use the same queue, so SQLite has
// one writer and never answers "busy". An item that cannot be stored, such as a duplicate serial, is rolled back and fails
// alone. If the connection is lost during COMMIT, the head is read again to find out whether the batch is there; it is never
// written twice.
//
// In parallel with COMMIT each batch is appended to the intent [Journal] on another disk. Both are durable before
// the HSM is called. If the database is rolled back to an older copy, the journal knows a larger ledger and the
// server does not start.
//
// # Several nodes
//
// Nodes take turns under the lock on the head row. A node that finds the head ahead of what it knows first reads
// the entries in between, checks them against the head, writes them to its own journal and reports them
// ([Ledger.OnForeign]). At that moment each intent is asked once more whether its key may still sign. So the order
// of the entries is the order in which nodes learn things. A node that writes nothing polls once a second. The
// intents of a dead node are closed under that node's lock, which is free only when its database session has
// ended.
//
// # Checkpoints
//
// The [Checkpointer] signs the head at most once a second, and only when it has changed, with HSM keys that do nothing else.
// A checkpoint adds no entry, which would recurse; an hourly entry has their number and the heads of the workers' journals.
// All members sign the same body at once. One line in the note is enough, and a member that is unavailable is logged. A
// member that refuses, because its journal knows a later tree, closes the ledger. Older ledgers have one key that all members
// hold; it stays in use and signs once.
//
// The checkpointer makes no note that is signed only by keys that do not count yet (see package verify); it waits
// for an older key. The last key of leaf 0 cannot leave, because backup manifests are verified with leaf 0 alone.
//
// # Personal values, evidence, refusals
//
// A [Private] value enters the leaf as a commitment, and its opening is stored in the same transaction. Erasing is
// an entry that names the openings and commits with their deletion, so a verifier can match every commitment with
// an opening or an erasure.
//
// [Evidence] says what entitled the requester and what the CA decided on. Its digest is in the intent and its text
// in the row of the serial, so it costs no extra row. It contains nothing personal.
//
// Refusals are counted in memory ([Ledger.Refused]) and written once a minute and at shutdown. A crash loses at
// most a minute of them, and an attacker causes at most about twenty entries a minute. Kinds and details come from
// fixed sets, never from requests.
//
// # Recovery
//
// After the database has lost entries, the officers can let the same ledger continue; a new one would have to take
// over every row. The price is that checkpoints of the lost entries belong to another tree. The recovery entry is
// at the very size from which the ledger continues and carries the officers' signatures over size, root and the
// size that was known, so a verifier excuses a checkpoint between those sizes and no other. The workers keep their
// own record of sizes. Only a ceremony process, which checks the warrant itself, lets them sign smaller ones
// again.
//
// Keys, decisions and withdrawals of access are [Lasting]: every node copies them, with their rows, into its decision
// journal ([Decisions]). A [Replay] puts them back before the recovery entry, so the signed root covers them.
//
// # Search
//
// [Find] has no index other than the order of entries and one over events, which are few. It returns what it found
// within its time limit, and where to continue.
package audit

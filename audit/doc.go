// Package audit is Chancery's audit log: an append-only Merkle tree (RFC 6962 §2.1) that records every use of a private key and every
// decision about such a key. It guards against anyone who can write to the database or restore an old copy of it, including the CA's own
// administrators. It cannot prevent such a change, but it makes it visible, and then nothing more is signed. Package integrity does the
// checking. The storage authenticates the head, so that only the nodes can append.
//
// The package knows nothing of SQL, HTTP or PKCS #11: dbstore implements [Storage], and hsmstore [CheckpointSigner]. Its
// encodings (docs/reference/encodings.md) can never change, and the vectors under testdata pin them.
//
// # Entries
//
// An [Entry] is one record, and a [Leaf] is its encoding in the tree. Entry 0 is the genesis, whose hash is the ledger ID. The use of a key
// takes two entries. The intent is a write-ahead record: it says what will be signed, and is durable before the HSM is called. Exactly one
// closing entry follows: done, failed (no signature was made) or orphan (a signature may exist, but none was released). Everything else,
// such as a vote or a revocation, is a single entry called an event.
//
// A [RowChange] is a change to the database's rows that commits in the same transaction as its entry. So a certificate is stored if and
// only if its done entry is. [Ledger.Write] commits row changes that have no entry, such as an ACME order.
//
// Clients' addresses, the names that they ask for and the notes on their uses enter a leaf only as salted hashes, and can be
// erased ([Private]). The requester's name is in the clear, and stays.
//
// # Evidence outside the database
//
// A tree in a database proves nothing against somebody who can rewrite that database, so three files lie outside it:
//
//   - The intent journal ([Journal]) has the hash of every entry, and the serial numbers that were assigned or revoked.
//   - The decision journal ([Decisions]) has a full copy of the few entries that must survive the loss of the database: new
//     keys, the officers' decisions and revocations of access.
//   - The anchor has the checkpoints. Each is the tree's size and root, signed by HSM keys that serve nothing else. Checkpoints
//     can also go to another machine ([Syslog]), and be cosigned there (package witness).
//
// [Open] refuses a database that is older than the intent journal or the anchor, or that contradicts them.
//
// # Group commit, and what a crash leaves
//
// Each process has one writer, the sequencer ([Ledger.Run]). It commits all waiting entries as one batch:
//
//  1. In one transaction it locks the head of the tree, stores the entries with their rows, and advances the head. An entry
//     that cannot be stored, such as a duplicate serial number, fails alone. A crash here leaves nothing.
//  2. It appends the batch to the journals. A crash leaves lines about entries that never existed. They are harmless: the
//     indexes are used again, and the next start marks those in the decision journal as void.
//  3. It commits, and syncs the journals at the same time. A crash leaves the whole batch or none of it, and nobody has acted
//     on it. If the connection is lost during COMMIT, the head shows which; a batch is never written twice.
//  4. If the batch has decisions, it notes in the intent journal that the batch is committed. Other batches are confirmed by
//     the journal's next line.
//  5. It answers the callers. Only now may the HSM be called for an intent, or the result of a done entry be released.
//
// A crash between an intent and its closing entry leaves the intent open. The next start closes it as an orphan, and revokes its serial
// number if it has a serial number (hsmstore has one exception). A crash after the done entry loses nothing.
//
// With several nodes, an open intent does not have to wait for a restart: the other nodes close the intents of a dead node.
//
// The [Checkpointer] follows within about a second. It stores the text of a checkpoint, has the HSMs sign it, stores the signed note, and
// appends the note to the anchor. A crash in between leaves an unsigned or unanchored checkpoint, and the next checkpoint covers the same
// entries.
//
// # Several nodes
//
// Nodes take turns under the lock on the head. A node that finds the head ahead of its own first reads the entries in between, checks them,
// and copies them to its journals. So every entry is written by a node that knows all earlier entries.
//
// A batch without events or decisions is optimistic ([Tx.Optimistic]): step 1 only collects its statements, which travel with the commit
// of step 3. So the database may refuse a batch that the intent journal has already, because another node has written first or because an
// item fails. The journal then marks those lines as void, and the batch is repeated.
//
// # Recovery
//
// If the database has lost entries, the officers can let the audit log continue from the older copy. [FindLoss] finds out what is missing,
// and a [Replay] restores the decisions. A recovery entry then carries the officers' signatures over the size and root from which the log
// continues. Verifiers excuse the checkpoints of the abandoned range of sizes, and no others.
//
// # What it does not defend against
//
// If the database, the journals and the anchor are rolled back together, only a checkpoint kept elsewhere shows it. A stolen checkpoint key
// and access to the database are enough to sign a second history, which only the witnesses expose. The audit log does not see an HSM that
// is used with the vendor's tools. It proves what a requester said, not that it was true.
// docs/security/model.md#what-the-audit-log-cannot-prove has the full list.
//
// # Where to begin
//
//   - entry.go and ledger.go: what callers write; leaf.go, table.go and tree.go: the bytes
//   - sequencer.go: the steps above; journal.go and decisions.go: the journals; nodes.go: several nodes
//   - checkpoint.go, checkpoint_keys.go and anchor.go: checkpoints; proof.go: the proof of one entry
//   - recovery.go, replay.go and signedapproval.go: continuing after a loss
//   - private.go and erase.go: personal data; uses.go and notes.go: many uses of a key under one intent
package audit

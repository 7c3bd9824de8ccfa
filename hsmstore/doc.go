// Package hsmstore is the only way to use the CA's keys. It ensures that every use of a key is first recorded in the audit log (promise
// P1), that what is signed is what was checked (P2), and that one HSM can fail unnoticed by clients (P6). It runs in the server and imports
// no PKCS#11 library. The vendors' code runs in child processes, where a crash or a hang costs only that process:
//
//	server ─┬─ socket pair ── worker alpha ── vendor module ── HSM    uses keys, and cannot create or copy any
//	        ├─ socket pair ── worker beta  ── vendor module ── HSM
//	        └─ socket pair ── ceremony process                        short-lived; creates, copies and destroys keys
//
// The code of the children is below worker/. Both sides use protocol/ and journal/. All else runs in the parent.
//
// # Terms
//
// An HSM of the cluster (a member in Go names) is one PKCS #11 token, and a node is one server. The signing path is the one code path to a
// signature, apart from some tests of keys, such as the proof of a backup; signingpath.go lists them. An intent is a write-ahead record in
// the audit log that says what will be signed. A row change (audit.RowChange) is a change of database rows, which commits with an entry, or
// without an entry through audit.Ledger.Write. A proof is a signature of a random challenge by one copy of a key, which shows that the copy
// works and matches the pinned public key, the key that was recorded when the key was created. The signer's state log for a token is not
// stored on the token: it is the local file JOURNAL.mandates, beside the worker's journal (protocol/statelog).
//
// # A signature
//
// A [Key] has no method that signs. A signature takes three steps:
//
//  1. [Key.Begin] checks the message against the key's purpose, and commits the intent. A crash before that leaves nothing.
//  2. [Operation.SignMessage] sends the message to a worker, which checks it again, writes it to its own journal and calls
//     the HSM. If that HSM fails or is slow, another HSM signs the same bytes under the same intent. The server verifies
//     the signature with the pinned key. A crash here leaves an open intent, and perhaps a signature that nobody has seen.
//  3. [Operation.Commit] closes the intent as done, in one transaction with the caller's rows. Only then may the
//     signature leave the process, so a later crash loses nothing that a client was told.
//
// [Operation.Close] closes an intent that was not committed: as failed if no HSM can have signed, and otherwise as an orphan, whose serial
// number is revoked. After a crash, [Store.Reconcile] closes the open intents as orphans, except the intents of a new issuer's own
// certificate, which [Store.Resume] signs again.
//
// One intent can also cover a batch ([Key.BeginBatch], [Key.BeginUses]). Checkpoints of the audit log and probes, the test signatures of an
// HSM, have no intent and are counted instead. A hash of the ECDSA nonce of every released signature is kept permanently, and a key that
// repeats a nonce is quarantined: a broken random source reveals the key, and no PKCS#11 call reports it.
//
// # A new key
//
// The officers' approval arrives as an admin.Grant, which lists acts that can each be spent once. A ceremony process does not take the
// server's word for it. It gets a protocol.Approval with the officers' signed approval, and checks it against the token's state log, which
// a writer of the database cannot change. One operation runs at a time across all nodes. [Lifecycle.GenerateKeys] takes these steps, which
// have the same numbers in generate.go:
//
//  1. It logs in on the backup recipients, checks the request, and spends the act.
//  2. It generates the key on one HSM. A crash leaves an object on that token that the database does not know. It signs
//     nothing, and [DriftChecker] reports it. Another attempt generates a second object with the same label, except for an
//     encryption key (the purposes sealing and decrypt), whose name is then refused.
//  3. It records the key as unproved. From here on, another attempt continues with the same key.
//  4. It copies the key, wrapped, to the other HSMs and to the backup recipients, and records each copy.
//  5. Each HSM's copy signs a proof through the signing path. The key becomes usable in the transaction of the last proof.
//
// The server never makes another attempt automatically: the officers must approve a new request.
//
// Import, adoption, repair and the joining of an HSM also end with proofs. [Bootstrap] starts an audit log, with new keys (genesis) or with
// the keys of a predecessor's backup (restore).
//
// # HSMs
//
// An HSM has a [State], which is what its worker is doing, and a [Standing], which is what operators or wrong signatures decided. The
// standing is in the audit log and survives restarts. A worker that fails or hangs is killed and started again, and gets no requests until
// it has signed a probe. Faults that a retry cannot fix fence the HSM until an operator admits it: a rejected PIN, another token, a broken
// random source, or two signatures that do not verify. A rejected PIN at startup stops the server, because restarts would lock the token
// ([NeedsPerson]).
//
// An offline HSM has no worker until officers activate it with their shares of its PIN; offline.go explains that.
//
// # Limits
//
// The signing path guards against accidents, and against callers who have too little access. It does not stop an intruder who controls the
// server's process: that process has the user PINs, and a worker checks only the form of what it signs. Such an intruder can also steal the
// keys of a ceremony while it runs. docs/security/model.md has the whole list.
//
// # Where to read
//
//	signingpath.go, sign.go, reconcile.go              a signature, its failover, and what a crash left open
//	store.go, cluster.go, hsm.go             startup, and the supervision of workers
//	generate.go, replicate.go, key_proof.go     a new key; internal/transfer has the wrapping
//	hsm_join.go, membership.go               how members join and leave
//	coordinator.go                              the lock on acts, and changes made by other nodes
//	genesis*.go, restore.go                     the start of a ledger; internal/keybackup has the backups
//
// The order of startup is in openStorage, in cmd/internal/server/storage.go. Approved requests arrive from package ops/requests.
package hsmstore

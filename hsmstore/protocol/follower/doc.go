// Package follower lets a signer follow the audit log, so that it does not depend on what the server chooses to tell it.
//
// The server shows the signer every entry, in order. The signer appends each to a Merkle tree of its own, and its workers sign checkpoints
// of that tree only. So a signed checkpoint proves that a signer has read all entries below it, and has acted on them:
//
//   - decisions.go takes the officers, the signing limits and the state of each request from the entries;
//   - revocations.go keeps the revoked serial numbers, which a root's CRL must list;
//   - uses.go compares each use in the workers' journals with its intent. alarm.go stops the workers if the log lacks a use, or if the
//     server does not show the log.
//
// The signer's service writes the files, and so does an operator's command that starts a signer or recovers the CA. The workers and the
// server only read them. The server runs the same checks as a worker before it asks, so that an honest server causes no alarm.
//
// # What a crash leaves
//
// A round commits to its entries, records their effects, flushes the journals, and replaces the [Position] last. After a crash the server
// must show the same entries again, and every effect can be repeated.
//
// # What it does not prevent
//
// Signers do not talk to each other. An intruder who controls the server of one node can therefore show that node's signer a history that
// forks from the database's. That signer can never follow the real log again: it raises an alarm as soon as it is shown it, and its
// reports are missing from the log. Witnesses prevent such a fork for the keys that require them.
//
// The intent for OCSP responses that are signed in advance has only a root over all of them, so only the key and the number of those uses
// are compared.
package follower

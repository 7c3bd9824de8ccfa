// Package witness has the audit log's checkpoints cosigned by third parties' machines (C2SP tlog-witness). A witness remembers the last
// checkpoint of a log, and cosigns another checkpoint only with a proof that it continues the last checkpoint. So even somebody who has all
// machines of the CA cannot get a rewritten history cosigned.
//
// A witness is trusted for nothing but its signature. It can refuse or be unavailable, which [Submitter.States] shows, but it stops
// nothing: the answers that raise an alarm are not signed, so anybody on the way could forge them. The exception is a key for which
// officers have demanded witnesses, and whose signatures a [Waiter] holds back.
//
// # What changes of the audit log mean to a witness
//
//   - A recovery that gives up entries forks the log. A witness that has seen one of them refuses from then on, as it must. Its operator
//     decides whether to begin again, and the server only says which recovery explains the refusal.
//   - A new HSM has a new checkpoint key. The witness ignores that key's line, and refuses once no key that it knows has signed.
//   - Not every witness takes P-256, which an HSM without Ed25519 uses. One HSM with Ed25519 is then enough, while it is up.
//
// # Limits
//
// A witness trusts the first checkpoint that it gets, and learns the log's name and how fast it grows. What is rolled back before it is
// cosigned, a second or two later, no witness has seen. The checkpoint that a server signs as it stops is cosigned at its next start. A
// proof has the checkpoint with the most cosignatures, so it can lack slow witnesses while the CA is busy. The alarm
// witness-contradicts is kept in memory only, and returns after a restart once the witness answers.
//
// # Where to begin
//
// Package cosign has the cosignatures, client.go the protocol, submitter.go the loop, and cosigned.go what proofs and exports carry.
package witness

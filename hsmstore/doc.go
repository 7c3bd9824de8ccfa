// Package hsmstore is the only door to the keys. It runs in the server and imports no PKCS#11 library: the
// vendors' code runs in child processes.
//
//	server ── socketpair ── chancery hsm-worker alpha ── vendor module ── HSM
//	       ├─ socketpair ── chancery hsm-worker beta  ── …
//	       └─ socketpair ── chancery hsm-ceremony …      (short-lived)
//
// The folder says which process runs the code:
//
//	hsmstore, internal/…, record     the server
//	hsmconfig, doctor, softhsm       the server and the command line
//	rollback                         the command line
//	protocol/…, journal              both sides
//	worker/…                         the child processes, next to the PIN
//
// # The door
//
// A [Key] cannot sign. [Key.Begin] commits an intent to the ledger and returns an [Operation], which signs exactly
// the message of that intent, once, and verifies the result. [Operation.Commit] closes the intent together with
// the caller's rows. [Operation.Close] closes whatever was not committed, as failed or as an orphan. Checkpoints
// and probes need no intent; they are counted per member instead.
//
// A batch of OCSP responses has one intent, whose hash is the root of a tree over all its messages. Under it each
// message is signed once, and nothing else. [Key.BeginUses] does the same for the uses of many callers.
//
// The r of every ECDSA signature is stored permanently with its done entry, as 16 bytes of a hash. A broken random
// source is the one HSM failure that gives the key away, and no PKCS#11 call shows it. A key that repeats a nonce
// is quarantined.
//
// # Members
//
// A member has a [State], which is what its worker is doing, and a [Standing], which is what people or bad
// signatures decided. The standing is recorded in the ledger and survives restarts. A member that joins gets no
// requests until each of its copies has signed a challenge, and a new worker none until it has signed its probe
// text.
//
// While another member could sign, a member that hangs keeps a request for 0.6 s, or four times its usual latency
// if that is longer. Then the other one signs the same bytes under the same intent, and a late answer is
// discarded: one signature is released, and the closing entry counts both attempts. The late member is chosen last
// until it answers; after 5 s its worker is killed.
//
// Errors from vendor code are of four kinds. A fault of the key or the caller is returned. "Try later" from a
// vendor's cluster is retried within the deadline, with native replication only. A wrong PIN fences the member and
// is never tried again; so does a different token, but only after half a minute, because a token whose files or
// network are coming back looks empty at first. Anything else ends the worker, and a new one is started.
//
// Each member generates its own non-extractable checkpoint key, Ed25519 where its module supports that. A member
// of [RoleCheckpoint] holds nothing but that and its probe key, under a PIN of its own. The store, the worker, the
// ceremony process and both verifiers each enforce this.
//
// A wrong PIN at startup stops the server (exit code 6) even if other members work, because a supervisor that restarted it
// would use up the token's PIN attempts ([NeedsPerson]). While the server runs, only that member is fenced.
// For supervisors that restart it all the same, the worker keeps a record of failed logins: package pintries.
//
// # Keys
//
// [Lifecycle.GenerateKey] spends an act of an admin.Grant. The key is generated on one member, copied wrapped to
// the others and to the backup recipients, and becomes usable once every copy has signed a challenge through the
// door. Each step is a ledger entry. The grant reaches the ceremony process as a mandate, which that process
// checks for itself (package account). One such act runs at a time across all nodes. Backups are in internal/keybackup.
//
// # Offline members
//
// An offline member has no worker until officers activate it ([Custody.Activate]). Its user PIN is split like an
// SO PIN. The ceremony process that joined the shares stays alive as the PIN's keeper. When another process starts
// for the member, the store passes the end of its secrets pipe to the keeper, which writes the PIN there. So the
// server never has the PIN, a worker that dies restarts automatically, and the activation ends with the keeper. No
// warrant is needed: M shares are the officers' consent. The keeper checks against its own account who gets the
// next shares.
//
// # Restore
//
// [Bootstrap.Restore] is a genesis of its own. Leaf 0 names the predecessor's last checkpoint. The officers' warrant is
// recorded with every signature and with the predecessor's leaf 0, so verification relies on the predecessor's ID alone. Each
// key gets an OpRestore entry as its origin. A last entry says that everything was carried over, and how many revocations; it
// commits with the row that lets the CA start, and without it nothing accepts the ledger. Before that the token records the
// warrant's nonce, so that no crash leaves a warrant that can be used twice.
package hsmstore

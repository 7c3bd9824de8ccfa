// Package ceremony is the short-lived process that generates, copies, imports, exports, restores and destroys keys, and that combines and
// splits PINs. It is the only process that logs in with both of a token's PINs, the security officer (SO) PIN and the user PIN. Together
// they can take a key out of the HSM, which must never happen in the clear (promise P5). Any error ends the process, and its session
// objects with it.
//
// # What it checks
//
// The first command brings an Approval. Package statelog verifies the officers' signatures on it against the token's state log, the local
// file JOURNAL.mandates that records who the officers are, and refuses a replay in another session. A later command that creates, copies or
// destroys a key must then match one of the Approval's acts (permission.go), which it does not use up. The process builds the act's text
// from the command's arguments, and compares a key's label on the token with the name that it was given. Nor does it trust the module: it
// reads back the attributes of each new key, and tests unwrap templates with throwaway keys.
//
// Commands that touch only throwaway keys, try a PIN or prove a backup need no act. A guarded process checks whose transport key the
// server relays, and guard.go has that check and the other checks on a server that is not trusted. Without a separate signer, an intruder
// in the server has the PINs, and so can still steal the keys of a ceremony while it runs.
//
// # What it writes, and what a crash leaves
//
//  1. The state log records the signed approval as spent, before the token is opened. A crash after that leaves an approval that no other
//     session can use.
//  2. The token stores the key, and the process checks its attributes. A crash leaves an object that the database does not know.
//  3. If the object cannot bind the key to its purpose and issuer name, the state log records them for the signing worker.
//  4. The process replies, and only then does the server record the key in the audit log.
//
// An import is different only in that its Approval arrives with the blob. A copy or a restore can be repeated: it keeps the objects that an
// interrupted attempt left, and the server has each copy prove itself.
//
// A PIN changes in four steps: the state log records the new shares as drawn, the server stores them, the token's PIN changes, and the
// state log records them as split. After a crash in between, the next ceremony asks for both sets of shares and tries each once.
//
// # Where to read
//
//	main.go, permission.go, guard.go     the commands, which act allows each, and what a signer demands besides
//	ceremony.go, keys.go                 logins; generation and destruction
//	replicate.go, selftest.go            copies; package keyops has the templates
//	backup.go, restore.go                copies that are kept as blobs
//	import.go, export.go                 keys that come from outside, or leave; import_trial.go tries the way first
//	shares.go, shamir.go, keeper.go      PINs that are split among officers
//
// RSA and ECDSA keys are generated through crypto11 on devices that accept its templates. Everything else goes through
// miekg/pkcs11.
package ceremony

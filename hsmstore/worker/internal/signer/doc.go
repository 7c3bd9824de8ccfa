// Package signer is the signing worker: the process that is logged in to one token, and the last line of defence before its keys. It has no
// code to wrap, unwrap, create or change an object. Any failure that is not the fault of the caller or of one key ends the process, and the
// server starts another worker.
//
// # What it checks
//
// At startup it checks the module and the token's serial number before it logs in, and then the token's role and its random source. For
// each key it checks the public half against the pinned key, and that the attributes protect the key. The key's purpose and issuer name
// come from the token. Where the object cannot keep them they are checked against the token's state log, the local file JOURNAL.mandates.
// So once a key is bound, a changed database cannot give it another use.
//
// A request carries the whole message and the index of its intent. The worker
//
//  1. parses the message as the key's purpose requires (package keyuse), and refuses a checkpoint unless it is proved to continue
//     the last checkpoint (checkpoint.go). If guarded, it also checks the message against the key's signing limit (signinglimits.go),
//     and durably spends the signed approval of a message that needs one (signedapprovals.go);
//  2. appends the key, the message's hash and the intent to its hash-chained journal;
//  3. hashes the message and calls the HSM.
//
// It does not know whether the intent exists. The signer's service checks that afterwards, from the journal (package follower), and tells
// the workers what else the audit log says (auditlog.go).
//
// # What a crash leaves
//
// A crash between steps 2 and 3 leaves a record without a signature, so the journal may count too many uses. Records of intents are not
// flushed: a killed process loses none, but a power cut can lose the newest. So a worker records its end, and the next worker notes if that
// record is missing. Records of checkpoints and probes are flushed. The next worker cuts off a torn record. It checks the journal's head
// and the chain of its last 4,096 records, and refuses the journal if either is wrong. It does not notice damage further back; "chancery
// audit verify" and "chancery doctor" do, through journal.Check.
//
// A login is recorded and flushed before the token first sees the PIN, so that a server which crashes again and again does not
// lock the token.
//
// # Sessions
//
// Each session belongs to one goroutine for its lifetime, so there is no pool to poison. The module is loaded, and sessions are opened,
// through miekg/pkcs11. For signatures, C_SignInit and C_Sign are called by our own C code in ../token/series.go, which signs all messages
// of a request in one call from Go.
//
// The worker does not use crypto11, which never evicts a broken session, has no Ed25519, cannot pass settings to C_Initialize, and
// has a pool that can neither tell throttling from failure nor grow with latency. The two libraries did not differ measurably in
// speed.
//
// Begin with [Main] in signer.go, and then read sign.go.
package signer

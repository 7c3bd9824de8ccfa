// Package signing signs files with keys of the HSM cluster.
//
// A client hashes its file and sends a statement (package formats); the file itself need not be uploaded. What the key signs
// is built here, from the statement, and the worker process refuses what is not in the frame of the key's purpose: a caller's
// bytes are never signed as they are.
//
// [Signer.Sign] proceeds in numbered steps: the key's policy, the frame, the signing path, the time-stamp. What a key may sign, for whom
// and how often is a [Policy], which officers put into force. The time-stamping authority ([Authority]) is here too: its keys go through
// the same signing path.
//
// OpenPGP hashes its trailer after the data, so the server accepts the hash state and appends the trailer
// itself. The client could have hashed anything, even the start of another structure, so these keys have
// their own purpose, "openpgp", and sign nothing else. The same applies to bare digests from the PKCS#11
// agent (purpose "digest").
//
// An XML signature is a fixed text in which only the digest and algorithm vary. The server writes it, the
// worker parses it again, and our verifier accepts no other form. That rules out references by ID, computing
// transforms and remote hosts. It covers the whole document with inclusive canonicalization, because the
// exclusive form drops the meaning of prefixes inside values. Our canonicalizer (formats/text/c14n, tested
// against libxml2) rejects ambiguous input that other parsers repair.
//
// Time-stamps never go backwards: none is earlier than this node's previous time-stamp or the newest entry of the shared audit log. A clock
// that was stepped by more than a second is not trusted.
//
// Requests are idempotent. A request's row commits with the intent, together with the count that the key's policy limits; a
// retry finds the row and gets the same signature, or has to wait. Officers who approve a signature sign an act that names the
// digest of the whole [Order], so what they saw is what is signed.
//
// A policy can require more than the requester's word, and consent.go decides whether a signature has that: the approval of a
// release ([Releases]), the check of an upload ([Signer.CheckUpload]), or the same statement from a second builder.
//
// For long-term PDF signatures (PAdES B-LT, B-LTA) the client gets CRLs and a time-stamp from the server and writes the
// document itself. Only the newest signature's certificates are looked up, so that data a stranger put into the file cannot
// trigger requests.
package signing

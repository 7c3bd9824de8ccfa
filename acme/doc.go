// Package acme is Chancery's ACME server (RFC 8555), through which machines get certificates without human involvement.
//
// # What it guards
//
// Anyone who can reach the server may be a client, and none is trusted. This package sees to it that the CA is asked for a
// certificate only with names that the policy permits and that the account has proved, that an order yields at most one
// certificate, and that an account sees and changes only its own objects. It also bounds what strangers can use up: open orders
// by an exact count ([CreateOrder]), activity by token buckets (limit.go), and validations by fair queues (dispatch.go).
//
// # Terms
//
// An [Account] is a public key. An [Order] asks for one certificate, and needs an authorization ([Authz]) for each of its names.
// An authorization becomes valid through one [Challenge], and a validation is the server's check of the client's response to it.
//
// A [Provisioner] is a policy that says what its clients get: profiles, names, challenges and limits. Each has its own directory
// under /acme/NAME/ and its own accounts. A [Binding] is an external account key, which an administrator hands out and which can
// put an account into a [Group]. A group's pre-approved names need no challenge. A provisioner with an [Attestation] certifies
// devices instead of hosts.
//
// The package knows neither SQL nor HSMs. It reads through a [Storage], asks an [Authority] for certificates, and writes by handing row
// changes to a [Ledger]. A row change is a write to database rows. Each change of state is a compare-and-swap (rowchanges.go,
// lifecycle.go), so the database settles races between requests and between nodes, not a lock in this process.
//
// # From an account to a certificate
//
// Every POST is a JWS that names its URL and spends a nonce (Server.authenticate). Whatever a response reports is durable before
// it is sent. Each of these steps commits one transaction:
//
//  1. Account: the key is stored, and its external account key is spent if that is for one account (account.go).
//  2. Order: the names are checked against the policy, and the order is stored with its new authorizations and their challenges.
//     A valid authorization of the account is reused. The order is pending, or ready if nothing is left to prove (order.go).
//  3. Challenge: the client says that its response is in place, and the challenge becomes processing (challenge.go).
//  4. Validation: package validation fetches the response, and checks CAA if it applies. The challenge and its authorization
//     become valid, and the order ready with the last of them; or all three become invalid (run.go). A quick validation commits
//     steps 3 and 4 together. So does a device's attestation, which is in the request itself (attestation.go, package attest).
//  5. Finalization: the CSR must have exactly the order's names, or be for the attested key. The policy and CAA are checked again,
//     because both may have changed, and ca.Authority.Prepare makes the CA's own checks. ca.Authority.Issue then commits the
//     intent, which is the ledger's write-ahead entry before a signature. In the same transaction the order goes from ready to
//     processing and stores the CSR and the serial, provided that the account and all authorizations are still valid (finalize.go).
//  6. Certificate: an HSM signs. Then one transaction records the certificate and its done entry, and makes the order valid.
//
// CAA applies only if the provisioner names this CA's issuer domains ([Provisioner].CAA), and then only to DNS names that are not
// pre-approved. Otherwise neither step 4 nor step 5 looks it up.
//
// Steps 1 to 4 write rows but no audit log entries. The authorizations and challenges go into the certificate's evidence, whose digest is
// in the intent.
//
// # What a crash leaves
//
// Before step 3 has committed, a pending challenge, which the client can answer again. Between steps 3 and 4, a challenge in
// processing, which [Server.Run] validates again. Before step 5 has committed, a ready order, which the client can finalize again.
//
// Between steps 5 and 6, an order in processing and an open intent. An HSM may have signed, although nobody has received the
// signature, so the next start closes the intent as an orphan, which revokes its serial. Only then does Run, on any node, repeat
// steps 5 and 6 with the stored CSR and a new serial. If the CA now refuses, the order becomes invalid. After step 6, a valid
// order, whose certificate the client finds by polling.
//
// With several nodes, an open intent does not have to wait for a restart: the other nodes close the intents of a dead node.
//
// records.go declares what survives the loss of the whole database.
//
// # What it does not defend against
//
// A validation trusts the configured resolvers and the network, and looks from one place only. Anyone who can answer for a name there gets
// its certificate. A request that was recorded in the last minutes can be replayed once at each other process (nonce.go). Anyone who can
// write to the database can mark an authorization as valid, and anyone who can read it has the external account keys. See
// docs/security/model.md.
//
// # Where to begin
//
// Read server.go and jws.go for the authentication, then storage.go and rowchanges.go for the objects and their changes, and then
// the files of the six steps. names.go, group.go and proof.go decide which names may be ordered and which challenge proves what.
// revoke.go, keychange.go and renewal.go have the other requests, and office.go and inspect.go what administrators can do and see.
// ca.Authority's steps are in the comment of package ca.
package acme

// Package admin decides who may do what, and turns the votes of several officers into the permission for one sensitive operation.
//
// It guards against one person acting alone: no administrator, officer or stolen token can generate a key, sign a CA, change a
// policy or change the officers. The officers sign with keys that the server never has, so their decision can be verified by an
// HSM's ceremony process and by an outside auditor.
//
// # Terms
//
// An officer is a person with a CLI key ([OfficerKey]) or a [quorum.Passkey]. The [quorum.UserList] lists the users, their roles, and the
// quorum. What users call a request is encoded as a [quorum.Proposal]. It has one action, such as "make-issuer", whose parameters yield one
// or more acts: lines of text that each name a single operation. A [Grant] allows each of these acts once, which the server counts in its
// memory, and its [quorum.SignedApproval] is the signed evidence behind it. A [ServiceAccount] is a credential of a service account. A row
// change is a change of rows, which commits with an audit log entry, or without one through audit.Ledger.Write. A field called Leaf holds
// the index of an entry. The signer's state log is not a login, and is not on the token: it is the local file JOURNAL.mandates, which
// records the user list in force and the signed approvals that were used (package hsmstore/protocol/statelog).
//
// # How a vote becomes an act
//
// The [Approvals] takes a request through five steps. Each is durable when its audit log entry commits.
//
//  1. [Approvals.Propose] derives the acts from the parameters, and records the proposal as pending. Its bytes name the ledger, the
//     roster, the rule of decision ([quorum.UserList.Policy]), the digest of the parameters, the acts, the requester, a nonce and an
//     expiry. Propose may also log in to HSMs, before any vote, to check the PINs that the acts will need ([Probe]).
//  2. [Approvals.Vote] verifies an officer's signature over all of these bytes, and records it. A vote is final, and the requester
//     has none. A crash after the last vote loses nothing: a sweep every ten seconds settles pending requests.
//  3. At the quorum, Approvals.grant verifies all signatures again and changes the row from pending to approved. That is a
//     compare-and-swap, so exactly one caller on one node gets the Grant. The Grant exists only in that process's memory.
//  4. [Approvals.Run] passes the Grant to the action's [Executor], most of which are in package ops/requests. Code that does something
//     sensitive takes a Grant as a parameter, and calls [Grant.Spend] before it carries out the act. Preparations can come
//     earlier: generating a key first presents the signed approval to the backup recipients, and logs in there. The entries that record
//     the acts name the grant, but the intents of the proofs of backups do not. An act on an HSM also sends the SignedApproval to the
//     ceremony process, which verifies it against the roster in its token's account, and records its nonce there.
//  5. The result is recorded, as done or failed.
//
// A crash between steps 3 and 5 leaves the request approved, with none, some or all of its acts carried out. When that node starts again it
// records the request as failed. It never resumes it, because a grant is used at most once; the officers look at what exists, and ask
// again. No other node closes such a request, so it stays approved if its node never returns.
//
// The only grant without officers is the grant of [Genesis], which creates the CA. It can be made only while the audit log is empty, and
// entry 0 records its acts. If that first start is interrupted, [ResumeGenesis] recreates the grant without the completed acts.
//
// # Terms for the signer
//
// Once an installation has signing limits, the approvals service adds to a request's parameters what a signer must know beyond the acts
// (terms.go, and package approvalterms). They come into force with the grant. A request whose terms are out of date is cancelled instead of
// being granted.
//
// # Releases
//
// A request to sign a release differs in two ways, which release.go and permit.go have. The officers may have named approvers in the key's
// policy, and this [quorum.Panel] then decides in their place; its signed approval opens no ceremony. And the act only closes the request:
// the requester collects the signatures afterwards, under a [Permit] that is verified from the votes each time.
//
// # User lists
//
// Entry 0 holds the digest of the first user list. The officers in force replace it as a whole ([quorum.ChangeUserListAct]), so there is
// always one document to sign, show and compare. The digest covers a version number, so returning to an earlier set of users yields a new
// user list. A request is bound to its user list, and is cancelled when that changes. The audit log records digests, not names.
//
// Each [quorum.UserListChange] carries its signed approval, so the [History] is a chain of signatures from entry 0. The server checks the
// chain at startup, and against its own memory at each use, so that it never shrinks. The signers' state logs, "audit verify" (through
// audit.Electorate) and chancery-verify check it too.
//
// A CLI key signs a text, and a passkey signs an assertion whose challenge is the vote's digest. The user list lists the relying party and
// its origins for offline verifiers. The console's WebAuthn libraries handle only enrolment and sign-in; votes are verified here.
//
// # Permissions
//
// Everything that needs no vote is decided by roles, and package rbac has the only table of them. A route or page names one
// [rbac.Permission]. If the permission can be limited to an issuer, a profile or a key, the handler checks again with the [rbac.Resource].
// A [Principal] is an officer, a service account, a workload, a user of an OpenID provider, or the admin token.
//
// Some operations are denied because of the authentication method, whatever the roles. A person who signed in without a passkey can neither
// submit requests to the officers nor create other principals, because that person could also be the officer who approves.
//
// # What it does not defend against
//
// A quorum of officers can do anything. A passkey cannot show what it signs, so a compromised server can mislead an officer who votes in
// the console; UserList.CLI requires some votes from the command line. Roles and service accounts are enforced by the server alone, from
// rows of its database. A ceremony process does not count acts: it refuses a signed approval that its state log has seen in another
// session, but the same session can present it again for two hours. docs/security/model.md has the rest.
//
// # Where to begin
//
// Read package quorum for the formats, then grant.go, and then propose.go, ballot.go, settle.go and run.go, which are the five steps.
// history.go has the user lists, access.go the callers, and serviceaccount.go the service accounts. Keys.Actions in ops/requests/keys.go
// leads from a grant to the HSMs, and cmd/internal/server/approvals.go builds the Approvals.
package admin

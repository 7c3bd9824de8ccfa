// Package statelog keeps the signer's state log: a token's own record of who the officers are and what they have allowed. With it, a
// ceremony process enforces that sensitive operations need several officers (promise P7) without trusting the database. The state log is an
// append-only text file, JOURNAL.mandates, beside the worker's journal on the node's disk. Messages call it the mandates file. It is not a
// login, and nothing of it is on the token. The child processes write it. The server reads it, and appends only when an offline HSM's
// activation begins and ends, and to record "sealed" for a backup HSM that genesis has designated.
//
// A grant reaches a ceremony process as a signed approval (proposal, votes and user list), together with all user lists since entry 0.
// [Accept] continues from the user list that the state log knows, verifies and records each change, and checks the approval against the
// last user list. A chain that lacks the known user list comes from an older database, and is refused. An empty state log trusts the first
// user list that it is shown (trust on first use). Genesis, the only time without approvals, lasts until the state log says "sealed".
//
// The signer of every node learns of a new user list at once. A signed approval expires with its user list, even between two processes of
// one operation; the operation must then be requested again.
//
// Each line is flushed to disk before [Account.Append] returns. A crash can leave a torn last line, which [Read] cuts off. A signed
// approval is recorded as spent before the token is touched, so a crash can waste an approval, but cannot make it usable in a second
// session.
//
// That is weaker than "each act once", which only the server enforces, in its memory (admin.Grant.Spend). A session is a random name that
// the server gives to all ceremony processes of one use of a grant. For two hours after its first use, a signed approval opens any number
// of processes in that session, and each checks only that an act is on the approval's list, without counting. A state log also knows only
// its own node. The state log of another node that has not seen the approval accepts it until it expires.
//
// Without a separate signer, the state log does not stop an intruder who controls the server's process or its user, because the server can
// write the file. It can only read the state logs of a separate signer.
//
// # The state log of the node
//
// User lists and spent approvals are in one state log for the whole node, which an operator founds with the ledger ID, so a guarded process
// trusts nothing on first use. That state log also has the officers' resolutions (delivery.go), which package follower takes from the audit
// log. Releases that had no signer kept user lists and spent approvals in the state log of each token, and [Read] still accepts those.
//
// A guarded process needs an approval for every act, and counts those acts whose repetition would do harm. The signing limits that
// resolutions bring are in a file beside that state log (signinglimits.go).
//
// Begin with approval.go. statelog.go has the file's format.
package statelog

// Package account keeps a token's own record of who the officers are and what they have allowed. With it, a ceremony process
// enforces that sensitive operations need several people (promise P7) without trusting the database. The account is an
// append-only text file, JOURNAL.mandates, beside the worker's journal on the node's disk. Messages call it the mandates file. It
// is not a login, and nothing of it is on the token. The child processes write it. The server reads it, and appends only when an
// offline member's activation begins and ends, and to seal a backup token that genesis has designated.
//
// A grant reaches a ceremony process as a warrant (proposal, votes and roster), together with all rosters since entry 0. [Accept]
// continues from the roster that the account knows, verifies and records each change, and checks the warrant against the last
// roster. A chain that lacks the known roster comes from an older database, and is refused. An empty account trusts the first
// roster that it is shown (trust on first use). Genesis, the only time without warrants, lasts until the account says "sealed".
//
// Running workers learn of a new roster at once, and the others when they start, on every node. A warrant expires with its
// roster, even between two processes of one act; the act must then be requested again.
//
// Each line is flushed to disk before [Account.Append] returns. A crash can leave a torn last line, which [Read] cuts off. A
// warrant is recorded as spent before the token is touched, so a crash can waste an approval, but cannot make it usable in a
// second session.
//
// That is weaker than "each act once", which only the server enforces, in its memory (admin.Grant.Spend). A session is a random
// name that the server gives to all ceremony processes of one use of a grant. For two hours after its first use, a warrant opens
// any number of processes in that session, and each checks only that an act is on the warrant's list, without counting. An account
// also knows only its own token on its own node. Another account that has not seen the warrant accepts it until it expires.
//
// In an installation with one user, the account does not stop an intruder who controls the server's process or its user, because
// the server can write the file.
//
// # Behind a signer
//
// The server can only read a signer's accounts. Rosters and spent warrants are then in one account for the whole node, which an
// operator founds with the ledger's ID, so nothing is trusted on first use. It also has the officers' resolutions (delivery.go). A
// guarded process needs a warrant for every act, and counts those acts whose repetition would do harm. The ceilings that resolutions
// bring are in a file beside that account (ceilings.go).
//
// Begin with mandate.go. account.go has the file's format.
package account

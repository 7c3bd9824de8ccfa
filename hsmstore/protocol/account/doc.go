// Package account keeps a token's own record of who the officers are and what they have allowed. With it, a ceremony process
// enforces that sensitive operations need several people (promise P7) without trusting the database. The account is an
// append-only text file beside the worker's journal, which messages call the mandates file. The child processes write it. The
// server reads it, and appends only when an offline member's activation begins and ends.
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
// warrant is recorded as spent before the token is touched, so a crash can waste an approval, but cannot make it usable twice.
//
// The account does not stop an intruder who controls the server's process or its user: the server names the file, and can write
// it.
//
// Begin with mandate.go. account.go has the file's format.
package account

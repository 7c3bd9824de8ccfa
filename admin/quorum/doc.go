// Package quorum has the formats in which officers decide, and the rules by which anybody can verify a decision: the [UserList] of users,
// the [Proposal] with its acts, the votes, and the [SignedApproval] that combines them. It stores nothing and asks no server, so the
// processes that hold a PIN use it to check the officers' signatures for themselves. Package admin takes a request from its proposal to its
// result, and explains the terms.
//
// Begin with proposal.go and signedapproval.go. userlist.go and change.go have the officers, and acts.go the words that they sign.
package quorum

package admin_test

import (
	"crypto/sha256"
	"testing"
	"testing/synctest"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/test/kit/expect"
)

// signedByCyd returns a request that the third officer signs.
func (n *node) signedByCyd(ask admin.Ask) admin.Ask {
	acts := must(testActs(ask.Parameters))
	p := n.terms(n.db.ID()).Draft(ask.Action, acts, ask.Parameters, quorum.OfficerRequester("cyd"), time.Now(), 0)

	ask.Officer = "cyd"
	ask.Proposal = must(p.Encode())
	ask.Signature = must(n.keys[2].SignVote(quorum.Request, ask.Proposal))
	return ask
}

func TestEntriesOfASignedRequestHaveAllEvidence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		ask := n.signedByCyd(newKey)
		ask.PanelPolicy = []byte("{}")
		a := must(n.approved(ask))
		n.work()

		var proposal audit.Fields
		proposal.Bytes(audit.TagProposal, ask.Proposal)
		proposal.Hash(audit.TagProposalHash, a.Hash)
		proposal.Bytes(audit.TagApprovers, ask.PanelPolicy)
		proposal.Hash(audit.TagOfficer, sha256.Sum256(n.userList.Officers[2].SPKI))
		proposal.Bytes(audit.TagVote, ask.Signature)
		n.db.expectEntry(t, audit.OpProposal, proposal)

		votes := []uint64{2, 3}
		var grant audit.Fields
		grant.Hash(audit.TagGrant, quorum.GrantHash(a.Hash, votes))
		grant.Hash(audit.TagProposalHash, a.Hash)
		grant.Bytes(audit.TagVotes, quorum.VoteIndexes(votes))
		n.db.expectEntry(t, audit.OpGrant, grant)

		var result audit.Fields
		result.Hash(audit.TagGrant, quorum.GrantHash(a.Hash, votes))
		result.Hash(audit.TagProposalHash, a.Hash)
		result.Text(audit.TagOutcome, "done")
		result.Hash(audit.TagSubject, audit.Digest("result", []byte(`"made"`)))
		n.db.expectEntry(t, audit.OpGrantResult, result)
	})
}

func TestEntriesOfARejectionAndACancellationHaveTheirReasons(t *testing.T) {
	n := newNode(t, nil)
	a := must(n.Propose(t.Context(), newKey))
	expect.ErrorIs(t, "the rejection", n.cast(0, a, quorum.Reject, "too early"), nil)
	must(n.Cancel(t.Context(), a.ID, "a mistake"))

	var vote audit.Fields
	vote.Hash(audit.TagProposalHash, a.Hash)
	vote.Hash(audit.TagOfficer, sha256.Sum256(n.userList.Officers[0].SPKI))
	vote.Uint8(audit.TagDecision, uint8(quorum.Reject))
	vote.Bytes(audit.TagVote, n.db.votes[a.Hash][0].Signature)
	vote.Text(audit.TagReason, "too early")
	n.db.expectEntry(t, audit.OpVote, vote)

	var end audit.Fields
	end.Hash(audit.TagProposalHash, a.Hash)
	end.Text(audit.TagOutcome, "cancelled")
	end.Text(audit.TagReason, "a mistake")
	n.db.expectEntry(t, audit.OpProposalEnd, end)
}

func TestEntriesNameTheEarlierUserListThatDecided(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, nil)
		addsEve := must(n.Propose(t.Context(), n.changeOfUsers(adding(must(admin.NewOfficerKey("eve"))))))
		must(n.approved(n.changeOfUsers(adding(must(admin.NewOfficerKey("dan"))))))
		n.work()

		expect.ErrorIs(t, "the votes", n.approveAll(addsEve), nil)
		n.work()

		record := n.db.record(addsEve.ID)
		earlier, _ := n.db.entries[record.GrantLeaf].Hash(audit.TagEarlierRoster)
		expect.Equal(t, "the user list in the grant", earlier, n.userList.Digest())

		var change audit.Fields
		change.Hash(audit.TagGrant, record.Grant)
		change.Hash(audit.TagRoster, n.db.history.Current().Digest())
		change.Uint64(audit.TagVersion, 2)
		change.Hash(audit.TagEarlierRoster, n.userList.Digest())
		n.db.expectEntry(t, audit.OpUserList, change)
	})
}

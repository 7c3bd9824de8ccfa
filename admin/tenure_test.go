package admin_test

import (
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/internal/refusal"
	"chancery/test/kit/expect"
)

func adding(key *admin.OfficerKey) func(*quorum.UserList) {
	officer := must(key.Officer())
	officer.Roles = []rbac.Assignment{{Role: rbac.CryptoOfficer}}
	return func(r *quorum.UserList) { r.Officers = append(r.Officers, officer) }
}

// askToChange makes a request for a change of the roster, and has the first officer approve it.
func (r *room) askToChange(edit func(*quorum.UserList)) *admin.Approval {
	now := must(r.approvals.UserLists(r.t.Context())).Current()
	next := now.Successor()
	edit(&next)

	a := must(r.approvals.Propose(r.t.Context(), admin.Ask{
		Action: quorum.ChangeUserList, Parameters: must(admin.ChangeParameters(now, next)),
	}))
	expect.ErrorIs(r.t, "the first vote", r.approve(0, a.ID, a.Proposal), nil)
	return a
}

// complete has the second officer approve a request, and waits until it is carried out.
func (r *room) complete(a *admin.Approval) {
	r.t.Helper()
	expect.ErrorIs(r.t, "the second vote", r.approve(1, a.ID, a.Proposal), nil)
	r.wait(a.ID, admin.Done)
}

func TestANewColleagueCancelsNoOtherRequest(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cyd")
	r.run()
	dan := must(admin.NewOfficerKey("dan"))

	key := r.propose("k1")
	expect.ErrorIs(t, "the first vote", r.approve(0, key.ID, key.Proposal), nil)
	outlived := r.propose("k2")
	addsDan := r.askToChange(adding(dan))
	addsDanAgain := r.askToChange(adding(must(admin.NewOfficerKey("dan"))))
	addsEve := r.askToChange(adding(must(admin.NewOfficerKey("eve"))))
	removesCyd := r.askToChange(func(next *quorum.UserList) { next.Officers = next.Officers[:2] })

	r.complete(addsDan)
	expect.Contains(t, "the reason of the second dan", r.wait(addsDanAgain.ID, admin.Cancelled).Reason, "conflicts with users")

	byDan := admin.Ballot{Officer: "dan", Decision: quorum.Approve, Signature: must(dan.SignVote(quorum.Approve, key.Proposal))}
	if _, err := r.approvals.Vote(t.Context(), key.ID, byDan); !refused(err, refusal.VoteRefused, "was added after") {
		t.Errorf("Vote by a newcomer = %v, want a refusal that says so", err)
	}

	r.complete(addsEve)
	r.complete(key)
	r.complete(removesCyd)
	r.wait(outlived.ID, admin.Cancelled)

	history := must(r.approvals.UserLists(t.Context()))
	var names []string
	for _, o := range history.Current().Officers {
		names = append(names, o.Name)
	}
	expect.Equal(t, "the people", names, []string{"ada", "bob", "eve", "dan"})
	expect.ErrorIs(t, "the check of the history", history.Check(t.Context(), r.ledger.Leaf), nil)
	r.verify()
}

package quorum_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/test/kit/expect"
)

// successor returns the next version of a roster, with more officers.
func successor(r quorum.UserList, added ...string) quorum.UserList {
	next := r.Successor()
	for _, name := range added {
		next.Officers = append(next.Officers, user(name, rbac.CryptoOfficer))
	}
	return next
}

func approveChange(from, to quorum.UserList) quorum.UserListChange {
	p := proposalFor(from)
	p.Action = quorum.ChangeUserList
	p.Acts = []string{quorum.ChangeUserListAct(to.Version, from.Digest(), to.Digest())}
	return quorum.UserListChange{UserList: to, SignedApproval: approve(from, p, "ada", "bob")}
}

func TestEvenAnApprovedUserListMustBeValid(t *testing.T) {
	first := newUserList()

	for _, c := range []struct {
		name   string
		change func(*quorum.UserList)
		reason string
	}{
		{"a higher quorum", func(r *quorum.UserList) { r.Quorum = 3 }, ""},
		{"a quorum of one", func(r *quorum.UserList) { r.Quorum = 1 }, "is not possible"},
		{"a skipped version", func(r *quorum.UserList) { r.Version++ }, "cannot follow"},
		{"a shared key", func(r *quorum.UserList) { r.Officers[2].SPKI = spkiOf("ada") }, "name or key twice"},
		{"a shared name", func(r *quorum.UserList) { r.Officers[2].Name = "ada" }, "name or key twice"},
		{"a passkey without an ID", func(r *quorum.UserList) { r.Officers[2].Passkeys[0].ID = nil }, "must have an ID"},
		{"a label of two lines", func(r *quorum.UserList) { r.Officers[2].Passkeys[0].Label = "a\nb" }, "and a label"},
	} {
		next := successor(newUserList())
		c.change(&next)
		expect.Outcome(t, c.name, approveChange(first, next).Follows(first.Digest()), c.reason)
	}
}

func TestUserListChangeMustBeTheApprovedOne(t *testing.T) {
	first := newUserList()
	change := approveChange(first, successor(first, "dan"))
	expect.Outcome(t, "the approved roster", change.Follows(first.Digest()), "")
	expect.Error(t, "another predecessor", change.Follows(change.UserList.Digest()), "not those in force")

	swapped := quorum.UserListChange{UserList: successor(first, "mallory"), SignedApproval: change.SignedApproval}
	expect.Error(t, "another roster", swapped.Follows(first.Digest()), "did not sign")

	p := must(quorum.DecodeProposal(change.SignedApproval.Proposal))
	p.Action = "generate-key"
	change.SignedApproval = approve(first, p, "ada", "bob")
	expect.Error(t, "another action", change.Follows(first.Digest()), "did not sign")
}

func TestMergedUserListHasOnlyApprovedChanges(t *testing.T) {
	first := newUserList()
	second := successor(first, "dan")
	tenure := quorum.TenureOf(first.Digest()).Then(approveChange(first, second))
	verify := func(approved, merged quorum.UserList) error {
		return tenure.Verify(quorum.UserListChange{UserList: merged, SignedApproval: approveChange(first, approved).SignedApproval})
	}

	approved := successor(first, "fay")
	merged := must(quorum.Merge(first, approved, second))
	expect.Outcome(t, "both additions", verify(approved, merged), "")
	expect.Error(t, "a third addition", verify(approved, successor(second, "fay", "mallory")), "did not sign")

	merged.Officers[len(merged.Officers)-1].SPKI = spkiOf("mallory")
	expect.Error(t, "another key for dan", verify(approved, merged), "is not the approved list")

	approved.Officers[len(approved.Officers)-1].SPKI = spkiOf("dan")
	expect.Error(t, "one key for fay and dan", verify(approved, successor(approved, "dan")), "name or key twice")

	_, err := quorum.Merge(first, approved, second)
	expect.Error(t, "Merge with one key for fay and dan", err, "name or key twice")
}

func TestOnlyAdditionsKeepEarlierApprovalsValid(t *testing.T) {
	first := newUserList()
	next := successor(first, "dan")
	expect.Equal(t, "OnlyAddsTo after an addition", next.OnlyAddsTo(first), true)

	expect.Equal(t, "OnlyAddsTo without an addition", successor(first).OnlyAddsTo(first), false)

	next.Officers = slices.Delete(next.Officers, 2, 3)
	expect.Equal(t, "OnlyAddsTo after a replacement", next.OnlyAddsTo(first), false)

	// The digest of version 0 does not cover passkeys, so they could have been added afterwards.
	first.Version = 0
	expect.Equal(t, "OnlyAddsTo of version 0 with passkeys", successor(first, "dan").OnlyAddsTo(first), false)
}

func TestUserListVersionDoesNotWrapAround(t *testing.T) {
	last := newUserList()
	last.Version = math.MaxUint64
	next := quorum.UserList{Quorum: 2, Officers: []quorum.Officer{{Name: "ada", SPKI: spkiOf("ada")}, {Name: "bob", SPKI: spkiOf("bob")}}}
	expect.Error(t, "Follows", approveChange(last, next).Follows(last.Digest()), "cannot follow")
}

func TestChangeWithAnUnreadableProposalFollowsNothing(t *testing.T) {
	first := newUserList()
	change := approveChange(first, successor(first))
	change.SignedApproval.Proposal = []byte("damaged")

	_, cause := quorum.DecodeProposal(change.SignedApproval.Proposal)
	expect.Error(t, "Follows", change.Follows(first.Digest()), fmt.Sprintf("version %d: %v", change.UserList.Version, cause))
}

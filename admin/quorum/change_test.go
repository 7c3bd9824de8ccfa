package quorum_test

import (
	"math"
	"slices"
	"testing"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/test/kit/expect"
)

// successor returns the next version of a roster, with more officers.
func successor(r quorum.Roster, added ...string) quorum.Roster {
	next := r.Successor()
	for _, name := range added {
		next.Officers = append(next.Officers, user(name, rbac.CryptoOfficer))
	}
	return next
}

func approveChange(from, to quorum.Roster) quorum.RosterChange {
	p := proposalFor(from)
	p.Action = quorum.ChangeRoster
	p.Acts = []string{quorum.ChangeRosterAct(to.Version, from.Digest(), to.Digest())}
	return quorum.RosterChange{Roster: to, Warrant: approve(from, p, "ada", "bob")}
}

func TestEvenAnApprovedRosterMustBeValid(t *testing.T) {
	first := newRoster()

	for _, c := range []struct {
		name   string
		change func(*quorum.Roster)
		reason string
	}{
		{"a higher quorum", func(r *quorum.Roster) { r.Quorum = 3 }, ""},
		{"a quorum of one", func(r *quorum.Roster) { r.Quorum = 1 }, "is not possible"},
		{"a skipped version", func(r *quorum.Roster) { r.Version++ }, "cannot follow"},
		{"a shared key", func(r *quorum.Roster) { r.Officers[2].SPKI = spkiOf("ada") }, "name or key twice"},
		{"a shared name", func(r *quorum.Roster) { r.Officers[2].Name = "ada" }, "name or key twice"},
		{"a passkey without an ID", func(r *quorum.Roster) { r.Officers[2].Passkeys[0].ID = nil }, "must have an ID"},
		{"a label of two lines", func(r *quorum.Roster) { r.Officers[2].Passkeys[0].Label = "a\nb" }, "and a label"},
	} {
		next := successor(newRoster())
		c.change(&next)
		expect.Outcome(t, c.name, approveChange(first, next).Follows(first.Digest()), c.reason)
	}
}

func TestRosterChangeMustBeTheApprovedOne(t *testing.T) {
	first := newRoster()
	change := approveChange(first, successor(first, "dan"))
	expect.Outcome(t, "the approved roster", change.Follows(first.Digest()), "")
	expect.Error(t, "another predecessor", change.Follows(change.Roster.Digest()), "not those in force")

	swapped := quorum.RosterChange{Roster: successor(first, "mallory"), Warrant: change.Warrant}
	expect.Error(t, "another roster", swapped.Follows(first.Digest()), "did not sign")

	p := must(quorum.DecodeProposal(change.Warrant.Proposal))
	p.Action = "generate-key"
	change.Warrant = approve(first, p, "ada", "bob")
	expect.Error(t, "another action", change.Follows(first.Digest()), "did not sign")
}

func TestMergedRosterHasOnlyApprovedChanges(t *testing.T) {
	first := newRoster()
	second := successor(first, "dan")
	tenure := quorum.TenureOf(first.Digest()).Then(approveChange(first, second))
	verify := func(approved, merged quorum.Roster) error {
		return tenure.Verify(quorum.RosterChange{Roster: merged, Warrant: approveChange(first, approved).Warrant})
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
	first := newRoster()
	next := successor(first, "dan")
	expect.Equal(t, "OnlyAddsTo after an addition", next.OnlyAddsTo(first), true)

	next.Officers = slices.Delete(next.Officers, 2, 3)
	expect.Equal(t, "OnlyAddsTo after a replacement", next.OnlyAddsTo(first), false)

	// The digest of version 0 does not cover passkeys, so they could have been added afterwards.
	first.Version = 0
	expect.Equal(t, "OnlyAddsTo of version 0 with passkeys", successor(first, "dan").OnlyAddsTo(first), false)
}

func TestRosterVersionDoesNotWrapAround(t *testing.T) {
	last := newRoster()
	last.Version = math.MaxUint64
	next := quorum.Roster{Quorum: 2, Officers: []quorum.Officer{{Name: "ada", SPKI: spkiOf("ada")}, {Name: "bob", SPKI: spkiOf("bob")}}}
	expect.Error(t, "Follows", approveChange(last, next).Follows(last.Digest()), "cannot follow")
}

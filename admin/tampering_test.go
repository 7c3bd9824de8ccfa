package admin_test

import (
	"context"
	"slices"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/test/kit/expect"
)

// alteredRequest is a database that returns one record for every request.
type alteredRequest struct {
	admin.Storage
	record admin.Record
}

func (s alteredRequest) Proposal(context.Context, string) (admin.Record, error) { return s.record, nil }

func (s alteredRequest) Granted(_ context.Context, after uint64, _ int) ([]admin.Record, error) {
	if s.record.GrantLeaf <= after {
		return nil, nil
	}
	return []admin.Record{s.record}, nil
}

// approvalsReading returns an approval service whose database has an altered record, with a hash that matches.
func (r *room) approvalsReading(record admin.Record) *admin.Approvals {
	record.Hash = quorum.ProposalHash(record.Proposal)
	return r.anotherApprovals(func(cfg *admin.Config) { cfg.Storage = alteredRequest{cfg.Storage, record} })
}

func TestVoteChecksTheStoredProposal(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	request := r.propose("k1")

	for _, c := range []struct {
		name   string
		change func(*quorum.Proposal)
		reason string
	}{
		{"another CA", func(p *quorum.Proposal) { p.Ledger[0]++ }, "belongs to another audit log"},
		{"other officers", func(p *quorum.Proposal) { p.UserList[0]++ }, "the quorum have changed"},
		{"another policy", func(p *quorum.Proposal) { p.Policy[0]++ }, "the policy has changed"},
		{"unchanged", func(*quorum.Proposal) {}, ""},
	} {
		p := request.Asked
		c.change(&p)
		record := request.Record
		record.Proposal = must(p.Encode())
		r.approvals = r.approvalsReading(record)
		expect.Outcome(t, c.name, r.approve(0, request.ID, record.Proposal), c.reason)
	}
	expect.Equal(t, "the number of recorded votes", r.leaves(audit.OpVote), 1)
}

func TestUnreadableProposalIsReportedAsTampering(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	request := r.propose("k1")
	record := request.Record
	record.Proposal = record.Proposal[1:]
	record.GrantLeaf = 1
	r.approvals = r.approvalsReading(record)

	expect.ErrorIs(t, "Vote", r.approve(0, request.ID, record.Proposal), audit.ErrTampered)

	_, err := r.approvals.Show(t.Context(), request.ID)
	expect.ErrorIs(t, "Show", err, audit.ErrTampered)

	_, err = r.approvals.Permit(t.Context(), request.ID)
	expect.ErrorIs(t, "Permit", err, audit.ErrTampered)

	resolutions := admin.Resolutions{Storage: alteredRequest{r.db.Users(), record}}
	_, err = resolutions.All(t.Context(), admin.History{Base: r.userList})
	expect.ErrorIs(t, "Resolutions.All", err, audit.ErrTampered)

	change := quorum.UserListChange{UserList: r.userList.Successor(), SignedApproval: quorum.SignedApproval{Proposal: record.Proposal}}
	_, err = admin.History{Base: r.userList, Changes: []quorum.UserListChange{change}}.Rows()
	expect.ErrorIs(t, "History.Rows", err, audit.ErrTampered)
}

func TestStoredProposalMustMatchItsHash(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	request := r.propose("k1")
	record := request.Record
	record.Proposal = r.propose("k2").Proposal
	r.approvals = r.anotherApprovals(func(cfg *admin.Config) { cfg.Storage = alteredRequest{cfg.Storage, record} })

	expect.Error(t, "Vote", r.approve(0, request.ID, record.Proposal), "does not match its hash")
}

// unreadableLists is a database that lists requests without their proposals.
type unreadableLists struct{ admin.Storage }

func (s unreadableLists) Proposals(ctx context.Context, state admin.State, limit int) ([]admin.Record, error) {
	records, err := s.Storage.Proposals(ctx, state, limit)
	for i := range records {
		records[i].Proposal = nil
	}
	return records, err
}

func TestSweepDoesNotDecideAnUnreadableProposal(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	request := r.propose("k1")
	r.approvals = r.anotherApprovals(func(cfg *admin.Config) { cfg.Storage = unreadableLists{cfg.Storage} })
	r.run()

	// A roster change sweeps the pending requests before it is done.
	r.complete(r.askToChange(adding(must(admin.NewOfficerKey("cy")))))
	expect.Equal(t, "the state", must(r.approvals.Show(t.Context(), request.ID)).State, admin.Pending)
}

// alteredUserLists is a database with another history of rosters.
type alteredUserLists struct {
	admin.Storage
	history admin.History
}

func (s alteredUserLists) UserLists(context.Context) (admin.History, error) { return s.history, nil }

func TestStoredUserListChangeMustBeSignedAndRecorded(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cy")
	r.run()
	r.complete(r.askToChange(func(next *quorum.UserList) { next.Quorum = 3 }))
	stored := must(r.approvals.UserLists(t.Context())).Changes[0]

	for _, c := range []struct {
		name   string
		change func(*quorum.UserListChange)
		reason string
	}{
		{"unchanged", func(*quorum.UserListChange) {}, ""},
		{"a forged vote", func(c *quorum.UserListChange) { c.SignedApproval.Votes[1].Signature = nil }, "not by officer bob"},
		{"another entry", func(c *quorum.UserListChange) { c.Leaf-- }, "does not record version 1 of the list of users"},
		{"another grant", func(c *quorum.UserListChange) {
			c.SignedApproval.Votes[1].Leaf++
		}, "does not record version 1 of the list of users"},
	} {
		change := stored
		change.SignedApproval.Votes = slices.Clone(stored.SignedApproval.Votes)
		c.change(&change)
		history := admin.History{Base: r.userList, Changes: []quorum.UserListChange{change}}
		expect.Outcome(t, c.name+", at startup", history.Check(t.Context(), r.ledger.Leaf), c.reason)

		approvals := r.anotherApprovals(func(cfg *admin.Config) { cfg.Storage = alteredUserLists{cfg.Storage, history} })
		_, err := approvals.UserLists(t.Context())
		expect.Outcome(t, c.name+", on a running node", err, c.reason)
	}

	asOtherOperation := func(ctx context.Context, index uint64) (audit.Leaf, error) {
		entry, err := r.ledger.Leaf(ctx, index)
		entry.Op = audit.OpConfig
		return entry, err
	}
	history := admin.History{Base: r.userList, Changes: []quorum.UserListChange{stored}}
	expect.Error(t, "another operation", history.Check(t.Context(), asOtherOperation), "does not record version 1 of the list of users")
}

func TestFirstUserListHasOnlyWhatItsDigestCovers(t *testing.T) {
	history := admin.History{Base: newCollege(2, "ada", "bob").userList}
	digest := history.Base.Digest()
	_, err := history.CheckChain(digest)
	expect.Outcome(t, "unchanged", err, "")

	history.Base.Officers[1].Passkeys = []quorum.Passkey{newAuthenticator(p256()).Passkey}
	_, err = history.CheckChain(digest)
	expect.Error(t, "an added passkey", err, "has CLI keys only")
}

// listedRecoveries is a database that claims that some entries are recoveries.
type listedRecoveries struct {
	audit.Reader
	entries []uint64
}

func (l listedRecoveries) Recoveries(context.Context) ([]uint64, error) { return l.entries, nil }

func TestRecoveryWithoutAnApprovalIsReportedAsTampering(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	for reason, entries := range map[string][]uint64{"": nil, "its signed approval cannot be read": {0}} {
		_, err := admin.RecoveryResolutions(t.Context(), listedRecoveries{r.db, entries}, admin.History{Base: r.userList})
		expect.Outcome(t, "RecoveryResolutions", err, reason)
	}
}

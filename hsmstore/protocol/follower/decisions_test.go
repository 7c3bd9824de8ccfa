package follower_test

import (
	"crypto/sha256"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/test/kit/expect"
)

// request returns an approved request with the parameters {}.
func (s *signer) request(by *officertest.Officers, nonce byte, action, act string) quorum.Resolution {
	p := must(quorum.DecodeProposal(by.SignedApproval(s.t, nonce, act).Proposal))
	p.Action = action
	p.Parameters = quorum.ParametersDigest([]byte("{}"))
	return quorum.Resolution{SignedApproval: *by.Signed(s.t, p), Parameters: []byte("{}")}
}

func about(w quorum.SignedApproval, op audit.Op, outcome admin.State) audit.Entry {
	var f audit.Fields
	f.Hash(audit.TagProposalHash, quorum.ProposalHash(w.Proposal))
	f.Text(audit.TagOutcome, string(outcome))
	return audit.Event(op, f)
}

func (s *signer) grant(r quorum.Resolution) error {
	return s.showWith(protocol.Entries{Grants: map[uint64]quorum.Resolution{s.next(): r}}, about(r.SignedApproval, audit.OpGrant, ""))
}

func (s *signer) changeUsers(c quorum.UserListChange) error {
	var f audit.Fields
	f.Hash(audit.TagRoster, c.UserList.Digest())
	shown := protocol.Entries{UserLists: map[uint64]protocol.UserListChain{s.next(): s.chain(c)}}
	return s.showWith(shown, audit.Event(audit.OpUserList, f))
}

func (s *signer) account() *statelog.Account { return must(statelog.Read(s.folder.Authority())) }

func TestAGrantMustComeWithItsRequest(t *testing.T) {
	s := newSigner(t)
	retire := s.request(s.officers, 1, admin.RetireCluster, quorum.RetireAct())
	entry := about(retire.SignedApproval, audit.OpGrant, "")

	expect.Error(t, "no request", s.show(entry), "has not shown")
	other := protocol.Entries{Grants: map[uint64]quorum.Resolution{1: s.request(s.officers, 2, "other", "act")}}
	expect.Error(t, "another request", s.showWith(other, entry), "has not shown")

	limits := s.request(s.officers, 3, admin.SetSigningLimits, "act")
	limits.Parameters = nil
	expect.Error(t, "signing limits without their parameters", s.grant(limits), "has not shown the parameters")

	short := retire
	short.SignedApproval.Votes = short.SignedApproval.Votes[:1]
	expect.ErrorIs(t, "one vote", s.grant(short), quorum.ErrNotGranted)
	expect.Equal(t, "the entries that were read", s.next(), 1)

	expect.ErrorIs(t, "the request", s.grant(retire), nil)
	expect.Equal(t, "whether it is in force", s.account().Approved(quorum.RetireAct()), true)
}

func TestARequestCountsBetweenItsGrantAndItsEnd(t *testing.T) {
	ceremony := spentapprovals.Use{Intent: audit.NoIndex}
	signature := spentapprovals.Use{Intent: 99, IsSignature: true}
	resumed := spentapprovals.Use{Intent: 1}

	for outcome, want := range map[admin.State][3]string{
		admin.Done:      {"is done", "", ""},
		admin.Failed:    {"failed", "failed", ""},
		admin.Cancelled: {"is cancelled", "is cancelled", "is cancelled"},
	} {
		s := newSigner(t)
		r := s.request(s.officers, 1, "other", "act")
		check := func(use spentapprovals.Use) error {
			return spentapprovals.Of(s.folder).CheckInForce(quorum.ProposalHash(r.SignedApproval.Proposal), use)
		}

		expect.Error(t, "before the grant", check(signature), "has no grant")
		expect.ErrorIs(t, "the grant", s.grant(r), nil)
		expect.ErrorIs(t, "after the grant", check(ceremony), nil)

		expect.ErrorIs(t, "the end", s.show(about(r.SignedApproval, audit.OpGrantResult, outcome)), nil)
		for i, use := range []spentapprovals.Use{ceremony, signature, resumed} {
			expect.Outcome(t, "after "+string(outcome), check(use), want[i])
		}
		expect.Error(t, "a second grant", s.grant(r), "already")

		expect.ErrorIs(t, "a recovery", follower.Start(s.folder, s.start(), follower.ByRecovery), nil)
		expect.Error(t, "after its entries were lost", check(ceremony), "has no grant")
	}
}

func TestARemovalIsDoneOnlyWhenTheSignerHasIt(t *testing.T) {
	s := newSigner(t)
	change, _ := s.officers.Succeed(t, 1, officertest.Without("ada"))
	done := about(change.SignedApproval, audit.OpGrantResult, admin.Done)

	expect.Error(t, "done without a grant", s.show(done), "does not have its change")
	expect.ErrorIs(t, "the grant", s.grant(quorum.Resolution{SignedApproval: change.SignedApproval}), nil)
	expect.Error(t, "done without the change", s.show(done), "does not have its change")
	expect.Error(t, "the entry without the list", s.show(audit.Event(audit.OpUserList, nil)), "has not shown how")

	forged := change
	forged.SignedApproval.Votes = forged.SignedApproval.Votes[:1]
	expect.ErrorIs(t, "the list with one vote", s.changeUsers(forged), quorum.ErrNotGranted)

	expect.ErrorIs(t, "the list", s.changeUsers(change), nil)
	expect.ErrorIs(t, "done", s.show(done), nil)
	expect.Equal(t, "the list in force", s.account().Tenure.InForce(), change.UserList.Digest())
	byFormer := s.request(s.officers, 2, admin.RetireCluster, "act")
	expect.ErrorIs(t, "a decision of the former officers", s.grant(byFormer), quorum.ErrNotGranted)

	// The known list must not pass for the result of another request.
	other := s.officers.Successor(t, 3, officertest.Without("bob"))
	expect.ErrorIs(t, "another grant", s.grant(quorum.Resolution{SignedApproval: other.SignedApproval}), nil)
	other.UserList = change.UserList
	expect.ErrorIs(t, "the known list", s.changeUsers(other), quorum.ErrNotGranted)
}

func TestAReleaseLastsWhileItsVotersAreAQuorum(t *testing.T) {
	for removed, want := range map[string]string{"eve": "", "ada": `no voting officer "ada"`} {
		s := newSigner(t)
		votes := s.officers.SignedApproval(t, 1, "act")
		change, _ := s.officers.Succeed(t, 2, officertest.Without(removed))
		expect.ErrorIs(t, "its grant", s.grant(quorum.Resolution{SignedApproval: change.SignedApproval}), nil)
		expect.ErrorIs(t, "the removal", s.changeUsers(change), nil)

		evaluator, _, err := follower.Evaluator(s.folder, nil, approvalterms.Evaluator{}.Clock)
		expect.ErrorIs(t, "Evaluator", err, nil)
		_, err = evaluator.CheckVotes(votes, nil, true)
		expect.Outcome(t, "a signature without "+removed, err, want)
		_, err = evaluator.CheckVotes(votes, nil, false)
		expect.Error(t, "a certificate without "+removed, err, "not those in force")
	}
}

func TestAnApprovalThatAnotherNodeHasUsedIsSpent(t *testing.T) {
	s := newSigner(t)
	use := approvalterms.Use{Request: [32]byte{5}, Index: 3, Message: sha256.Sum256([]byte{1})}
	naming := func(l *audit.Leaf) {
		l.Fields = append(l.Fields, audit.Field{Tag: audit.TagApproval, Value: use.Name()})
	}
	expect.ErrorIs(t, "its entries", s.show(intentOf(1, naming), closing(audit.KindDone, 1, 1)), nil)

	expect.ErrorIs(t, "the same bytes", spentapprovals.Of(s.folder).CheckUnspent(use), nil)
	use.Message[0]++
	expect.ErrorIs(t, "other bytes", spentapprovals.Of(s.folder).CheckUnspent(use), spentapprovals.ErrSpent)
}

func TestOnlyACheckpointOfWhatWasReadIsAccepted(t *testing.T) {
	s := newSigner(t)
	read := s.position().Tree
	present := func(size uint64, root tlog.Hash) error {
		return s.showWith(protocol.Entries{Checkpoint: &protocol.Continuation{Size: size, Root: root}})
	}

	expect.Error(t, "another root", present(read.Size, tlog.Hash{1}), "has forked")
	expect.Error(t, "a larger tree", present(read.Size+1, read.Root()), "has forked")
	expect.ErrorIs(t, "the tree", present(read.Size, read.Root()), nil)
	expect.Equal(t, "the checkpoint", s.position().Checkpoint, tlog.Tree{N: 1, Hash: read.Root()})

	_, err := follower.Follow(s.folder, protocol.Entries{Round: s.position().Round, Leaves: protocol.JoinItems([][]byte{{1}})}, s.now)
	expect.Error(t, "a malformed entry", err, "malformed")
}

func TestEntriesFromBeforeTheStartAreNotRefusedUntilTheEndOfTheLog(t *testing.T) {
	s := newSigner(t)
	start := s.start()
	start.Size = 100
	expect.ErrorIs(t, "the start", follower.Start(s.folder, start, follower.ByRecovery), nil)

	done := about(s.request(s.officers, 1, "other", "act").SignedApproval, audit.OpGrantResult, admin.Done)
	expect.ErrorIs(t, "the end of an earlier request", s.show(audit.Event(audit.OpConfig, nil), done), nil)
	expect.ErrorIs(t, "an operator's command", follower.Start(s.folder, start, follower.ByOperator), nil)
	expect.Error(t, "the same afterwards", s.show(done), "does not have its change")
}

func TestACancellationIsTrue(t *testing.T) {
	s := newSigner(t)
	change, _ := s.officers.Succeed(t, 1, officertest.Without("ada"))
	expect.Error(t, "a change of the users without a grant", s.changeUsers(change), "has not granted")
	expect.ErrorIs(t, "its cancellation", s.show(about(change.SignedApproval, audit.OpProposalEnd, admin.Cancelled)), nil)
	expect.Error(t, "the change afterwards", s.changeUsers(change), "has not granted")

	granted := s.request(s.officers, 2, "other", "act")
	expect.ErrorIs(t, "a grant", s.grant(granted), nil)
	cancelled := about(granted.SignedApproval, audit.OpProposalEnd, admin.Cancelled)
	expect.Error(t, "its cancellation", s.show(cancelled), "as if it were pending")
}

func TestTheEntryOfARetirementStopsTheSigner(t *testing.T) {
	s := newSigner(t)
	var f audit.Fields
	f.Text(audit.TagState, "retired")
	retired := audit.Event(audit.OpHSMState, f)

	expect.Error(t, "without the officers", s.show(retired), "have not approved")
	expect.ErrorIs(t, "their grant", s.grant(s.request(s.officers, 1, admin.RetireCluster, quorum.RetireAct())), nil)
	expect.ErrorIs(t, "the entry", s.show(retired), nil)
	expect.ErrorIs(t, "a certificate", follower.Stopped(s.folder, keyuse.KindCertificate), protocol.ErrRetired)
	expect.ErrorIs(t, "the last checkpoint", follower.Stopped(s.folder, keyuse.KindCheckpoint), nil)
}

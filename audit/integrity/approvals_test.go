package integrity

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// electorate stands in for a roster. A key is a text: an officer's name, or the name and a suffix such as "bob/spare".
type electorate struct {
	digest [32]byte
	people []string
	need   int
}

func (e electorate) Digest() [32]byte                     { return e.digest }
func (e electorate) Asked(requester, officer string) bool { return requester == "officer:"+officer }

func (e electorate) OfPanel(people []string, need int) audit.Electorate {
	return electorate{e.digest, people, need}
}

func (e electorate) Signer(hash [32]byte, decision uint8, proposal, signature []byte) (string, bool, error) {
	key, _, _ := strings.Cut(string(signature), " ")
	officer, _, _ := strings.Cut(key, "/")
	valid := hash == hashOf(key) && string(signature) == voteSignature(key, decision, proposal)
	if !valid || !slices.Contains(e.people, officer) {
		return "", false, errors.New("invalid signature")
	}
	return officer, true, nil
}

func (e electorate) Enough(officers []string, _ int) error {
	if len(officers) < e.need {
		return errors.New("no quorum")
	}
	return nil
}

func hashOf(text string) [32]byte { return sha256.Sum256([]byte(text)) }

func voteSignature(key string, decision uint8, proposal []byte) string {
	return fmt.Sprintf("%s %d %x", key, decision, sha256.Sum256(proposal))
}

func userListDigest(version uint64) [32]byte { return [32]byte{byte(version)} }

func userListRow(version, leaf uint64) audit.UserListRow {
	return audit.UserListRow{
		Electorate: electorate{userListDigest(version), []string{"alice", "bob", "carol"}, 2},
		Version:    version,
		Leaf:       leaf,
		Verify:     func() error { return nil },
		InTenure:   func(digest [32]byte) bool { return digest == userListDigest(version) },
	}
}

// proposal encodes a request of alice for one act.
func (l *testLog) proposal(ledger audit.LedgerID, act string) (raw []byte) {
	action, _, _ := strings.Cut(act, " ")
	f := tags{
		audit.ProposalLedger:     ledger[:],
		audit.ProposalAction:     action,
		audit.ProposalParameters: audit.Digest("parameters", nil),
		audit.ProposalActs:       listOf(act),
		audit.ProposalUserList:   userListDigest(1),
		audit.ProposalRequester:  "officer:alice",
		audit.ProposalNotBefore:  today,
		audit.ProposalExpires:    today.Add(time.Hour),
	}

	for _, field := range f.with(l.changes["proposal"]).encode() {
		raw = binary.BigEndian.AppendUint16(raw, uint16(field.Tag))
		raw = binary.BigEndian.AppendUint32(raw, uint32(len(field.Value)))
		raw = append(raw, field.Value...)
	}
	return raw
}

// request writes a proposal. The following votes and grants are for it.
func (l *testLog) request(act string, more tags) {
	raw := l.proposal(l.id, act)
	row := ProposalRow{Hash: audit.Digest("proposal", raw), State: "pending", Proposal: raw}
	row.Leaf = l.event("request", audit.OpProposal, more.with(tags{
		audit.TagProposal:     raw,
		audit.TagProposalHash: row.Hash,
		audit.TagOfficer:      hashOf("alice"),
		audit.TagVote:         voteSignature("alice", audit.DecisionRequest, raw),
	}))
	l.proposals = append(l.proposals, row)
}

func (l *testLog) vote(key string, decision uint8) uint64 {
	p := &l.proposals[len(l.proposals)-1]
	p.Votes++

	signature := []byte(voteSignature(key, decision, p.Proposal))
	row := VoteRow{Proposal: p.Hash, Officer: key, SPKI: []byte(key), Decision: decision, Signature: signature}
	row.Leaf = l.event("vote", audit.OpVote, tags{
		audit.TagProposalHash: p.Hash, audit.TagOfficer: hashOf(key), audit.TagDecision: decision, audit.TagVote: signature,
	})
	l.votes = append(l.votes, row)
	return row.Leaf
}

func (l *testLog) approve(key string) uint64 { return l.vote(key, audit.DecisionApprove) }

func (l *testLog) grant(votes ...uint64) [32]byte {
	var list []byte
	for _, index := range votes {
		list = binary.BigEndian.AppendUint64(list, index)
	}

	p := &l.proposals[len(l.proposals)-1]
	p.State = "approved"
	p.Grant = audit.Digest("grant", slices.Concat(p.Hash[:], list))
	p.GrantLeaf = l.event("grant", audit.OpGrant, tags{audit.TagProposalHash: p.Hash, audit.TagVotes: list, audit.TagGrant: p.Grant})
	return p.Grant
}

func (l *testLog) result() {
	p := &l.proposals[len(l.proposals)-1]
	p.State = "done"
	p.EndLeaf = l.event("result", audit.OpGrantResult, tags{
		audit.TagProposalHash: p.Hash, audit.TagGrant: p.Grant, audit.TagOutcome: "done",
	})
}

func TestInvalidVotesAreReported(t *testing.T) {
	const bobsVote = 2
	scenario := func(l *testLog) {
		l.begin()
		l.request("renew-machine", nil)
		l.approve("bob")
	}

	checkTampering(t, byBoth, scenario, map[string]tampering{
		"repeated proposal": then("unknown or a duplicate", func(l *testLog) { l.request("renew-machine", nil) }),
		"unknown proposal":  field("vote", audit.TagProposalHash, otherHash, "unknown or a duplicate"),
		"unnamed proposal":  field("request", audit.TagProposalHash, nil, "unknown or a duplicate"),
		"swapped proposal":  field("request", audit.TagProposal, "other", "has a different hash"),
		"unsigned request":  field("request", audit.TagOfficer, nil, "request has no signature"),
		"forged request":    field("request", audit.TagVote, "forged", "no officer signed this"),
		"other requester":   field("proposal", audit.ProposalRequester, "officer:carol", "is not the requester"),
		"unknown roster":    field("proposal", audit.ProposalUserList, otherHash, "names officers that the database does not"),
		"early vote":        field("proposal", audit.ProposalNotBefore, today.Add(61*time.Second), "is not in force"),
		"late vote":         field("proposal", audit.ProposalExpires, today.Add(-61*time.Second), "is not in force"),
		"earliest vote":     field("proposal", audit.ProposalNotBefore, today.Add(time.Minute), ""),
		"latest vote":       field("proposal", audit.ProposalExpires, today.Add(-time.Minute), ""),
		"no expiry":         field("proposal", audit.ProposalExpires, nil, "is not in force"),
		"unknown decision":  field("vote", audit.TagDecision, uint8(3), "a vote on a proposal that is pending"),
		"reversed decision": field("vote", audit.TagDecision, uint8(audit.DecisionReject), "no officer signed this"),
		"outsider votes":    then("no officer signed this", func(l *testLog) { l.approve("mallory") }),
		"requester votes":   then("the requester has no vote", func(l *testLog) { l.approve("alice") }),
		"same key again":    then("officer of entry 2 votes again", func(l *testLog) { l.approve("bob") }),
		"second key":        then("officer bob votes again", func(l *testLog) { l.approve("bob/spare") }),
		"one approval":      then("too few approvals", func(l *testLog) { l.grant(bobsVote) }),
		"counted twice":     then("not an approval of it", func(l *testLog) { l.grant(bobsVote, bobsVote) }),
		"rejection counted": then("not an approval of it", func(l *testLog) { l.grant(bobsVote, l.vote("carol", audit.DecisionReject)) }),
		"result too early":  then(`pending ends as "done"`, (*testLog).result),
		"approval of another proposal counted": then("not an approval of it", func(l *testLog) {
			l.request("retire-cluster", nil)
			l.grant(bobsVote, l.approve("carol"))
		}),
		"late grant": then("outside its validity period", func(l *testLog) {
			second := l.approve("carol")
			l.now = tomorrow
			l.grant(bobsVote, second)
		}),
	})
}

func completedRequest(l *testLog) {
	l.begin()
	l.request("renew-machine", nil)
	grant := l.grant(l.approve("bob"), l.approve("carol"))
	l.event("act", audit.OpServiceAccount, tags{audit.TagGrant: grant, audit.TagState: "renewed"})
	l.result()
}

func TestInvalidGrantsAreReported(t *testing.T) {
	checkTampering(t, byBoth, completedRequest, map[string]tampering{
		"other log":       field("proposal", audit.ProposalLedger, otherHash, "for another audit log or other officers"),
		"other roster":    field("proposal", audit.ProposalUserList, otherHash, "for another audit log or other officers"),
		"other act":       field("proposal", audit.ProposalActs, listOf("retire-cluster"), "is for something else"),
		"other hash":      field("grant", audit.TagGrant, otherHash, "or with another hash"),
		"unknown grant":   field("act", audit.TagGrant, otherHash, "was never made"),
		"unknown outcome": field("result", audit.TagOutcome, "rejected", `approved ends as "rejected"`),
		"other result":    field("result", audit.TagGrant, otherHash, `approved ends as "done"`),
		"second grant":    then("a grant of a proposal that is done", func(l *testLog) { l.grant(2, 3) }),
		"vote afterwards": then("a vote on a proposal that is done", func(l *testLog) { l.approve("alice") }),
		"use after the result": then("is used up", func(l *testLog) {
			l.event("", audit.OpConfig, tags{audit.TagGrant: l.proposals[0].Grant})
		}),
		"intent with an unknown grant": then("was never made", func(l *testLog) {
			l.intent("", audit.OpCMS, tags{audit.TagGrant: otherHash})
		}),
		"request from before officers were removed": {
			changes: map[string]tags{"proposal": {audit.ProposalUserList: otherHash}, "grant": {audit.TagEarlierRoster: otherHash}},
			reason:  "did more than add users",
		},
	})
}

func TestChangedApprovalRowsAreReported(t *testing.T) {
	const proposal, vote = "the row of its proposal is", "the row of its vote does not match"
	checkTampering(t, byBoth, completedRequest, map[string]tampering{
		"no rosters":      then("the officers or the quorum", func(l *testLog) { l.userLists = nil }),
		"no proposals":    then("0 proposals are stored", func(l *testLog) { l.proposals = nil }),
		"proposal text":   then("that it does not record", func(l *testLog) { l.proposals[0].Proposal = nil }),
		"proposal entry":  then("that it does not record", func(l *testLog) { l.proposals[0].Leaf++ }),
		"state":           then(proposal, func(l *testLog) { l.proposals[0].State = "pending" }),
		"vote count":      then(proposal, func(l *testLog) { l.proposals[0].Votes++ }),
		"grant":           then(proposal, func(l *testLog) { l.proposals[0].Grant = otherHash }),
		"grant entry":     then(proposal, func(l *testLog) { l.proposals[0].GrantLeaf++ }),
		"last entry":      then(proposal, func(l *testLog) { l.proposals[0].EndLeaf++ }),
		"parameters":      then("the stored parameters", func(l *testLog) { l.proposals[0].Parameters = []byte("{}") }),
		"result":          then("the stored result", func(l *testLog) { l.proposals[0].Result = []byte("{}") }),
		"no votes":        then("0 votes are stored", func(l *testLog) { l.votes = nil }),
		"voter":           then(vote, func(l *testLog) { l.votes[1].Officer = "alice" }),
		"vote's entry":    then(vote, func(l *testLog) { l.votes[1].Leaf = 0 }),
		"voter's key":     then(vote, func(l *testLog) { l.votes[1].SPKI = nil }),
		"decision":        then(vote, func(l *testLog) { l.votes[1].Decision = audit.DecisionReject }),
		"signature":       then(vote, func(l *testLog) { l.votes[1].Signature = nil }),
		"vote's proposal": then(vote, func(l *testLog) { l.votes[1].Proposal = otherHash }),
	})
}

func TestSensitiveEventsNeedAGrant(t *testing.T) {
	const reason = "it was done without a grant"
	cases := map[string]tampering{
		"HSM removed":      extra(audit.OpHSMState, tags{audit.TagState: "removed"}, reason),
		"cluster retired":  extra(audit.OpHSMState, tags{audit.TagState: "retired"}, reason),
		"access renewed":   extra(audit.OpServiceAccount, tags{audit.TagState: "renewed"}, reason),
		"key backed up":    extra(audit.OpBackup, tags{audit.TagKey: otherHash}, reason),
		"backup HSM added": extra(audit.OpBackup, tags{audit.TagState: "designated"}, reason),
	}
	for _, op := range []audit.Op{
		audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpKeyReplicate, audit.OpKeyDestroy, audit.OpKeyExport,
		audit.OpHSMAdd, audit.OpPolicy, audit.OpIssuerAdopt, audit.OpIssuerRenew, audit.OpRestore, audit.OpRecovery,
	} {
		cases[op.String()] = extra(op, nil, reason)
	}

	checkTampering(t, byBoth, func(l *testLog) { l.begin() }, cases)
}

func TestGrantAllowsNoOtherOperation(t *testing.T) {
	cases := map[string]tampering{}
	for _, op := range []audit.Op{
		audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpKeyReplicate, audit.OpKeyDestroy, audit.OpKeyExport,
		audit.OpHSMAdd, audit.OpPolicy, audit.OpIssuerAdopt, audit.OpIssuerRenew, audit.OpRevoke, audit.OpRecovery,
	} {
		cases[op.String()] = then("is for something else", func(l *testLog) { l.granted("", op, nil) })
	}

	checkTampering(t, byBoth, func(l *testLog) { l.begin("renew-machine") }, cases)
}

func changedUserList(l *testLog) {
	l.begin()
	l.request(fmt.Sprintf("change-roster 2 %x %x", userListDigest(1), userListDigest(2)), nil)
	grant := l.grant(l.approve("bob"), l.approve("carol"))
	index := l.event("change", audit.OpUserList, tags{audit.TagGrant: grant, audit.TagRoster: userListDigest(2), audit.TagVersion: 2})
	l.userLists = append(l.userLists, userListRow(2, index))
}

func TestUnapprovedUserListsAreReported(t *testing.T) {
	const missing = "does not contain the list of users that it put into force"
	checkTampering(t, byBoth, changedUserList, map[string]tampering{
		"no grant":        field("change", audit.TagGrant, nil, "changes the list of users without a grant"),
		"no roster":       field("change", audit.TagRoster, nil, "without naming the new list"),
		"no version":      field("change", audit.TagVersion, nil, "without naming the new list"),
		"unknown grant":   field("change", audit.TagGrant, otherHash, "no officers approved this list of users"),
		"other roster":    field("change", audit.TagRoster, otherHash, "no officers approved this list of users"),
		"other base":      field("change", audit.TagEarlierRoster, otherHash, "no officers approved this list of users"),
		"row's grant":     field("change", audit.TagEarlierRoster, userListDigest(1), missing),
		"row deleted":     then(missing, func(l *testLog) { l.userLists = l.userLists[:1] }),
		"row moved":       then(missing, func(l *testLog) { l.userLists[1].Leaf++ }),
		"row replaced":    then(missing, func(l *testLog) { l.userLists[1].Electorate = electorate{digest: otherHash} }),
		"row added":       then("no entry put into force", func(l *testLog) { l.userLists = append(l.userLists, userListRow(3, 9)) }),
		"first row moved": then("already in force before", func(l *testLog) { l.userLists[0].Leaf = 1 }),
	})
}

func TestPeriodicCheckReportsARolledBackUserList(t *testing.T) {
	periodic := func(l *testLog) error {
		s := l.sweeper()
		s.checkCurrent(l.t.Context())
		return s.ledger.Broken()
	}

	checkTampering(t, verifiers{"the periodic check": periodic}, changedUserList, map[string]tampering{
		"row deleted": then("does not contain the list of users", func(l *testLog) { l.userLists = l.userLists[:1] }),
	})
}

func TestRulesRefuseAnIntentWithAnUnknownGrant(t *testing.T) {
	l := newLog(t)
	l.begin()
	rules := NewRules(must(audit.DecodeLeaf(l.leaves[0].Bytes)))

	for grant, reason := range map[[32]byte]string{l.genesisGrant: "", otherHash: "was never made"} {
		intent := l.leaf("", audit.KindIntent, audit.OpCertificate, tags{audit.TagGrant: grant})
		expect.Outcome(t, "Admit", rules.Admit(1, intent), reason)
	}
}

func TestRulesRefuseAnEventWithoutAGrant(t *testing.T) {
	l := newLog(t)
	l.begin()
	rules := NewRules(must(audit.DecodeLeaf(l.leaves[0].Bytes)))

	expect.Error(t, "Admit", rules.Admit(1, l.leaf("", audit.KindEvent, audit.OpPolicy, nil)), "without a grant")
}

func TestEndedGrantDoesNotChangeTheUserList(t *testing.T) {
	approved := func(l *testLog) {
		l.begin()
		l.request(fmt.Sprintf("change-roster 2 %x %x", userListDigest(1), userListDigest(2)), nil)
		l.grant(l.approve("bob"), l.approve("carol"))
		l.result()
	}

	checkTampering(t, byBoth, approved, map[string]tampering{
		"late change": then("no officers approved this list of users", func(l *testLog) {
			l.event("", audit.OpUserList, tags{
				audit.TagGrant: l.proposals[0].Grant, audit.TagRoster: userListDigest(2), audit.TagVersion: 2,
			})
		}),
	})
}

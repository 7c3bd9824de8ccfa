package admin_test

import (
	"context"
	"encoding/json"
	"testing"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/test/kit/expect"
)

// newReleaseRoom returns an approval service of ada and bob that can approve releases.
func newReleaseRoom(t *testing.T) *room {
	r := newRoom(t, 2, "ada", "bob")
	r.approvals = r.anotherApprovals(func(cfg *admin.Config) {
		cfg.Actions[admin.SignRelease] = admin.Action{
			Acts:    func(context.Context, []byte) ([]string, error) { return []string{admin.SignRelease}, nil },
			Execute: func(context.Context, *admin.Grant, []byte) (any, error) { return struct{}{}, nil },
		}
	})
	return r
}

func releaseRequest(p admin.ReleaseParameters) admin.Ask {
	return admin.Ask{Action: admin.SignRelease, Parameters: must(json.Marshal(p)), Vouched: true}
}

var onlyAda = &quorum.Panel{People: []string{"ada"}, Need: 1}

func TestReleaseIsApprovedOnlyByApproversWhoCheckedIt(t *testing.T) {
	r := newReleaseRoom(t)
	parameters := admin.ReleaseParameters{Approvers: onlyAda, CheckedBy: audit.CheckedByApprovers}
	request := must(r.approvals.Propose(t.Context(), releaseRequest(parameters)))

	for _, c := range []struct {
		voter   *admin.OfficerKey
		checked bool
		reason  string
	}{
		{r.keys[1], true, "not an approver of this key"},
		{r.keys[0], false, "check the files"},
		{r.keys[0], true, ""},
	} {
		signature := must(c.voter.SignVote(quorum.Approve, request.Proposal))
		ballot := admin.Ballot{Officer: c.voter.Name, Decision: quorum.Approve, Signature: signature, Checked: c.checked}
		_, err := r.approvals.Vote(t.Context(), request.ID, ballot)
		expect.Outcome(t, "the vote of "+c.voter.Name, err, c.reason)
	}
	expect.Equal(t, "the number of recorded votes", r.leaves(audit.OpVote), 1)
}

func TestRequestNeedsEnoughVotersBesidesItsRequester(t *testing.T) {
	r := newReleaseRoom(t)

	for _, c := range []struct {
		requester string
		approvers *quorum.Panel
		reason    string
	}{
		{"machine:ci/officer:dan", nil, ""},
		{"machine:ci/officer:bob", nil, "too few"},
		{"machine:ci/officer:bob", onlyAda, ""},
		{"machine:ci/officer:ada", onlyAda, "needs the approval of 1 of ada"},
	} {
		ask := releaseRequest(admin.ReleaseParameters{Approvers: c.approvers})
		ask.Requester = c.requester
		expect.Outcome(t, "Check by "+c.requester, r.approvals.Check(t.Context(), ask), c.reason)

		_, err := r.approvals.Propose(t.Context(), ask)
		expect.Outcome(t, "Propose by "+c.requester, err, c.reason)
	}
}

// approvedRelease runs the approval service, and returns a release that both officers have approved.
func (r *room) approvedRelease() *admin.Approval {
	stop := r.run()
	defer stop()

	request := must(r.approvals.Propose(r.t.Context(), releaseRequest(admin.ReleaseParameters{Key: "nightly"})))
	r.approveFully(request)
	return r.wait(request.ID, admin.Done)
}

func TestPermitNeedsTheRecordedApprovalOfARelease(t *testing.T) {
	r := newReleaseRoom(t)
	request := r.approvedRelease()
	another := r.approvedRelease()
	pending := must(r.approvals.Propose(t.Context(), releaseRequest(admin.ReleaseParameters{Key: "nightly"})))

	for _, c := range []struct {
		name   string
		change func(*admin.Record)
		reason string
	}{
		{"unchanged", func(*admin.Record) {}, ""},
		{"cancelled", func(rec *admin.Record) { rec.State = admin.Cancelled }, "only an approved release"},
		{"another action", func(rec *admin.Record) { rec.Proposal = r.propose("k1").Proposal }, "there is no request"},
		{"another key", func(rec *admin.Record) { rec.Parameters = []byte(`{"key":"stable"}`) }, "not those that were signed"},
		{"a release without votes", func(rec *admin.Record) { rec.Proposal = pending.Proposal }, "has 0 of 2 approvals"},
		{"the grant of another release", func(rec *admin.Record) { rec.GrantLeaf = another.GrantLeaf }, "no such grant"},
		{"an entry that is not a grant", func(rec *admin.Record) { rec.GrantLeaf = rec.EndLeaf }, "no such grant"},
	} {
		record := request.Record
		c.change(&record)
		_, err := r.approvalsReading(record).Permit(t.Context(), request.ID)
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestCancellingAnApprovedReleaseNamesTheRemedy(t *testing.T) {
	r := newReleaseRoom(t)
	_, err := r.approvals.Cancel(t.Context(), r.approvedRelease().ID, "")
	expect.Error(t, "Cancel", err, "revoke the build's credential or disable the key")
}

func TestPermitExpires(t *testing.T) {
	r := newReleaseRoom(t)
	request := r.approvedRelease()
	expires := request.Asked.Expires.Add(admin.PermitGrace).Unix()

	for now, reason := range map[int64]string{expires - 1: "", expires: "expired at"} {
		r.now.Store(now)
		_, err := r.approvals.Permit(t.Context(), request.ID)
		expect.Outcome(t, "Permit", err, reason)
	}
}

func TestPermitIsInvalidAfterTheOfficersChange(t *testing.T) {
	r := newReleaseRoom(t)
	request := r.approvedRelease()
	r.run()
	r.complete(r.askToChange(func(next *quorum.UserList) { next.Officers[1].SPKI = newAuthenticator(p256()).SPKI }))

	_, err := r.approvals.Permit(t.Context(), request.ID)
	expect.Error(t, "Permit", err, "the officers or the quorum have changed")
}

// changingLimits asks for a change of signing limits with every request.
type changingLimits struct{ admin.SignerTerms }

func (changingLimits) For(context.Context, string, []byte) (approvalterms.Terms, error) {
	return approvalterms.Terms{SigningLimits: signlimit.Entries{"profile web": {Version: 1}}}, nil
}

func TestReleaseCannotChangeSigningLimits(t *testing.T) {
	approvals := newRoom(t, 2, "ada", "bob").anotherApprovals(func(cfg *admin.Config) { cfg.SignerTerms = changingLimits{} })
	for action, reason := range map[string]string{"change-policy": "", admin.SignRelease: "cannot change signing limits"} {
		_, err := approvals.WithTerms(t.Context(), action, []byte(`{}`))
		expect.Outcome(t, action, err, reason)
	}
}

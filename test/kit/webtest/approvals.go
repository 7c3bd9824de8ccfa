package webtest

import (
	"context"
	"strings"
	"sync"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/api/rbac"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/test/fake/fakeencryption"
)

// ApprovalID is the proposal that the fake approval service knows.
var ApprovalID = quorum.ProposalID(FakeProposal().Hash)

// FakeApprovals knows one proposal and one officer.
type FakeApprovals struct {
	Full  bool   // too many proposals wait
	fail  *error // of the next calls, if set
	Asked admin.Ask
	Voted []byte
}

// FakeProposal returns the one request of the approval service.
func FakeProposal() *admin.Approval {
	p := quorum.Proposal{Action: admin.GenerateKey, Acts: []string{"generate-key k1 code P-256"}, Requester: quorum.AdminToken,
		NotBefore: time.Unix(1790000000, 0).UTC(), Expires: time.Unix(1790086400, 0).UTC()}
	raw := Must(p.Encode())
	hash := quorum.ProposalHash(raw)
	return &admin.Approval{ID: quorum.ProposalID(hash), Asked: p, Quorum: 2,
		Hash: hash, Proposal: raw, Parameters: []byte(`{"name":"k1"}`), Leaf: 3, State: admin.Done, Grant: [32]byte{1},
		Result: []byte(`{"key":"k1"}`),
		Votes:  []quorum.VoteRecord{{Officer: "ada", Decision: quorum.Approve, Signature: []byte{0x30, 0}, Leaf: 4}}}
}

func (b *FakeApprovals) one(id string) (*admin.Approval, error) {
	if *b.fail != nil {
		return nil, *b.fail
	}
	if id != ApprovalID {
		return nil, &refusal.Error{Code: refusal.NoSuchItem, Field: "id", Detail: "there is no proposal with this id"}
	}
	return FakeProposal(), nil
}

func (b *FakeApprovals) Terms(context.Context) (admin.Terms, error) {
	return admin.Terms{UserList: fakeUserLists().Base}, nil
}

func (b *FakeApprovals) WithTerms(_ context.Context, _ string, parameters []byte) ([]byte, error) {
	return parameters, *b.fail
}

// fakeLimits are those of a CA with one key.
type fakeLimits struct{}

func (fakeLimits) Report(context.Context) (adminapi.SigningLimits, error) {
	allowance := signlimit.Allowance{Keys: []string{"orders"}, PerHour: signlimit.BulkRate, Use: signlimit.Encryption}
	entries := signlimit.Entries{"encryption orders": {Version: 1, Allowances: []signlimit.Allowance{allowance}}}
	return adminapi.SigningLimits{Digest: entries.Digest(), Enforced: entries.Digest(), Approved: entries}, nil
}

func (b *FakeApprovals) UserLists(context.Context) (admin.History, error) {
	return fakeUserLists(), *b.fail
}

// CLIKey is the CLI key of the officer cyd.
var CLIKey = sync.OnceValue(func() *admin.OfficerKey { return Must(admin.NewOfficerKey("cyd")) })

func fakeUserLists() admin.History {
	return admin.History{
		Base: quorum.UserList{
			Officers: []quorum.Officer{{Name: "ada", SPKI: []byte{1}}, {Name: "bob"}, Must(CLIKey().Officer())}, Quorum: 2,
		},
	}
}

// fakeOfficers are enrolments.
type fakeOfficers struct{ fail *error }

func fakeEnrolment(state string) admin.Enrolment {
	at := time.Unix(1790000000, 0).UTC()
	return admin.Enrolment{
		ID: ApprovalID, Name: "ada", Roles: []rbac.Assignment{{Role: rbac.Signer, Key: "release"}}, By: quorum.AdminToken, Created: at,
		Expires: at.Add(time.Hour), State: state,
	}
}

func (o fakeOfficers) Open(
	_ context.Context, name string, roles []rbac.Assignment, by string, _ time.Duration,
) (string, admin.Enrolment, error) {
	e := fakeEnrolment(admin.EnrolmentOpen)
	e.Name, e.Roles, e.By = name, roles, by
	return "5ec2e7", e, *o.fail
}

func (o fakeOfficers) List(context.Context) ([]admin.Enrolment, error) {
	return []admin.Enrolment{fakeEnrolment(admin.EnrolmentDone)}, *o.fail
}

func (o fakeOfficers) Named(_ context.Context, id string) (admin.Enrolment, error) {
	if *o.fail == nil && id != ApprovalID {
		return admin.Enrolment{}, &refusal.Error{Code: refusal.NoSuchItem, Field: "id", Detail: "there is no enrolment with this id"}
	}
	return fakeEnrolment(admin.EnrolmentDone), *o.fail
}

func (o fakeOfficers) Withdraw(context.Context, string, string, string) error { return *o.fail }

func (o fakeOfficers) Parameters(context.Context, admin.Enrolment) ([]byte, error) {
	return []byte(`{"before":"00"}`), *o.fail
}

func (b *FakeApprovals) Room(context.Context, string) error {
	if b.Full {
		return &refusal.Error{Code: refusal.Closed, Detail: "10 requests wait already"}
	}
	return nil
}

func (b *FakeApprovals) Propose(_ context.Context, a admin.Ask) (*admin.Approval, error) {
	b.Asked = a
	if a.Action == admin.GenerateKey && strings.Contains(string(a.Parameters), "issuer") {
		return nil, &refusal.Error{Code: refusal.BadProposal, Field: "parameters", Detail: "no issuer keys here"}
	}
	if a.Action == admin.IssueCertificate && *b.fail == nil {
		return fakeRequest(), nil
	}
	return b.one(ApprovalID)
}

// RequestID is that of a certificate that officers decided on, asked for by the admin token.
const RequestID = "00000000000000ce"

// ConnectionID is the ID of a request to connect a program.
const ConnectionID = "00000000000000d0"

// RevocationID is that of certificates that officers had revoked, asked for by the admin token.
const RevocationID = "00000000000000cf"

func fakeRequest() *admin.Approval {
	a := FakeProposal()
	a.ID, a.Asked.Action, a.Result = RequestID, admin.IssueCertificate, []byte(
		`{"serial":"4f2a","certificate":"https://ca.example:8443/api/v1/certificates/4f2a"}`)
	return a
}

func (b *FakeApprovals) Vote(_ context.Context, id string, v admin.Ballot) (*admin.Approval, error) {
	b.Voted = v.Signature
	if v.Officer != "ada" {
		return nil, &refusal.Error{Code: refusal.VoteRefused, Field: "officer", Detail: "no officer of this CA"}
	}
	return b.one(id)
}

func (b *FakeApprovals) Cancel(_ context.Context, id, _ string) (*admin.Approval, error) {
	return b.one(id)
}

func (b *FakeApprovals) Show(ctx context.Context, id string) (*admin.Approval, error) {
	if id == RequestID && *b.fail == nil {
		return fakeRequest(), nil
	}
	if id == ConnectionID {
		return fakeencryption.Connection(ctx, id)
	}
	if id == RevocationID {
		a := fakeRequest()
		a.ID, a.Asked.Action, a.Result = id, admin.RevokeMany, []byte(`{"revoked":7}`)
		return a, nil
	}
	return b.one(id)
}

func (b *FakeApprovals) List(_ context.Context, s admin.State) ([]*admin.Approval, error) {
	if s == "wild" {
		return nil, &refusal.Error{Code: refusal.BadProposal, Field: "state", Detail: "there is no such state"}
	}
	a, err := b.one(ApprovalID)
	return []*admin.Approval{a}, err
}

// fakeDescriber has the same words for every request.
type fakeDescriber struct{}

func (fakeDescriber) Describe(context.Context, string, []byte) request.Description {
	return request.Reversible(phrase.Of("do it"), phrase.Of("It is done."))
}

func (fakeDescriber) Assess(_ context.Context, v request.Viewer, _ string, _ []byte) request.Assessment {
	a := request.Assessment{Rows: []request.Row{request.Fact("Version", 2)}}
	if !v.Decided {
		a.Figures = []phrase.Phrase{phrase.Of("That affects %s things.", 2)}
		a.Warnings = []phrase.Phrase{phrase.Of("That stops a program.")}
	}
	return a
}

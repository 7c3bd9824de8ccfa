package ra_test

import (
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/csr"
	"chancery/internal/refusal"
	"chancery/ops/ra"
	"chancery/test/kit/expect"
)

var request = ca.Request{CSR: must(csr.Sample(must(csr.Template("www.example.org", nil))))}

func (f *fixture) order(t *testing.T, by admin.Caller, profile string) *ra.Order {
	return must(f.NewOrder(t.Context(), by, profile, ""))
}

func TestRoleMustCoverTheIssuerThatWouldSign(t *testing.T) {
	f := newFixture()
	for profile, issuer := range map[string]string{"tls-server": "other", "code": ""} {
		_, err := f.NewOrder(t.Context(), limited, profile, issuer)
		wantForbidden(t, err, rbac.IssueCertificates)
	}
}

func TestRequestCannotOverrideItsOrder(t *testing.T) {
	f := newFixture()
	other := ca.Request{Profile: "code", Issuer: "other", Requester: "officer:ada", Client: "198.51.100.1"}
	must(f.order(t, officer, "tls-server").Issue(t.Context(), other, ""))

	got := f.issued[0]
	if got.Profile != "tls-server" || got.Issuer != "issuing" || got.Requester != "officer:dan" || got.Client != officer.Address {
		t.Errorf("issued %+v, want the profile, issuer, requester and address of the order", got)
	}
}

func TestIdempotencyKeyBelongsToOneRequester(t *testing.T) {
	f := newFixture()
	serial := func(by admin.Caller) string {
		return must(f.order(t, by, "tls-server").Issue(t.Context(), request, "key")).Serial
	}

	first := serial(officer)
	expect.Equal(t, "the same requester gets the same certificate", serial(officer) == first, true)
	expect.Equal(t, "another requester gets the same certificate", serial(limited) == first, false)
}

func TestProfileThatNeedsApprovalBecomesARequest(t *testing.T) {
	f := newFixture()
	_, err := f.order(t, officer, "approved").Issue(t.Context(), request, "")
	wantRefusal(t, err, refusal.NeedsApproval)

	issued := must(f.order(t, officer, "approved").IssueOrRequest(t.Context(), request, "", "a new server"))
	if issued.Certificate != nil || issued.Request == nil {
		t.Fatalf("IssueOrRequest = %+v, want only a request", issued)
	}

	// Only a signature may name an officer.
	got := f.proposed[0]
	if got.Action != admin.IssueCertificate || got.Requester != admin.LoginProposer("officer:dan") || !got.Vouched {
		t.Errorf("proposed %+v, want a vouched request under the officer's login", got)
	}
}

func TestSingleSignOnCannotRequestACertificate(t *testing.T) {
	f := newFixture()
	_, err := f.order(t, ssoUser, "approved").IssueOrRequest(t.Context(), request, "", "")
	wantForbidden(t, err, rbac.Propose)

	_, err = f.order(t, ssoUser, "approved").Draft(t.Context(), request)
	wantForbidden(t, err, rbac.Propose)
}

func TestDraftFollowsTheProfile(t *testing.T) {
	f := newFixture()
	expect.Equal(t, "the draft without approval", must(f.order(t, officer, "tls-server").Draft(t.Context(), request)), nil)
	expect.Equal(t, "the requester of a draft", must(f.order(t, officer, "approved").Draft(t.Context(), request)).Requester, "officer:dan")

	_, err := f.order(t, officer, "reserved").Draft(t.Context(), request)
	wantRefusal(t, err, refusal.BadProfile)
}

func TestRequestForACANeedsThePermissionToPropose(t *testing.T) {
	f := newFixture()
	_, err := f.order(t, limited, "issuing").IssueOrRequest(t.Context(), request, "", "")
	wantForbidden(t, err, rbac.Propose)

	_, err = f.order(t, reader, "issuing").IssueOrRequest(t.Context(), ca.Request{CSR: request.CSR, NotAfter: time.Now()}, "", "")
	wantRefusal(t, err, refusal.BadValidity)

	must(f.order(t, reader, "issuing").IssueOrRequest(t.Context(), request, "", ""))
	if len(f.proposed) != 1 || f.proposed[0].Action != admin.SignSubordinate {
		t.Errorf("proposed %+v, want one request for a subordinate CA", f.proposed)
	}
}

func TestOnlyItsRequesterFollowsARequest(t *testing.T) {
	f := newFixture()
	show := func(action, requester string) error {
		f.request = &admin.Approval{Asked: quorum.Proposal{Action: action, Requester: requester}}
		_, err := f.OwnRequest(t.Context(), officer.Principal, "id")
		return err
	}

	expect.Equal(t, "a signed request", show(admin.RevokeMany, "officer:dan"), nil)
	expect.Equal(t, "a vouched request", show(admin.IssueCertificate, admin.LoginProposer("officer:dan")), nil)
	wantRefusal(t, show(admin.IssueCertificate, "officer:ada"), refusal.NoSuchItem)
	wantRefusal(t, show(admin.GenerateKey, "officer:dan"), refusal.NoSuchItem)
}

func TestUsableIssuers(t *testing.T) {
	f := newFixture()
	profile := shipped("tls-server")
	all := []ca.IssuerInfo{
		{Name: "root", Parent: "root"}, {Name: "other", Parent: "root"}, {Name: "issuing", Parent: "root"},
		{Name: "revoked", Parent: "root", Revoked: true}, {Name: "closed", Parent: "root", Closed: true},
	}
	want := func(by admin.Caller, names ...string) {
		t.Helper()
		if got := f.UsableIssuers(t.Context(), by.Principal, profile, all); !slices.Equal(got, names) {
			t.Errorf("UsableIssuers = %v, want %v", got, names)
		}
	}

	want(unlimited, "issuing", "other")
	want(limited, "issuing")
	profile.Requesters = []string{"officer:ada"}
	want(unlimited)
}

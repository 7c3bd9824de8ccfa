package admin_test

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"slices"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/test/kit/expect"
)

func TestKindOfCredentialLimitsPermissions(t *testing.T) {
	sensitive := []rbac.Permission{rbac.Propose, rbac.Vote, rbac.ManageOfficers, rbac.ManageServiceAccounts}

	for _, c := range []struct {
		name   string
		who    admin.Principal
		barred []rbac.Permission
	}{
		{"a passkey", admin.Principal{Kind: admin.ByOfficer}, nil},
		{"single sign-on", admin.Principal{Kind: admin.ByOIDC}, sensitive},
		{
			"a service account", admin.Principal{Kind: admin.ByServiceAccount},
			[]rbac.Permission{rbac.ManageOfficers, rbac.ManageServiceAccounts},
		},
		{"a new CLI login", admin.Principal{Kind: admin.ByOfficer, Login: "1"}, []rbac.Permission{rbac.Vote}},
		{
			"an old CLI login", admin.Principal{Kind: admin.ByOfficer, Login: "1", Stale: true},
			[]rbac.Permission{rbac.Vote, rbac.ManageOfficers, rbac.ManageServiceAccounts},
		},
		{"the admin token", admin.Principal{Kind: admin.ByAdminToken}, nil},
		{
			"a child of the admin token", admin.Principal{Kind: admin.ByAdminToken, Short: true},
			[]rbac.Permission{rbac.ManageOfficers, rbac.ManageServiceAccounts},
		},
	} {
		c.who.Assignments = role(rbac.Administrator)
		expect.Equal(t, c.name+": May(unknown)", c.who.May("unknown", rbac.Resource{}), false)

		for _, permission := range sensitive {
			want := !slices.Contains(c.barred, permission)
			expect.Equal(t, fmt.Sprintf("%s: May(%s)", c.name, permission), c.who.May(permission, rbac.Resource{}), want)

			some, all := c.who.Reach(permission)
			expect.Equal(t, fmt.Sprintf("%s: Reach(%s)", c.name, permission), all || len(some) > 0, want)
		}
	}
}

func TestApproversSeeOnlyTheirOwnRequests(t *testing.T) {
	request := &admin.Approval{Panel: &quorum.Panel{People: []string{"rita"}, Need: 1}}
	rita := officer("rita", role(rbac.Approver))
	account := admin.Principal{Kind: admin.ByServiceAccount, Name: "rita", Assignments: rita.Assignments}

	expect.Equal(t, "a listed approver", rita.MayReview(request), true)
	expect.Equal(t, "a request for the officers", rita.MayReview(&admin.Approval{}), false)
	expect.Equal(t, "another approver", officer("sam", rita.Assignments).MayReview(request), false)
	expect.Equal(t, "a listed user without the role", officer("rita", role(rbac.Signer)).MayReview(request), false)
	expect.Equal(t, "a service account of the same name", account.MayReview(request), false)
}

func TestRequestSignatureCoversTheKeyAndText(t *testing.T) {
	key := p256()
	ada := quorum.Officer{SPKI: must(x509.MarshalPKIXPublicKey(key.Public()))}
	bob := quorum.Officer{SPKI: must(x509.MarshalPKIXPublicKey(p256().Public()))}
	text := []byte("request")
	signature := must(crypto.SignMessage(key, rand.Reader, text, crypto.SHA256))

	expect.Equal(t, "unchanged", admin.VerifyRequest(ada, text, signature), true)
	expect.Equal(t, "another text", admin.VerifyRequest(ada, text[1:], signature), false)
	expect.Equal(t, "another officer", admin.VerifyRequest(bob, text, signature), false)
	expect.Equal(t, "no CLI key", admin.VerifyRequest(quorum.Officer{}, text, signature), false)
	expect.Equal(t, "a malformed key", admin.VerifyRequest(quorum.Officer{SPKI: ada.SPKI[1:]}, text, signature), false)
}

func TestOfficerCannotApproveTheirOwnUnsignedRequest(t *testing.T) {
	for name, who := range map[string]admin.Principal{
		"a key":             {Kind: admin.ByOfficer, Name: "ada"},
		"a CLI login":       {Kind: admin.ByOfficer, Name: "ada", Login: "1"},
		"a service account": {Kind: admin.ByServiceAccount, Name: "ci", Owner: "officer:ada"},
	} {
		expect.Equal(t, name+": MustSign", who.MustSign(), name == "a key")
		expect.Equal(t, name+": ada's request", quorum.IsOwnRequest(who.VouchedProposer(), "ada"), true)
		expect.Equal(t, name+": da's request", quorum.IsOwnRequest(who.VouchedProposer(), "da"), false)
	}
}

func TestDemotedOfficerCannotVote(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob", "cy")
	r.run()
	r.complete(r.askToChange(func(next *quorum.UserList) { next.Officers[2].Roles = role(rbac.Administrator) }))

	request := r.propose("k1")
	expect.Outcome(t, "the vote of ada", r.approve(0, request.ID, request.Proposal), "")
	expect.Error(t, "the vote of cy", r.approve(2, request.ID, request.Proposal), "is not a voting officer")
}

package admin_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/test/kit/expect"
)

func TestAccessKeyNeedsTheSecretOfAToken(t *testing.T) {
	s := newShop(t, 0)
	pepper := []byte("pepper")
	idOf := func(token string) string {
		id, _, err := admin.AccessKey(token, pepper)
		expect.Outcome(t, "AccessKey", err, "")
		return id
	}
	byCertificate := must(s.m.AddCertificate(t.Context(), s.dan, "desk", [32]byte{1}, [32]byte{2}, role(rbac.Decrypter), aDay))

	for _, c := range []struct {
		name, id string
		signed   bool
		want     error
	}{
		{"a valid signature", idOf(s.first), true, nil},
		{"an invalid signature", idOf(s.first), false, admin.ErrUnknownServiceAccount},
		{"an ID without its prefix", strings.TrimPrefix(idOf(s.first), "CHANCERY"), true, admin.ErrUnknownServiceAccount},
		{"an unknown ID", idOf(admin.PlanToken()), true, admin.ErrUnknownServiceAccount},
		{"the ID of a certificate", idOf(strings.Replace(s.first, s.one.ID, byCertificate.ID, 1)), true, admin.ErrUnknownServiceAccount},
	} {
		_, err := s.m.ByAccessKey(t.Context(), c.id, pepper, func(string) bool { return c.signed })
		expect.ErrorIs(t, c.name, err, c.want)
	}
}

// unavailableAccounts is a database in which every lookup fails.
type unavailableAccounts struct{ admin.ServiceAccountStorage }

func (unavailableAccounts) ServiceAccount(context.Context, string) (admin.ServiceAccount, error) {
	return admin.ServiceAccount{}, audit.ErrUnavailable
}

func TestMalformedTokenIsRefusedWithoutALookup(t *testing.T) {
	m := admin.ServiceAccounts{Storage: unavailableAccounts{}}

	for id, want := range map[string]error{
		"0123456789abcdef":    audit.ErrUnavailable,
		"0123456789abcde":     admin.ErrUnknownServiceAccount,
		"0123456789abcde\x00": admin.ErrUnknownServiceAccount,
	} {
		_, err := m.ByToken(t.Context(), "chy_"+id+"_"+strings.Repeat("a", 64))
		expect.ErrorIs(t, fmt.Sprintf("the ID %q", id), err, want)
	}

	for _, token := range []string{"0123456789abcdef_" + strings.Repeat("a", 64), "chy_0123456789abcdef_a"} {
		_, err := m.ByToken(t.Context(), token)
		expect.ErrorIs(t, token, err, admin.ErrUnknownServiceAccount)
	}
}

func TestByIDFindsOnlyCurrentAccounts(t *testing.T) {
	s := newShop(t, 0)
	_, err := s.m.ByID(t.Context(), s.one.ID)
	expect.ErrorIs(t, "a current account", err, nil)

	_, err = s.m.ByID(t.Context(), "0123456789abcdef")
	expect.ErrorIs(t, "an unknown account", err, admin.ErrUnknownServiceAccount)

	s.wait(90 * aDay)
	_, err = s.m.ByID(t.Context(), s.one.ID)
	expect.ErrorIs(t, "an expired account", err, admin.ErrUnknownServiceAccount)
}

func TestAccountWithABlockedKeyIsDenied(t *testing.T) {
	s := newShop(t, 0)
	one := must(s.m.AddCertificate(t.Context(), s.dan, "desk", [32]byte{1}, [32]byte{2}, role(rbac.Decrypter), aDay))

	for _, verdict := range []error{nil, admin.KeyError{Cause: errors.New("blocked")}, audit.ErrUnavailable} {
		s.m.CheckKey = func(context.Context, [32]byte, time.Time) error { return verdict }
		_, err := s.m.ByCertificate(t.Context(), one.Issuer, one.Secret)
		expect.ErrorIs(t, "ByCertificate", err, verdict)
	}
}

func TestPlannedAccountNeedsAnOwnerAndItsApproval(t *testing.T) {
	s := newShop(t, 0)
	approved := admin.PlannedServiceAccount{
		Name: "ci", Owner: "officer:dan", Token: admin.TokenDigest(admin.PlanToken()), Roles: role(rbac.Decrypter), Lifetime: aDay,
	}

	for _, c := range []struct {
		name   string
		change func(*admin.PlannedServiceAccount)
		reason string
	}{
		{"an unknown owner", func(p *admin.PlannedServiceAccount) { p.Owner = "officer:eve" }, "only an administrator can create"},
		{"another role", func(p *admin.PlannedServiceAccount) { p.Roles = role(rbac.Signer) }, "not in the grant"},
		{"another token", func(p *admin.PlannedServiceAccount) { p.Token = admin.TokenDigest(admin.PlanToken()) }, "not in the grant"},
		{"unchanged", func(*admin.PlannedServiceAccount) {}, ""},
	} {
		planned := approved
		c.change(&planned)
		_, err := s.m.Create(t.Context(), grantOf(approved.Act()), planned)
		expect.Outcome(t, c.name, err, c.reason)
	}
}

// giveToOrganisation makes the organisation the owner of the shop's account, and returns the account's new description.
func (s *shop) giveToOrganisation() admin.RenewedServiceAccount {
	p := admin.AdoptServiceAccountParameters{RenewedServiceAccount: s.one.Renewed()}
	expect.Outcome(s.t, "Adopt", s.m.Adopt(s.t.Context(), grantOf(p.Act()), p), "")
	return must(s.m.Storage.ServiceAccount(s.t.Context(), s.one.ID)).Renewed()
}

func TestOrganisationAccountGetsOnlyTheApprovedToken(t *testing.T) {
	s := newShop(t, 0)
	approved := admin.RotateServiceAccountParameters{
		RenewedServiceAccount: s.giveToOrganisation(), TokenDigest: admin.TokenDigest(admin.PlanToken()),
	}
	grant := grantOf(approved.Act())

	token := admin.PlanToken()
	other := approved
	other.TokenDigest = admin.TokenDigest(token)
	_, err := s.m.Rotate(t.Context(), grant, other)
	expect.ErrorIs(t, "another token", err, quorum.ErrNotGranted)
	s.ended("after the refusal", token)

	_, err = s.m.Rotate(t.Context(), grant, approved)
	expect.Outcome(t, "the approved token", err, "")
}

func TestOnlyAdministratorsRevokeAnOrganisationAccount(t *testing.T) {
	s := newShop(t, 0)
	s.giveToOrganisation()

	s.refused(s.m.Revoke(t.Context(), officer("dan", role(rbac.CryptoOfficer)), s.one.ID, "test"), "only an administrator can revoke")
	expect.Outcome(t, "an administrator", s.m.Revoke(t.Context(), s.dan, s.one.ID, "test"), "")
}

func TestRevokedAccountCannotBeRevived(t *testing.T) {
	s := newShop(t, 0)
	adoption := admin.AdoptServiceAccountParameters{RenewedServiceAccount: s.one.Renewed()}
	renewal := admin.RenewServiceAccountsParameters{
		ServiceAccounts: []admin.RenewedServiceAccount{s.one.Renewed()}, Until: s.one.End().Add(aDay),
	}
	check := func(reason string) {
		expect.Outcome(t, "MayAdopt", s.m.MayAdopt(t.Context(), adoption), reason)
		expect.Outcome(t, "MayRenew", s.m.MayRenew(t.Context(), renewal), reason)
	}
	check("")

	expect.Outcome(t, "Revoke", s.m.Revoke(t.Context(), s.dan, s.one.ID, "test"), "")
	check("already revoked")
}

func TestEndOverlapNeedsAReplacedCredential(t *testing.T) {
	s := newShop(t, 0)
	s.refused(s.m.EndOverlap(t.Context(), s.dan, s.one.ID, "test"), "no replaced credential")

	s.rotate()
	expect.Outcome(t, "after a rotation", s.m.EndOverlap(t.Context(), s.dan, s.one.ID, "test"), "")
	s.refused(s.m.EndOverlap(t.Context(), s.dan, s.one.ID, "test"), "no replaced credential")
}

func TestCreatorMustStillHaveAccess(t *testing.T) {
	m := &admin.ServiceAccounts{Approvals: newRoom(t, 2, "ada", "bob").approvals}
	wantCreator(t, m, "a listed user", admin.Creator{Requester: "officer:ada"}, nil)
	wantCreator(t, m, "an unlisted user", admin.Creator{Requester: "officer:eve"}, admin.ErrAccessEnded)
	wantCreator(t, m, "an unknown kind", admin.Creator{Requester: "other:ada"}, admin.ErrAccessEnded)
	wantCreator(t, m, "the admin token", admin.Creator{Requester: quorum.AdminToken}, nil)

	m.TokenOver = func(context.Context) (bool, error) { return true, nil }
	wantCreator(t, m, "the retired admin token", admin.Creator{Requester: quorum.AdminToken}, admin.ErrAccessEnded)
}

func TestCredentialIsValidUntilItExpiresOrIsRevoked(t *testing.T) {
	now := time.Unix(2_000_000_000, 0)
	later := now.Add(time.Second)

	for name, c := range map[string]struct {
		account         admin.ServiceAccount
		access, current bool
	}{
		"valid":    {admin.ServiceAccount{Expires: later}, true, true},
		"replaced": {admin.ServiceAccount{Expires: later, Replaced: now}, true, false},
		"revoked":  {admin.ServiceAccount{Expires: later, Revoked: now}, false, false},
		"expired":  {admin.ServiceAccount{Expires: now}, false, false},
	} {
		expect.Equal(t, name+": HasAccess", c.account.HasAccess(now), c.access)
		expect.Equal(t, name+": IsCurrent", c.account.IsCurrent(now), c.current)
	}
}

func TestOnlyOwnersAndAdministratorsManageAnAccount(t *testing.T) {
	account := admin.ServiceAccount{Owner: "officer:dan"}
	administrator := role(rbac.Administrator)

	for name, c := range map[string]struct {
		who            admin.Principal
		revoke, rotate bool
	}{
		"the owner":               {officer("dan", role(rbac.CryptoOfficer)), true, true},
		"the demoted owner":       {officer("dan", role(rbac.Auditor)), true, false},
		"another officer":         {officer("ada", role(rbac.CryptoOfficer)), false, false},
		"an administrator":        {officer("ada", administrator), true, false},
		"a limited administrator": {officer("ada", []rbac.Assignment{{Role: rbac.Administrator, Issuer: "lab"}}), false, false},
		"single sign-on":          {admin.Principal{Kind: admin.ByOIDC, Name: "dan", Assignments: administrator}, false, false},
		"a service account":       {admin.Principal{Kind: admin.ByServiceAccount, Name: "dan", Assignments: administrator}, false, false},
	} {
		expect.Equal(t, name+": RevocableBy", account.RevocableBy(c.who), c.revoke)
		expect.Equal(t, name+": RotatableBy", account.RotatableBy(c.who), c.rotate)
	}
}

func TestCertificateAccountHasNoToken(t *testing.T) {
	s := newShop(t, 0)
	secret := strings.Repeat("a", 64)
	one := must(s.m.AddCertificate(t.Context(), s.dan, "desk", [32]byte{1}, sha256.Sum256([]byte(secret)), role(rbac.Decrypter), aDay))

	_, err := s.m.ByToken(t.Context(), "chy_"+one.ID+"_"+secret)
	expect.ErrorIs(t, "ByToken", err, admin.ErrUnknownServiceAccount)
}

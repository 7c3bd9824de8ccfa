package admin_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// accountRows are service accounts in memory, with any dates that a test needs. Each call can fail.
type accountRows struct {
	admin.ServiceAccountStorage
	rows []admin.ServiceAccount
}

func (a accountRows) where(keep func(admin.ServiceAccount) bool) ([]admin.ServiceAccount, error) {
	return answer("accounts", slices.DeleteFunc(slices.Clone(a.rows), func(one admin.ServiceAccount) bool { return !keep(one) }))
}

func (a accountRows) Credentials(_ context.Context, id string) (admin.Credentials, error) {
	return a.where(func(one admin.ServiceAccount) bool { return one.AccountID() == id })
}

func (a accountRows) ServiceAccounts(context.Context, int) ([]admin.ServiceAccount, error) {
	return a.where(func(admin.ServiceAccount) bool { return true })
}

func (a accountRows) LiveServiceAccounts(_ context.Context, at time.Time) ([]admin.ServiceAccount, error) {
	return a.where(func(one admin.ServiceAccount) bool { return one.HasAccess(at) })
}

var (
	today      = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	adminToken = admin.Principal{Kind: admin.ByAdminToken}
)

// accountOf returns an account of the admin token that was used today. Its ID is its name.
func accountOf(name string, lifetime, left time.Duration) admin.ServiceAccount {
	return admin.ServiceAccount{
		ID: name, Name: name, Kind: admin.ServiceAccountCertificate, Owner: quorum.AdminToken, Roles: role(rbac.Signer),
		Created: today.Add(left - lifetime), Expires: today.Add(left), LastUsed: today,
	}
}

func accountsWith(rows ...admin.ServiceAccount) *admin.ServiceAccounts {
	return &admin.ServiceAccounts{
		Ledger:    &memory{},
		Storage:   accountRows{rows: rows},
		Now:       func() time.Time { return today },
		TokenOver: func(context.Context) (bool, error) { return answer("TokenOver", false) },
		CheckKey:  func(context.Context, [32]byte, time.Time) error { return inject.Point("CheckKey") },
	}
}

func idsOf(accounts []admin.ServiceAccount) (ids []string) {
	for _, one := range accounts {
		ids = append(ids, one.ID)
	}
	return ids
}

func TestLookupsOfAccountsReportEachFault(t *testing.T) {
	ctx := t.Context()
	m := accountsWith(accountOf("due", 90*aDay, aDay), accountOf("expired", 90*aDay, -60*aDay))
	withdrawn := func(name string) error {
		return errorOf(m.RequesterWithdrawn(ctx, quorum.Proposal{Requester: "machine:" + name + "/" + quorum.AdminToken, NotBefore: today}))
	}

	for what, operation := range map[string]func() error{
		"Creator":                  func() error { return errorOf(m.Creator(ctx, admin.Creator{Requester: quorum.AdminToken})) },
		"DueForRenewal":            func() error { return errorOf(m.DueForRenewal(ctx)) },
		"a requester with access":  func() error { return withdrawn("due") },
		"a requester that expired": func() error { return withdrawn("expired") },
	} {
		expect.ErrorIs(t, what, inject.EachFault(t, what, operation), nil)
	}
}

func TestRenewalIsDueInTheLastThirdOfALongLifetime(t *testing.T) {
	ownerless := accountOf("ownerless", 90*aDay, aDay)
	ownerless.Roles = nil
	m := accountsWith(
		accountOf("a month before its end", 300*aDay, 30*aDay),
		accountOf("earlier than that", 300*aDay, 30*aDay+1),
		accountOf("in its last third", 30*aDay, 10*aDay),
		accountOf("before its last third", 30*aDay, 10*aDay+1),
		accountOf("meant to expire", 30*aDay-1, aDay),
		ownerless,
	)
	expect.Equal(t, "the accounts", idsOf(must(m.DueForRenewal(t.Context()))), []string{"in its last third", "a month before its end"})
}

func TestAccountsAreListedNewestFirst(t *testing.T) {
	m := accountsWith(accountOf("b", 3*aDay, aDay), accountOf("a", 3*aDay, aDay), accountOf("newest", 2*aDay, aDay))
	expect.Equal(t, "the accounts", idsOf(must(m.List(t.Context()))), []string{"newest", "a", "b"})
}

func TestRenewalOfAnExpiredAccountNeedsAMinuteAndAFreeName(t *testing.T) {
	expired := accountOf("shop", 90*aDay, -aDay)
	namesake := accountOf("younger", aDay, aDay)
	namesake.Name = expired.Name
	renew := func(m *admin.ServiceAccounts, lifetime time.Duration) error {
		asked := []admin.RenewedServiceAccount{expired.Renewed()}
		return m.MayRenew(t.Context(), admin.RenewServiceAccountsParameters{ServiceAccounts: asked, Until: today.Add(lifetime)})
	}

	expect.Boundary(t, "the shortest renewal", time.Minute, time.Minute-1, func(d time.Duration) error {
		return renew(accountsWith(expired), d)
	})
	expect.Error(t, "a name that is taken", renew(accountsWith(expired, namesake), aDay), "already has access, as younger")
}

func TestNewAccountsAreLimitedInNumberAndInTheLifetimeOfTheirTokens(t *testing.T) {
	create := func(others int, tokenLifetime time.Duration) error {
		m := accountsWith(slices.Repeat([]admin.ServiceAccount{accountOf("other", aDay, aDay)}, others)...)
		_, _, err := m.NewRenewableToken(t.Context(), adminToken, "shop", role(rbac.Signer), aDay, tokenLifetime)
		return err
	}

	expect.Boundary(t, "the other accounts", 999, 1000, func(others int) error { return create(others, 0) })
	expect.Boundary(t, "the lifetime of a token", time.Minute, time.Minute-1, func(d time.Duration) error { return create(0, d) })
}

func TestEntriesOfApprovedChangesOfAnAccountNameTheirGrant(t *testing.T) {
	one := accountOf("shop", 90*aDay, aDay)
	expectEntry := func(m *admin.ServiceAccounts, g *admin.Grant, of admin.ServiceAccount, reason string, ends time.Time) {
		t.Helper()

		var want audit.Fields
		want.Hash(audit.TagSubject, of.Subject())
		want.Text(audit.TagRequester, "officers")
		want.Text(audit.TagState, "renewed")
		want.Text(audit.TagReason, reason)
		want.List(audit.TagRoles, []byte("signer"))
		want.Uint64(audit.TagExpires, uint64(ends.Unix()))
		want.Hash(audit.TagGrant, g.Hash())
		m.Ledger.(*memory).expectEntry(t, audit.OpServiceAccount, want)
	}

	m := accountsWith(one)
	described := one.Renewed()
	renewal := admin.RenewServiceAccountsParameters{ServiceAccounts: []admin.RenewedServiceAccount{described}, Until: today.Add(9 * aDay)}
	g := grantOf(quorum.RenewServiceAccountAct(one.ID, one.Name, renewal.Until))
	must(m.Renew(t.Context(), g, renewal))
	expectEntry(m, g, one, "", renewal.Until)

	adoption := admin.AdoptServiceAccountParameters{RenewedServiceAccount: described}
	g = grantOf(adoption.Act())
	expect.ErrorIs(t, "Adopt", m.Adopt(t.Context(), g, adoption), nil)
	expectEntry(m, g, one, "shop belongs to the organisation", one.Expires)

	one.Adopted = today
	m = accountsWith(one)
	rotation := admin.RotateServiceAccountParameters{RenewedServiceAccount: described, TokenDigest: admin.TokenDigest(admin.PlanToken())}
	g = grantOf(rotation.Act())
	fresh := must(m.Rotate(t.Context(), g, rotation))
	expectEntry(m, g, fresh, "credential "+fresh.ID+" of shop replaces shop", one.Expires)

	rotation.Overlap = -1
	expect.Error(t, "a negative overlap", m.MayRotate(t.Context(), rotation), "the overlap must be")
}

func TestPlannedCredentialHasAnUnpredictableSecret(t *testing.T) {
	digest := admin.TokenDigest(admin.PlanToken())
	first := must(admin.CredentialOf(digest))
	second := must(admin.CredentialOf(digest))
	isSame := first.Secret == second.Secret
	expect.Equal(t, "whether two credentials have the same secret", isSame, false)
}

// Clients keep these keys, so their derivation must never change.
func TestKeysThatAreDerivedFromAToken(t *testing.T) {
	mac := func(key, text []byte) []byte {
		h := hmac.New(sha256.New, key)
		h.Write(text)
		return h.Sum(nil)
	}
	secret := strings.Repeat("s", 64)
	hash := sha256.Sum256([]byte(secret))
	macKey := mac(hash[:], []byte("chancery/mac-key/v1"))

	token := "chy_0000000000000000_" + secret
	expect.Equal(t, "the MAC key", must(admin.MACKey(token)), macKey)

	id, accessSecret, err := admin.AccessKey(token, []byte("pepper"))
	expect.ErrorIs(t, "AccessKey", err, nil)
	expect.Equal(t, "the ID of the access key", id, "CHANCERYAAAAAAAAAAAAA")
	expect.Equal(t, "its secret", accessSecret, base64.StdEncoding.EncodeToString(mac([]byte("pepper"), macKey)))

	for token, reason := range map[string]string{token[:30]: "not the API token", "chy_000000000000000x_" + secret: "is damaged"} {
		_, _, err := admin.AccessKey(token, nil)
		expect.Error(t, "AccessKey of "+token, err, reason)
	}
}

func TestMalformedOriginIsAnError(t *testing.T) {
	expect.Error(t, "Text", errorOf(admin.Origin{Kind: admin.ByLogin, Account: "\xff"}.Text()), "encoding the origin")
	expect.Error(t, "ParseOrigin", errorOf(admin.ParseOrigin("{")), "reading the origin")
}

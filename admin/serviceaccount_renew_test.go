package admin_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/test/kit/expect"
)

const aDay = 24 * time.Hour

func TestRenewalOfServiceAccounts(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	ctx, adm := t.Context(), role(rbac.Administrator)
	m, dan := r.serviceAccounts(adm...), officer("dan", adm)
	tokens := map[string]string{}
	create := func(name string, given rbac.Role, lifetime time.Duration, used bool) admin.ServiceAccount {
		token, one, err := m.NewToken(ctx, dan, name, role(given), lifetime)
		if err != nil {
			t.Fatal(err)
		}
		tokens[name] = token
		if used {
			must(m.ByToken(ctx, token))
		}
		return one
	}
	due := func(after time.Duration) string {
		r.now.Add(int64(after / time.Second))
		var names []string
		for _, one := range must(m.DueForRenewal(ctx)) {
			names = append(names, one.Name)
		}
		slices.Sort(names)
		return strings.Join(names, " ")
	}
	shop, gone := create("shop", rbac.Signer, 90*aDay, true), create("gone", rbac.Signer, 90*aDay, true)
	create("idle", rbac.Signer, 90*aDay, false)
	create("restore", rbac.Decrypter, 90*aDay, false)
	create("task", rbac.Signer, 7*aDay, true)
	if got := due(6*aDay) + due(53*aDay); got != "" {
		t.Errorf("due too early: %s", got)
	}
	if got := due(2 * aDay); got != "gone restore shop" {
		t.Errorf("due in the last 30 days: %s", got)
	}

	until := m.Now().Add(365 * aDay)
	p := admin.RenewServiceAccountsParameters{ServiceAccounts: []admin.RenewedServiceAccount{shop.Renewed(), gone.Renewed()}, Until: until}
	for what, c := range map[string]struct {
		change func(*admin.RenewServiceAccountsParameters)
		reason string
	}{
		"other roles than it has": {
			func(p *admin.RenewServiceAccountsParameters) {
				p.ServiceAccounts[0].Roles = []string{"auditor"}
			}, "no service account with this id",
		},
		"another name": {func(p *admin.RenewServiceAccountsParameters) {
			p.ServiceAccounts[0].Name = "harmless"
		}, "no service account with this id"},
		"two years":      {func(p *admin.RenewServiceAccountsParameters) { p.Until = until.Add(365 * aDay) }, "access must last"},
		"an earlier end": {func(p *admin.RenewServiceAccountsParameters) { p.Until = m.Now().Add(aDay) }, "already has access until"},
	} {
		t.Run(what, func(t *testing.T) {
			wrong := admin.RenewServiceAccountsParameters{ServiceAccounts: slices.Clone(p.ServiceAccounts), Until: until}
			c.change(&wrong)
			expect.Error(t, "MayRenew", m.MayRenew(ctx, wrong), c.reason)
		})
	}
	if _, err := m.Renew(ctx, nil, p); m.MayRenew(ctx, p) != nil || !errors.Is(err, quorum.ErrNotGranted) {
		t.Errorf("without officers: %v", err)
	}
	if err := m.Revoke(ctx, dan, gone.ID, "leaked"); err != nil {
		t.Fatal(err)
	}
	g := must(admin.Genesis(audit.Head{},
		[]string{quorum.RenewServiceAccountAct(shop.ID, "shop", until), quorum.RenewServiceAccountAct(gone.ID, "gone", until)}))
	if result := must(m.Renew(ctx, g, p)); !slices.Equal(result.Renewed, []string{"shop"}) || len(result.Skipped) != 1 {
		t.Errorf("one was revoked before the vote: %+v", result)
	}
	if got := due(40*aDay) + "," + due(20*aDay); got != "restore," {
		t.Errorf("due after their end: %s", got)
	}
	for name, token := range tokens {
		want := admin.ErrUnknownServiceAccount
		if name == "shop" {
			want = nil
		}
		_, err := m.ByToken(ctx, token)
		expect.ErrorIs(t, "ByToken of "+name, err, want)
	}
}

// lineage has the issuer "new", of SPKI 2, in the place of "old", of SPKI 1.
type lineage struct{}

func (lineage) Successors(name string) []string { return map[string][]string{"old": {"new"}}[name] }

func (lineage) Predecessors(spki [32]byte) [][32]byte {
	return map[[32]byte][][32]byte{{2}: {{1}}}[spki]
}

func TestAccessFollowsAnIssuer(t *testing.T) {
	r := newRoom(t, 2, "ada", "bob")
	r.run()
	adm := role(rbac.Administrator)
	m := r.serviceAccounts(adm...)
	m.Lineage = lineage{}
	key := [32]byte{9}
	limited := []rbac.Assignment{{Role: rbac.RegistrationOfficer, Issuer: "old", Profile: "mtls"}}
	must(m.AddCertificate(t.Context(), officer("dan", adm), "shop", [32]byte{1}, key, limited, time.Hour))

	p := must(m.ByCertificate(t.Context(), [32]byte{2}, key))
	for on, want := range map[rbac.Resource]bool{
		{Issuer: "new", Profile: "mtls"}: true, {Issuer: "new", Profile: "smime"}: false, {Issuer: "other", Profile: "mtls"}: false,
	} {
		if p.May(rbac.IssueCertificates, on) != want {
			t.Errorf("%+v: want %v", on, want)
		}
	}

	if _, err := m.ByCertificate(t.Context(), [32]byte{3}, key); !errors.Is(err, admin.ErrUnknownServiceAccount) {
		t.Errorf("the same key under an unrelated issuer: %v", err)
	}
}

package devices_test

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/enrol/devices"
	"chancery/test/fake/device"
	"chancery/test/kit/expect"
)

func TestInvitationState(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		name, want string
		change     func(*devices.Invitation)
	}{
		{"last second", devices.Open, func(*devices.Invitation) {}},
		{"at its expiry", "expired", func(i *devices.Invitation) { i.Expires = now }},
		{"created in the future", "expired", func(i *devices.Invitation) { i.Created = now.Add(61 * time.Minute) }},
		{"with a certificate", "used", func(i *devices.Invitation) { i.Serial = "1" }},
		{"ended without a certificate", "revoked", func(i *devices.Invitation) { i.Ended = now }},
		{"without its creator", "orphaned", func(i *devices.Invitation) { i.Orphaned = true }},
	} {
		i := devices.Invitation{Created: now, Expires: now.Add(time.Second)}
		c.change(&i)
		expect.Equal(t, c.name, i.State(now), c.want)
	}
}

func TestInviteRefuses(t *testing.T) {
	options := func(names ...string) devices.Options {
		return devices.Options{Names: append([]string{hostName}, names...)}
	}
	f := newFixture(t)
	f.accepts(f.invite)
	for reason, w := range map[string]devices.Options{
		"does not allow dns:other.example": options("other.example"),
		"may not choose":                   options("upn:jane@net.example"),
		"takes no OU":                      options("subject:OU=lab"),
		"lasts at most":                    {Names: []string{hostName}, Lifetime: devices.MaxLifetime + time.Second},
		"name a provisioner":               {Names: []string{hostName}, Provisioner: "other"},
	} {
		f.refuses(reason, func() error { return errOf(f.Invite(t.Context(), f.caller, w)) })
	}

	for _, c := range []refusalCase{
		{"enroller", "lacks the role", func(f *fixture) { f.caller.Assignments[0].Role = rbac.Enroller }},
		{"role for another issuer", "lacks the role", func(f *fixture) { f.caller.Assignments[0].Issuer = "limited" }},
		{"role for another profile", "lacks the role", func(f *fixture) { f.caller.Assignments[0].Profile = "tls-server" }},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			c.change(f)
			f.refuses(c.reason, f.invite)
		})
	}
}

func TestInviteForJamfRefusesUnlistedAccount(t *testing.T) {
	f := newFixture(t)
	f.caller.Assignments[0].Role = rbac.Enroller
	invite := func() (err error) {
		f.invited, err = f.InviteForJamf(t.Context(), f.provisioner(), apiToken, map[string]string{"serial": "sw1"})
		return err
	}
	f.accepts(invite, f.enrolByPassword, invite)

	f.editPolicy("machine:sw1", "machine:jamf")
	f.refuses("its creator lost access", f.enrolByPassword)
	f.refuses("in jamf.requesters", invite)
}

func TestEnrolByPasswordRefuses(t *testing.T) {
	f := newFixture(t)
	f.accepts(f.invite, f.enrolByPassword)

	for _, c := range []refusalCase{
		{"wrong password", "not that of an invitation", func(f *fixture) { f.invited.Secret = rand.Text() }},
		{"expired", "is expired", func(f *fixture) { f.now = f.invited.Expires }},
		{"used", "is used", func(f *fixture) { f.accepts(f.enrolByPassword) }},
		{"revoked", "is revoked", func(f *fixture) { f.accepts(f.revokeInvitation) }},
		{"in use by another request", "just now", func(f *fixture) { f.t.Cleanup(must(f.Reserve(f.invited.ID))) }},
		{"creator removed", "its creator lost access", func(f *fixture) { f.callerErr = admin.ErrAccessEnded }},
		{"creator without the role", "its creator lost access", func(f *fixture) { f.caller.Assignments[0].Role = rbac.Auditor }},
		{"creator unavailable", "looking for the creator", func(f *fixture) { f.callerErr = audit.ErrUnavailable }},
		{"another provisioner", "is for provisioner net", func(f *fixture) { f.policy.Name = "other" }},
		{"provisioner moved to Intune", "is for provisioner net", func(f *fixture) { f.useIntune() }},
		{"new provisioner of the same name", "was retired", (*fixture).recreateProvisioner},
		{"second name", "asks for dns:sw2", func(f *fixture) { f.asks.DNSNames = []string{hostName, "sw2.net.example"} }},
		{"another common name", "asks for subject:CN=sw2", func(f *fixture) { f.asks.Subject.CommonName = "sw2.net.example" }},
		{"name no longer allowed", "does not allow", func(f *fixture) { f.editPolicy("dns:*.net", "dns:*.lab") }},
		{"blocked key", "blocked", func(f *fixture) { f.block(f.key) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			f.accepts(f.invite)
			c.change(f)
			f.refuses(c.reason, f.enrolByPassword)
		})
	}
}

func TestEnrolRefusesInvitationRevokedMeanwhile(t *testing.T) {
	f := newFixture(t)
	f.accepts(f.invite)
	entitlement := must(f.ByPassword(t.Context(), f.provisioner(), f.invited.Secret))

	f.accepts(f.revokeInvitation)
	expect.Error(t, "Enrol", f.enrol(entitlement, nil), "just now")
}

// fixedRow is a storage that returns the same invitation for every password.
type fixedRow struct {
	devices.Storage
	row *devices.Invitation
}

func (s fixedRow) ByPassword(context.Context, [32]byte) (devices.Invitation, error) {
	return *s.row, nil
}

func TestLookupRefusesAlteredRow(t *testing.T) {
	f := newFixture(t)
	f.accepts(f.invite)
	row := f.invited.Invitation
	f.config.Storage = fixedRow{row: &row}
	service := devices.New(f.config)
	expect.ErrorIs(t, "the unchanged row", errOf(service.Lookup(t.Context(), f.invited.Secret)), nil)

	for column, alter := range map[string]func(){
		"ID":          func() { row.ID = "0123456789abcdef" },
		"password":    func() { row.Password[0]++ },
		"provisioner": func() { row.Provisioner = "other" },
		"names":       func() { row.Names = []string{"dns:sw2.net.example"} },
		"inviter":     func() { row.Inviter = "officer:ada" },
		"expiry":      func() { row.Expires = row.Expires.Add(time.Hour) },
		"entry":       func() { row.Entry-- },
	} {
		row = f.invited.Invitation
		alter()
		expect.ErrorIs(t, "altered "+column, errOf(service.Lookup(t.Context(), f.invited.Secret)), audit.ErrTampered)
	}
}

func TestRevokeRefuses(t *testing.T) {
	for _, c := range []refusalCase{
		{"auditor", "there is no invitation", func(f *fixture) { f.caller.Assignments[0].Role = rbac.Auditor }},
		{"role for another issuer", "there is no invitation", func(f *fixture) { f.caller.Assignments[0].Issuer = "limited" }},
		{"revoked", "already revoked", func(f *fixture) { f.accepts(f.revokeInvitation) }},
		{"used by a device", "revoke its certificate", func(f *fixture) { f.accepts(f.enrolByPassword) }},
		{"used by an SSH host", "revoke its host", func(f *fixture) {
			f.config.SSHResource = func(context.Context, string) rbac.Resource { return rbac.Resource{} }
			f.Service = devices.New(f.config)
			f.invited = must(f.Create(f.t.Context(), "ssh:default/default", []string{hostName}, f.caller, 0))
			use := devices.EndInvitation{ID: f.invited.ID, At: f.now, Serial: "1"}
			must(f.ca.Ledger.Append(f.t.Context(), audit.Event(audit.OpInvitation, nil), use))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			f.accepts(f.invite)
			c.change(f)
			f.refuses(c.reason, f.revokeInvitation)
		})
	}
}

func TestInvitationListRefusesCallersOutOfScope(t *testing.T) {
	f := newFixture(t)
	f.accepts(f.invite)

	for issuer, want := range map[string]int{"issuing": 1, "limited": 0} {
		f.caller.Assignments[0].Issuer = issuer
		list, _, err := f.Invitations(t.Context(), f.caller, 0, 1)
		expect.ErrorIs(t, "Invitations", err, nil)
		expect.Equal(t, "the number of invitations for issuer "+issuer, len(list), want)
	}
}

func TestRepeatRefuses(t *testing.T) {
	for name, change := range map[string]func(*fixture, *devices.Request){
		"another key":         func(f *fixture, r *devices.Request) { r.CSR = device.CSR(newKey(), f.asks, "") },
		"wrong signature":     func(_ *fixture, r *devices.Request) { r.CSR[len(r.CSR)-1]++ },
		"another provisioner": func(_ *fixture, r *devices.Request) { r.Provisioner.Name = "other" },
		"a day later":         func(f *fixture, _ *devices.Request) { f.now = f.now.Add(25 * time.Hour) },
		"revoked certificate": func(f *fixture, _ *devices.Request) { f.revokeCertificate() },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			request := f.request()
			repeat := func() error { return errOf(f.Repeat(t.Context(), request, f.enrolByPassword())) }
			f.accepts(f.invite, f.enrolByPassword, repeat)

			change(f, &request)
			f.refuses("is used", repeat)
		})
	}
}

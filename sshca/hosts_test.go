package sshca_test

import (
	"crypto/rand"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca/credential"
	"chancery/enrol/devices"
	"chancery/sshca"
	"chancery/sshca/sshapi"
	"chancery/test/kit/expect"
)

var hostNames = []string{"web.a.example", "web.b.example"}

// host has an invitation, and a certificate once it has enrolled.
type host struct {
	*fixture
	key     ssh.Signer
	invited devices.Invited
	cert    *ssh.Certificate
	skew    time.Duration // of its clock
	ifDue   bool
}

func invitedHost(t *testing.T) *host {
	h := &host{fixture: newFixture(t), key: newKey()}
	h.invited = must(h.Invite(t.Context(), registrar, h.signer(sshca.Host), "", hostNames, time.Hour))
	return h
}

func enrolledHost(t *testing.T) *host {
	h := invitedHost(t)
	check(h.enrol())
	return h
}

func (h *host) enrol() error {
	issued, err := h.Enrol(h.t.Context(), "", h.invited.Secret, h.key.PublicKey())
	h.cert = issued.Certificate
	return err
}

func (h *host) renew() error {
	at := h.now.Add(h.skew)
	proof := must(h.key.Sign(rand.Reader, sshapi.RenewalMessage(h.cert, at)))
	issued, err := h.Renew(h.t.Context(), "", sshca.Renewal{Old: h.cert, At: at, Proof: proof, IfDue: h.ifDue})
	if err == nil {
		h.cert = issued.Certificate
	}
	return err
}

func (h *host) revoke() {
	must(h.RevokeSerial(h.t.Context(), registrar, sshca.Serial(h.cert.Serial), ""))
}

type hostCase struct {
	name, reason string
	change       func(*host)
}

func TestInviteRefuses(t *testing.T) {
	h := invitedHost(t)
	invite := func(by admin.Principal, names ...string) func() error {
		return func() error { return errOf(h.Invite(t.Context(), by, h.signer(sshca.Host), "", names, 0)) }
	}

	h.refuses("lacks the role", invite(officer(rbac.Assignment{Role: rbac.Enroller}), hostNames...))
	h.refuses("lacks the role", invite(officer(rbac.Assignment{Role: rbac.RegistrationOfficer, Issuer: "ssh-user"}), hostNames...))
	h.refuses("of one host", invite(registrar, "*.a.example"))
	h.refuses("of one host", invite(registrar, "web..a.example"))
	h.refuses("does not give the principal web.c.example", invite(registrar, "web.a.example", "web.c.example"))
}

func TestEnrolRefuses(t *testing.T) {
	expect.Equal(t, "the principals of an invited host", enrolledHost(t).cert.ValidPrincipals, hostNames)

	for _, c := range []hostCase{
		{"wrong password", "not that of an invitation", func(h *host) { h.invited.Secret = rand.Text() }},
		{"expired invitation", "is expired", func(h *host) { h.now = h.invited.Expires }},
		{"invitation for a device", "is for EST or SCEP", func(h *host) {
			h.invited = must(h.config.Invitations.Create(h.t.Context(), "default/default", hostNames, registrar, 0))
		}},
		{"retired CA", "no longer in force", func(h *host) { h.policy.Name = "other" }},
		{"new CA of the same name", "was retired", func(h *host) { h.policy.Leaf = h.invited.Entry + 1 }},
		{"name no longer allowed", "does not give the principal", func(h *host) { h.editPolicy("b.example", "c.example") }},
		{"blocked key", "has been blocked", func(h *host) { h.block(h.key.PublicKey()) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := invitedHost(t)
			c.change(h)
			h.refuses(c.reason, h.enrol)
		})
	}
}

func TestRepeatedEnrolmentRefuses(t *testing.T) {
	for name, change := range map[string]func(*host){
		"another key":    func(h *host) { h.key = newKey() },
		"revoked host":   (*host).revoke,
		"retired CA key": (*host).retireFirstHostKey,
		"a day later":    func(h *host) { h.now = h.now.Add(24 * time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			h := enrolledHost(t)
			first := h.cert.Serial
			check(h.enrol())
			expect.Equal(t, "the serial of a repeated enrolment", h.cert.Serial, first)

			change(h)
			h.refuses("is used", h.enrol)
		})
	}
}

func TestRenewRefuses(t *testing.T) {
	const untrusted = "that is in use signed the certificate"
	for _, c := range []hostCase{
		{"user certificate", "only the certificate of an invited host", func(h *host) { h.cert.CertType = ssh.UserCert }},
		{"host without an invitation", "only the certificate of an invited host", func(h *host) { h.cert.KeyId = "officer:jane" }},
		{"retired CA", "no longer in force", func(h *host) { h.policy.Name = "other" }},
		{"another CA", untrusted, func(h *host) { check(h.cert.SignCert(rand.Reader, newKey())) }},
		{"altered certificate", untrusted, func(h *host) { h.cert.ValidPrincipals = []string{"db.a.example"} }},
		{"retired CA key", untrusted, (*host).retireFirstHostKey},
		{"proof by another key", "not signed by the key", func(h *host) { h.key = newKey() }},
		{"old proof", "the clock", func(h *host) { h.skew = -301 * time.Second }},
		{"future proof", "the clock", func(h *host) { h.skew = 301 * time.Second }},
		{"expired certificate", "not valid now", func(h *host) { _, h.now = sshca.Validity(h.cert) }},
		{"future certificate", "not valid now", func(h *host) { h.now = h.now.Add(-time.Hour) }},
		{"renewal off", "has renewal off", func(h *host) { h.editPolicy(`"ttl": "30d"`, `"renewal": false`) }},
		{"revoked host", "web.b.example has been revoked", (*host).revoke},
		{"revoked successor", "web.b.example has been revoked", func(h *host) {
			clone := *h
			check(clone.renew())
			clone.revoke()
		}},
		{"revoked key", "the key has been revoked", func(h *host) { h.revokeKey(h.cert.Key) }},
		{"revoked CA key", "SSH CA is revoked", func(h *host) { h.revokeKey(h.cert.SignatureKey) }},
		{"blocked key", "has been blocked", func(h *host) { h.block(h.cert.Key) }},
		{"name no longer allowed", "does not give the principal", func(h *host) { h.editPolicy("b.example", "c.example") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := enrolledHost(t)
			check(h.renew())

			c.change(h)
			h.refuses(c.reason, h.renew)

			// "Not due" would tell the host that its certificate is good.
			h.ifDue = true
			h.refuses(c.reason, h.renew)
		})
	}
}

func TestRenewRefusesAboveHourlyLimit(t *testing.T) {
	h := enrolledHost(t)
	for range credential.RenewalsPerHour {
		check(h.renew())
	}
	h.refuses("within an hour", h.renew)
}

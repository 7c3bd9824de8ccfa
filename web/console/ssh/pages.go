// Package ssh lists the SSH certificates and revokes them, with tabs for the invitations of hosts, the refusals and the CAs. CAs are
// edited like other policies.
package ssh

import (
	"context"
	"embed"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/enrol/devices"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/healthcheck"
	"chancery/sshca"
	"chancery/web/console/approvals"
	devicespages "chancery/web/console/devices"
	"chancery/web/console/kit"
	"chancery/web/console/refusals"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, devicespages.Bundle, refusals.Bundle)

// Service is what *sshca.Service does for administrators. It checks their roles for each certificate and invitation.
type Service interface {
	CAs(ctx context.Context) ([]*sshca.CA, error)
	Signer(ctx context.Context, name string, t sshca.Type) (*sshca.Signer, error)
	Invite(ctx context.Context, by admin.Principal, signer *sshca.Signer, role string, hosts []string, lifetime time.Duration) (
		devices.Invited, error)
	List(ctx context.Context, by admin.Principal, q sshca.Query) (list []sshca.Certificate, next uint64, err error)
	Get(ctx context.Context, by admin.Principal, needs rbac.Permission, serial sshca.Serial) (sshca.Certificate, error)
	RevokeSerial(ctx context.Context, by admin.Principal, serial sshca.Serial, reason string) (sshca.Revocation, error)
	RevokeKey(ctx context.Context, by admin.Principal, fingerprint, reason string) (sshca.Revocation, error)
}

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	SSH         Service
	Invitations devicespages.InvitationBook
	Refusals    refusals.Source
	Drafts      *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	invitations := h.invitations()
	return kit.Table{
		Feature: feature.SSH,
		Bundle:  bundle,
		Routes: []kit.Route{
			{Path: "/console/ssh", Permission: rbac.ReadCertificates, Get: h.list, EvenIfOff: true},
			{Path: "/console/ssh/invitations", Permission: rbac.ReadCertificates, Get: h.invitationsTab, EvenIfOff: true},
			invitations.RevokeForm("/console/ssh/invitations/{id}/revoke").Route(),
			{Path: "/console/ssh/refusals", Permission: rbac.ReadCertificates, Unscoped: true, Get: h.refusals, EvenIfOff: true},
			{Path: "/console/ssh/cas", Permission: rbac.ReadCertificates, Get: h.cas, EvenIfOff: true},
			{
				Path: "/console/ssh/setup", Permission: rbac.Propose,
				Get: setupPage, Post: h.setup, Fields: setupFields, Lists: []string{pickedUsers},
			},
			h.inviteForm().Route(),
			{Path: "/console/ssh/certificates/{serial}", Permission: rbac.ReadCertificates, Get: h.certificate, EvenIfOff: true},
			h.revokeForm().Route(),
			h.revokeKeyForm().Route(),
		},
		Menu: []kit.MenuItem{{
			Page: "ssh", Text: "nav.ssh", Icon: "terminal", Shortcut: "x",
			AnyOf: []rbac.Permission{rbac.ReadCertificates}, To: urls.SSH.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "ssh.setup", IsAction: true, AnyOf: []rbac.Permission{rbac.Propose}, To: urls.SSH.Setup()},
			{Text: "ssh.invite", IsAction: true, AnyOf: []rbac.Permission{rbac.IssueCertificates}, To: urls.SSH.Invite()},
		},
		FindByName: h.find,
		Setups:     map[connect.Use]kit.Setup{sshca.Use: {Form: urls.SSH.Setup(), Report: reportSetup}},
		PolicyHomes: map[string]kit.PolicyHome{
			sshca.PolicyKind: {Page: "ssh", Text: "nav.ssh", Permission: rbac.ReadCertificates, To: urls.SSH.CAs()},
		},
		Places: map[*healthcheck.Kind]kit.Place{
			sshca.HostEnds: func(string) urls.Path { return urls.SSH.Find(urls.SSHFilter{Type: "host"}, 0) },
		},
	}
}

// Package devices lists the devices that have enrolled by EST or SCEP, with tabs for their invitations, their refusals and their
// provisioners. Provisioners are edited like other policies.
package devices

import (
	"context"
	"embed"
	"net/http"
	"slices"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/enrol/devices"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/healthcheck"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/refusals"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

// Bundle has the list of invitations, which the page of SSH hosts shares.
var Bundle = kit.NewBundle(files, refusals.Bundle)

// Devices is what *devices.Service does for administrators. It checks their roles for each invitation.
type Devices interface {
	Provisioners(ctx context.Context) ([]*devices.Provisioner, error)
	URL(p *devices.Provisioner, protocol devices.Protocol) string
	Invite(ctx context.Context, by admin.Principal, w devices.Options) (devices.Invited, error)
	InvitationBook
}

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Devices  Devices
	Refusals refusals.Source
	Drafts   *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	invitations := h.invitations()
	return kit.Table{
		Feature: feature.Devices,
		Bundle:  Bundle,
		Routes: []kit.Route{
			{Path: "/console/devices", Permission: rbac.ReadCertificates, Get: h.list, EvenIfOff: true},
			{Path: "/console/devices/invitations", Permission: rbac.ReadCertificates, Get: h.invitationsTab, EvenIfOff: true},
			{Path: "/console/devices/refusals", Permission: rbac.ReadCertificates, Get: h.refusals, EvenIfOff: true},
			{Path: "/console/devices/provisioners", Permission: rbac.ReadPolicies, Get: h.provisioners, EvenIfOff: true},
			{Path: "/console/devices/setup", Permission: rbac.Propose, Get: setupPage, Post: h.setup, Fields: setupFields},
			h.inviteForm().Route(),
			invitations.RevokeForm("/console/devices/invitations/{id}/revoke").Route(),
		},
		Menu: []kit.MenuItem{{
			Page: "devices", Text: "nav.devices", Icon: "device", Shortcut: "d",
			AnyOf: []rbac.Permission{rbac.ReadCertificates}, To: urls.Devices.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "devices.setup", IsAction: true, AnyOf: []rbac.Permission{rbac.Propose}, To: urls.Devices.Setup()},
			{Text: "devices.invite", IsAction: true, AnyOf: []rbac.Permission{rbac.IssueCertificates}, To: urls.Devices.Invite()},
			{Text: "refusals.devices", AnyOf: []rbac.Permission{rbac.ReadCertificates}, To: urls.Devices.Refusals()},
		},
		Setups: map[connect.Use]kit.Setup{devices.Use: {Form: urls.Devices.Setup(), Report: reportSetup}},
		PolicyHomes: map[string]kit.PolicyHome{
			devices.PolicyKind: {Page: "devices", Text: "nav.devices", Permission: rbac.ReadCertificates, To: urls.Devices.Provisioners()},
		},
		Places: map[*healthcheck.Kind]kit.Place{
			devices.NoESTListener: func(string) urls.Path { return urls.Settings.Page() },
		},
	}
}

// frame is what the tabs share: the header with its buttons, and the tabs themselves.
type frame struct {
	Acts    []kit.ActionLink
	Tabs    []kit.Tab
	Content any
}

// show renders the template of a tab, which has the tab's name, inside the frame.
func (h *Handlers) show(w http.ResponseWriter, r *kit.Request, v *kit.View, tab string, content any) error {
	provisioners, err := h.Devices.Provisioners(r.Context())
	if err != nil {
		return err
	}

	who := v.Session.Principal
	d := frame{Content: content}
	d.Tabs = v.Tabs(tab,
		kit.Tab{Name: "devices", Text: "nav.devices", To: urls.Devices.List()},
		kit.Tab{Name: "invitations", Text: "devices.invitations", To: urls.Devices.Invitations(0)},
		kit.Tab{Name: "refusals", Text: "refusals.title", To: urls.Devices.Refusals()}.If(who.May(rbac.ReadCertificates, rbac.Resource{})),
		kit.Tab{Name: "provisioners", Text: "devices.tab.setup", To: urls.Devices.Provisioners()}.If(who.MaySome(rbac.ReadPolicies)))

	if len(inviting(provisioners)) > 0 && who.MaySome(rbac.IssueCertificates) {
		d.Acts = append(d.Acts, kit.ActionLink{ID: "invite-device", Text: "devices.invite", To: urls.Devices.Invite()})
	}
	if who.MaySome(rbac.Propose) {
		d.Acts = append(d.Acts, kit.ActionLink{ID: "setup", Text: "devices.setup", To: urls.Devices.Setup()})
	}
	d.Acts = v.Buttons(d.Acts...)

	return Bundle.Show(w, http.StatusOK, tab, v.With(d))
}

// refusals is GET /console/devices/refusals. They belong to no issuer or profile, so a limited role does not see them.
func (h *Handlers) refusals(w http.ResponseWriter, r *kit.Request) error {
	who := r.Session.Principal
	if !who.May(rbac.ReadCertificates, rbac.Resource{}) {
		return kit.ErrNotFound
	}

	all, err := h.Refusals(r.Context())
	if err != nil {
		return err
	}

	// A search also finds SSH invitations, since released links lead here for them.
	readable := devices.RefusalsFor(who, all)
	if !r.URL.Query().Has("q") {
		readable = slices.DeleteFunc(readable, func(one workload.Refusal) bool { return !devices.IsDevicePath(one.Path) })
	}

	v := r.View("devices", "nav.devices", nil)
	v.SetEquivalent("enrol refusals", adminapi.ListDeviceRefusals.Path)
	return h.show(w, r, v, "refusals", refusals.Search(r, v, urls.Devices.Refusals(), readable))
}

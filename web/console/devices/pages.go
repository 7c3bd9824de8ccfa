// Package devices shows how devices enrol by EST and SCEP, and invites them. Provisioners are edited like other policies, and
// package programs shows why a device was refused.
package devices

import (
	"context"
	"embed"
	"net/http"
	"path"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/admin/rbac"
	"chancery/enrol/devices"
	"chancery/feature"
	"chancery/feature/checkup"
	"chancery/feature/connect"
	"chancery/ops/setup"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Devices is what *devices.Service does for administrators. It checks their roles for each invitation.
type Devices interface {
	Provisioners(ctx context.Context) ([]*devices.Provisioner, error)
	URL(p *devices.Provisioner, protocol devices.Protocol) string
	Invite(ctx context.Context, by admin.Principal, w devices.Wish) (devices.Invited, error)
	Invitations(ctx context.Context, by admin.Principal, before uint64, limit int) (list []devices.Invitation, next uint64, err error)
	Revoke(ctx context.Context, by admin.Principal, id string) error
}

// Pages is this face of the console.
type Pages struct {
	Devices Devices
	Planner setup.Planner
	Drafts  *approvals.Drafts
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	return kit.Table{
		Feature: feature.Devices,
		Bundle:  bundle,
		Routes: []kit.Route{
			{Path: "/console/devices", Permission: rbac.ReadCertificates, Get: pg.list, EvenIfOff: true},
			{Path: "/console/devices/setup", Permission: rbac.Propose, Get: setupPage, Post: pg.setup, Fields: setupFields},
			{
				Path: "/console/devices/invite", Permission: rbac.IssueCertificates, StepUp: true,
				Get: pg.invitePage, Post: pg.invite, Fields: []string{"names", "provisioner", "days"},
			},
			{
				Path: "/console/devices/invitations/{id}/revoke", Permission: rbac.IssueCertificates, StepUp: true,
				EvenIfOff: true,
				Get:       revokePage, Post: pg.revoke,
			},
		},
		Menu: []kit.MenuItem{{
			Page: "devices", Text: "nav.devices", Icon: "device", Shortcut: "d",
			AnyOf: []rbac.Permission{rbac.ReadCertificates}, To: urls.Devices.List(),
		}},
		Unlisted: []kit.MenuItem{
			{Text: "devices.setup", AnyOf: []rbac.Permission{rbac.Propose}, To: urls.Devices.Setup()},
			{Text: "devices.invite", AnyOf: []rbac.Permission{rbac.IssueCertificates}, To: urls.Devices.Invite()},
			{Text: "refusals.devices", AnyOf: []rbac.Permission{rbac.ReadCertificates}, To: urls.Devices.Refusals()},
		},
		Setups: map[connect.Use]kit.Setup{devices.Use: {Explain: explainSetup, Report: reportSetup}},
		PolicyHomes: map[string]kit.PolicyHome{
			devices.PolicyKind: {Page: "devices", Text: "nav.devices", Permission: rbac.ReadCertificates, To: urls.Devices.List()},
		},
		Places: map[*checkup.Kind]kit.Place{
			devices.NoESTListener: func(string) urls.Path { return urls.Settings.Page() },
		},
	}
}

type listData struct {
	Provisioners []provisionerRow
	Invites      bool // one of them takes invitations
	Invitations  []invitationRow
	Next         uint64
}

type provisionerRow struct {
	Name            string
	BuiltIn, Broken bool
	Profile         kit.Untrusted
	ESTURL, SCEPURL string
	Names           []kit.Untrusted
	Ways            []kit.Fact // each leads to its certificates
}

type invitationRow struct {
	ID, Serial           string
	Names                []kit.Untrusted
	State                kit.Badge
	Open, ForSSH         bool
	To                   urls.Path // its certificate
	Provisioner, Inviter kit.Untrusted
	Expires              kit.Timestamp
}

func untrusted(texts []string) (out []kit.Untrusted) {
	for _, text := range texts {
		out = append(out, kit.Untrusted(text))
	}
	return out
}

func (pg *Pages) provisionerRow(v *kit.View, p *devices.Provisioner) provisionerRow {
	row := provisionerRow{
		Name: p.Name, BuiltIn: p.Entry == 0, Broken: p.Broken != nil, Profile: kit.Untrusted(p.Profile), Names: untrusted(p.Names),
		ESTURL: pg.Devices.URL(p, devices.EST), SCEPURL: pg.Devices.URL(p, devices.SCEP),
	}
	add := func(requester, way, detail string) {
		text := v.Lang.Text("devices.way."+way, detail)
		row.Ways = append(row.Ways, kit.Fact{Text: kit.Untrusted(text), To: urls.Devices.Certificates(requester)})
	}
	for _, requester := range p.Requesters() {
		protocol, _, _ := strings.Cut(requester, ":")
		add(requester, path.Base(requester), strings.ToUpper(protocol))
	}

	if p.ServiceAccounts != nil {
		for _, pattern := range p.ServiceAccounts.Requesters {
			add(pattern, "account", pattern)
		}
	}

	return row
}

func newInvitationRow(v *kit.View, i devices.Invitation) invitationRow {
	row := invitationRow{
		ID: i.ID, Serial: i.Serial, Names: untrusted(i.Names), ForSSH: i.IsForSSH(), To: urls.Certificates.Show(i.Serial),
		Provisioner: kit.Untrusted(i.Provisioner), Inviter: v.Requester(i.Inviter), Expires: v.Timestamp(i.Expires),
	}
	if i.IsForSSH() {
		row.To = urls.SSH.Show(i.Serial)
	}

	switch state := i.State(v.Now); state {
	case devices.Open:
		row.Open = true
		row.State = v.Badge("event", "devices.state.open")
	case "used":
		row.State = v.Badge("ok", "devices.state.used")
	default:
		row.State = v.Badge("idle", "state."+state)
	}

	return row
}

const invitationsOnPage = 50

// list is GET /console/devices.
func (pg *Pages) list(w http.ResponseWriter, r *kit.Request) error {
	query := r.URL.Query()
	before, err := strconv.ParseUint(query.Get("before"), 10, 63)
	if err != nil && query.Has("before") {
		return kit.ErrBadCursor
	}

	provisioners, err := pg.Devices.Provisioners(r.Context())
	if err != nil {
		return err
	}

	invitations, next, err := pg.Devices.Invitations(r.Context(), r.Session.Principal, before, invitationsOnPage)
	if err != nil {
		return err
	}

	v := r.View("devices", "nav.devices", nil)
	v.SetEquivalent("enrol invitations", "/api/v1/enrol/invitations")
	d := listData{Invites: len(inviting(provisioners)) > 0, Next: next}
	for _, p := range provisioners {
		d.Provisioners = append(d.Provisioners, pg.provisionerRow(v, p))
	}
	for _, i := range invitations {
		d.Invitations = append(d.Invitations, newInvitationRow(v, i))
	}

	return bundle.Show(w, http.StatusOK, "devices", v.With(d))
}

package devices

import (
	"context"
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/enrol/devices"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// InvitationBook keeps the invitations of devices and of SSH hosts. It checks the user's roles for each.
type InvitationBook interface {
	Invitations(ctx context.Context, by admin.Principal, before uint64, limit int) (list []devices.Invitation, next uint64, err error)
	Revoke(ctx context.Context, by admin.Principal, id, reason string) error
}

// Invitations is the part of a handler set that lists and revokes invitations.
type Invitations struct {
	Book   InvitationBook
	ForSSH bool   // it lists the invitations of SSH hosts, not of devices
	Page   string // the current menu item
	URLs   interface {
		Invitations(before uint64) urls.Path
		RevokeInvitation(id string) urls.Path
	}
}

func (h *Handlers) invitations() Invitations {
	return Invitations{Book: h.Devices, Page: "devices", URLs: urls.Devices}
}

// InvitationList is what the template "invitations" takes.
type InvitationList struct {
	Rows []invitationRow
	More urls.Path // the older ones; "": there are none
}

type invitationRow struct {
	ID                          string
	Names, Provisioner, Inviter kit.Untrusted
	To                          urls.Path // its certificate; "": it is not used
	State                       kit.Badge
	Expires                     kit.Timestamp
	Acts                        []kit.ActionLink
}

// List returns the page of invitations that the URL asks for.
func (in Invitations) List(r *kit.Request, v *kit.View) (list InvitationList, err error) {
	before, err := r.Before()
	if err != nil {
		return list, err
	}

	found, next, err := in.Book.Invitations(r.Context(), r.Session.Principal, before, kit.PerPage)
	if err != nil {
		return list, err
	}

	for _, i := range found {
		if i.IsForSSH() == in.ForSSH {
			list.Rows = append(list.Rows, in.newRow(v, i))
		}
	}
	if next != 0 {
		list.More = in.URLs.Invitations(next)
	}

	v.SetEquivalent("enrol invitations", api.ListInvitations.Path)
	return list, nil
}

func (in Invitations) newRow(v *kit.View, i devices.Invitation) invitationRow {
	row := invitationRow{
		ID: i.ID, Names: kit.Untrusted(strings.Join(i.Names, ", ")), Provisioner: kit.Untrusted(i.Provisioner),
		Inviter: v.Requester(i.Inviter), Expires: v.Timestamp(i.Expires),
	}

	switch {
	case i.Serial != "" && i.IsForSSH():
		row.To = urls.SSH.Show(i.Serial)
	case i.Serial != "":
		row.To = urls.Certificates.Show(i.Serial)
	}

	switch state := i.State(v.Now); state {
	case devices.Open:
		row.State = v.Badge("event", "devices.state.open")
		if v.Session.Principal.MaySome(rbac.IssueCertificates) {
			row.Acts = []kit.ActionLink{{Text: v.Lang.Text("revoke.button"), To: in.URLs.RevokeInvitation(i.ID), Danger: true}}
		}
	case "used":
		row.State = v.Badge("ok", "devices.state.used")
		row.Expires.Ago = "" // its end no longer matters
	default:
		row.State = v.Badge("idle", "state."+state)
	}

	return row
}

// invitationsTab is GET /console/devices/invitations.
func (h *Handlers) invitationsTab(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("devices", "nav.devices", nil)
	list, err := h.invitations().List(r, v)
	if err != nil {
		return err
	}
	return h.show(w, r, v, "invitations", list)
}

// RevokeForm is the page that revokes the invitation with the {id} of its path.
func (in Invitations) RevokeForm(path string) kit.Form {
	return kit.Form{
		Path: path, Permission: rbac.IssueCertificates, StepUp: true, EvenIfOff: true,
		Page: in.Page, Parent: in.URLs.Invitations(0), ParentName: "devices.invitations",
		Title: "devices.revoke", Lead: "devices.revoke.lead", ButtonID: "revoke", Danger: true,
		Prepare: kit.ShowID(urls.IsID), Submit: in.revoke,
	}
}

func (in Invitations) revoke(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	err := in.Book.Revoke(ctx, r.Session.Principal, r.PathValue("id"), "")
	if refusal.Is(err, refusal.NotFound) { // which would be told as a missing certificate
		return kit.ErrNotFound
	}
	if err != nil {
		return err
	}

	return kit.Redirect(w, in.URLs.Invitations(0))
}

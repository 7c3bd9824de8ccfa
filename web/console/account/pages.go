// Package account is the user's own page: language, time zone and passkeys. Passkeys are part of the user list, so adding or removing a
// passkey is a request to the officers. Anyone on the user list may submit it for their own passkeys, whatever their roles.
package account

import (
	"bytes"
	"embed"
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/web/console/approvals"
	"chancery/web/console/kit"
	"chancery/web/console/officers"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core
	Drafts *approvals.Drafts
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{
				Path:       "/console/account",
				Permission: kit.SignedIn,
				Get:        h.page,
				Post:       savePreferences,
				Fields:     []string{"lang", "zone", "to"},
			},
			{
				Path: "/console/account/passkey", Permission: kit.SignedIn, StepUp: true,
				Get: onUserList(addPage), Post: onUserList(h.add), Fields: []string{"begin"},
			},
			{Path: "/console/account/draft", Permission: kit.SignedIn, Post: onUserList(h.draft), Fields: []string{"change"}},
			{
				Path:       "/console/account/ask",
				Permission: kit.SignedIn,
				Post:       onUserList(h.submit),
				Fields:     approvals.SubmitFields,
				MaxForm:    kit.LongForm,
			},
		},
		Unlisted: []kit.MenuItem{
			{Text: "me.title", To: urls.Account.Page()},
			{Text: "me.add", IsAction: true, To: urls.Account.AddPasskey()},
		},
	}
}

// onUserList hides a handler from users of single sign-on, who have no passkeys here.
func onUserList(next kit.Handler) kit.Handler {
	return func(w http.ResponseWriter, r *kit.Request) error {
		if r.Session.Principal.Kind != admin.ByOfficer {
			return kit.ErrNotFound
		}
		return next(w, r)
	}
}

type passkeyRow struct {
	officers.PasskeyRow
	InUse     bool   // by this session
	Enrolment string // ID, while it is not on the user list
}

type pageData struct {
	Roles     []kit.Untrusted
	Passkeys  []passkeyRow
	MayRemove bool
	Requests  []approvals.Row // the user's pending ones
	Zone      string          // "": the browser's
}

// page is GET /console/account.
func (h *Handlers) page(w http.ResponseWriter, r *kit.Request) error {
	v, me := r.View("account", "me.title", nil), r.Session.Officer
	d := pageData{MayRemove: len(me.Passkeys) > 1}
	if ck, err := r.Cookie(kit.ZoneCookie); err == nil && kit.LoadZone(ck.Value) != nil {
		d.Zone = ck.Value
	}

	for _, a := range r.Session.Principal.Assignments {
		d.Roles = append(d.Roles, v.RoleText(a))
	}
	for i, row := range officers.PasskeyRows(me.Passkeys) {
		d.Passkeys = append(d.Passkeys, passkeyRow{PasskeyRow: row, InUse: bytes.Equal(me.Passkeys[i].ID, r.Session.Credential)})
	}

	own, err := h.ownEnrolments(r, admin.EnrolmentDone)
	if err != nil {
		return err
	}

	for _, e := range own {
		for _, row := range officers.PasskeyRows(e.Passkeys) {
			d.Passkeys = append(d.Passkeys, passkeyRow{PasskeyRow: row, Enrolment: e.ID})
		}
	}

	pending, err := h.Approvals.List(r.Context(), admin.Pending)
	if err != nil {
		return err
	}

	for _, a := range pending {
		if a.Asked.Requester == r.Session.Principal.Requester() {
			d.Requests = append(d.Requests, approvals.NewRow(v, a))
		}
	}

	return bundle.Show(w, http.StatusOK, "account", v.With(d))
}

// savePreferences is POST /console/account.
func savePreferences(w http.ResponseWriter, r *kit.Request) error {
	zone := strings.TrimSpace(r.Fields.Get("zone"))
	if zone != "" && kit.LoadZone(zone) == nil {
		return kit.Failure{Status: http.StatusUnprocessableEntity, Text: "error.zone"}
	}
	kit.SetPreference(w, kit.ZoneCookie, zone)
	return kit.SetLanguage(w, r)
}

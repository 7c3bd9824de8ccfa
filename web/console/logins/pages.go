// Package logins is where users confirm the code that chancery login shows, and list and revoke command-line logins.
package logins

import (
	"embed"
	"errors"
	"net/http"
	"time"

	"chancery/admin/logins"
	"chancery/api"
	"chancery/audit"
	"chancery/internal/ratelimit"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Handlers holds the console handlers of this package.
type Handlers struct {
	*services.Core

	guesses ratelimit.Budget
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Bundle: bundle,
		Routes: []kit.Route{
			{
				Path: "/console/cli", Permission: kit.SignedIn, StepUp: true,
				Get: codePage, Post: h.decide, Fields: []string{"code", "confirm", "deny"},
			},
			{Path: "/console/logins", Permission: kit.SignedIn, Get: h.list, Post: h.revoke, Fields: []string{"id"}},
		},
		Unlisted: []kit.MenuItem{
			{Text: "logins.title", To: urls.Logins.List()},
			{Text: "login.title", IsAction: true, To: urls.Logins.Code()},
		},
	}
}

// codePage is GET /console/cli. It takes no code from the address: a link in a message must not be enough (RFC 8628 §5.4).
func codePage(w http.ResponseWriter, r *kit.Request) error {
	return bundle.Show(w, http.StatusOK, "code", r.View("account", "login.title", nil))
}

// guessRate is how many codes are looked up per second; one address gets a fifth (RFC 8628 §5.1).
const guessRate = 15

type reviewData struct {
	Code, ID        string
	Device, Address kit.Untrusted
	Elsewhere       bool // the terminal has another address than the browser
	Asked           kit.Timestamp
	Roles           []kit.Untrusted
	Hours           int
}

// decide is POST /console/cli: it shows what a code asks for, and then confirms or denies the login that was shown.
func (h *Handlers) decide(w http.ResponseWriter, r *kit.Request) error {
	if !h.guesses.Take(r.Addr(), time.Now(), guessRate) {
		return kit.Failure{Status: http.StatusTooManyRequests, Text: "error.busy", RetryAfter: 1}
	}

	ctx, cancel := r.Detach()
	defer cancel()

	v := r.View("account", "login.title", nil)
	one, err := h.Logins.Waiting(ctx, r.Fields.Get("code"))

	outcome := ""
	switch {
	case err != nil:
	case r.Fields.Get("deny") == one.ID:
		outcome = "login.denied"
		err = h.Logins.Deny(ctx, one, r.Session.Principal)
	case r.Fields.Get("confirm") == one.ID:
		outcome = "login.confirmed"
		err = h.Logins.Confirm(ctx, one, r.Session.Session)
	default:
		return bundle.Show(w, http.StatusOK, "review", v.With(review(r, v, one)))
	}
	if errors.Is(err, logins.ErrUnknown) {
		h.Recorder.Refused(audit.Refusal{Kind: "console:login-code", Detail: "unknown code", Client: r.ClientAddr()})
		v.Reject("code", v.Lang.Text("login.unknown"))
		return bundle.Show(w, http.StatusUnprocessableEntity, "code", v)
	}
	if err != nil {
		return err
	}

	return bundle.Show(w, http.StatusOK, "decided", v.With(outcome))
}

func review(r *kit.Request, v *kit.View, one logins.Login) reviewData {
	d := reviewData{
		Code: one.Code, ID: one.ID, Device: kit.Untrusted(one.Device), Address: kit.Untrusted(one.Address),
		Elsewhere: one.Address != r.ClientAddr(), Asked: v.Timestamp(one.Created), Hours: int(logins.Lifetime / time.Hour),
	}
	for _, a := range r.Session.Principal.Assignments {
		d.Roles = append(d.Roles, v.RoleText(a))
	}
	return d
}

type row struct {
	ID                      string
	Person, Device, Address kit.Untrusted
	Expires                 kit.Timestamp
	MayRevoke               bool
}

// list is GET /console/logins.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.Logins.List(r.Context(), r.Session.Principal)
	if err != nil {
		return err
	}

	v := r.View("account", "logins.title", nil)
	v.SetEquivalent("logins list", api.ListLogins.Path)
	var rows []row
	for _, one := range all {
		rows = append(rows, row{
			ID: one.ID, Person: v.Requester(one.Requester), Device: kit.Untrusted(one.Device), Address: kit.Untrusted(one.Address),
			Expires: v.Timestamp(one.Expires), MayRevoke: one.RevocableBy(r.Session.Principal),
		})
	}

	return bundle.Show(w, http.StatusOK, "logins", v.With(rows))
}

// revoke is POST /console/logins.
func (h *Handlers) revoke(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()
	if err := h.Logins.Revoke(ctx, r.Session.Principal, r.Fields.Get("id"), ""); err != nil {
		return err
	}
	return kit.Redirect(w, urls.Logins.List())
}

package signin

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
	"chancery/web/console/officers"
	"chancery/web/console/urls"
)

// enrolData is what the enrolment page shows. Without Secret it asks for it: script takes
// it from behind the # of the link, which browsers send nowhere (RFC 9110 §7.1).
type enrolData struct {
	Secret   string
	Name     kit.Untrusted
	By       kit.Untrusted
	Roles    []kit.Untrusted
	Expires  kit.Timestamp
	Passkeys []officers.PasskeyRow
	Problem  string
	Detail   kit.Untrusted
	Minutes  int
	Own      bool // a signed-in user is adding a passkey
	AtOnce   bool // a passkey is enough to sign in; see [Handlers.Admit]
}

// enrolPage is GET /console/enrol.
func (h *Handlers) enrolPage(w http.ResponseWriter, r *kit.Request) error {
	return h.showEnrol(w, r, http.StatusOK, enrolData{})
}

func (h *Handlers) showEnrol(w http.ResponseWriter, r *kit.Request, status int, d enrolData) error {
	return bundle.Show(w, status, "enrol", r.View("", "enrol.title", d))
}

// findEnrolment finds the enrolment of the secret that a form has. Guesses are limited.
func (h *Handlers) findEnrolment(ctx context.Context, w http.ResponseWriter, r *kit.Request) (admin.Enrolment, enrolData, error) {
	if wait, ok := h.allowAttempt(w, r, "enrol"); !ok {
		return admin.Enrolment{}, enrolData{Problem: "signin.wait", Minutes: int(wait/time.Minute) + 1}, nil
	}

	secret := strings.TrimSpace(r.Fields.Get("secret"))
	e, err := h.Enrolments.Find(ctx, secret)
	if _, ok := errors.AsType[*refusal.Error](err); ok {
		h.Recorder.Refused(audit.Refusal{Kind: "console:enrol", Detail: "unknown link", Client: r.ClientAddr()})
		return e, enrolData{Problem: "enrol.unknown"}, nil
	}

	h.attempts.refund("enrol", r.Addr())
	if err != nil {
		return e, enrolData{}, err
	}

	d := h.newEnrolData(r, secret, e)
	d.AtOnce, err = h.admitsAtOnce(ctx, e)
	return e, d, err
}

func (h *Handlers) newEnrolData(r *kit.Request, secret string, e admin.Enrolment) enrolData {
	v := r.View("", "enrol.title", nil)
	d := enrolData{Secret: secret, Name: kit.Untrusted(e.Name), By: kit.Untrusted(e.By), Expires: v.Timestamp(e.Expires)}
	for _, a := range e.Roles {
		d.Roles = append(d.Roles, v.RoleText(a))
	}
	d.Own = r.Session != nil && r.Session.Officer.Name == e.Name && e.By == r.Session.Principal.Requester() && len(e.Roles) == 0
	d.Passkeys = officers.PasskeyRows(e.Passkeys)
	return d
}

// Enough reports whether the user will have a spare passkey.
func (d enrolData) Enough() bool { return len(d.Passkeys) >= 2 || d.Own && len(d.Passkeys) == 1 }

func (d enrolData) status() int {
	switch {
	case d.Problem == "signin.wait":
		return http.StatusTooManyRequests
	case d.Problem == "enrol.unknown":
		return http.StatusNotFound
	case d.Problem != "":
		return http.StatusUnprocessableEntity
	}
	return http.StatusOK
}

// enrolShow is POST /console/enrol: it shows the invitation and changes nothing.
func (h *Handlers) enrolShow(w http.ResponseWriter, r *kit.Request) error {
	_, d, err := h.findEnrolment(r.Context(), w, r)
	if err != nil {
		return err
	}
	return h.showEnrol(w, r, d.status(), d)
}

// enrolOptions is POST /console/enrol/options: what script needs to make a passkey.
func (h *Handlers) enrolOptions(w http.ResponseWriter, r *kit.Request) error {
	ctx := r.Context()
	e, d, err := h.findEnrolment(ctx, w, r)
	if err != nil {
		return err
	}
	if d.Problem != "" {
		return kit.Failure{Status: d.status(), Text: "error.enrol"}
	}

	rp, err := h.relyingParty(ctx)
	if err != nil {
		return err
	}

	user, err := h.userMaker(ctx)
	if err != nil {
		return err
	}

	have, err := h.existingCredentials(ctx, e)
	if err != nil {
		return err
	}
	b, err := rp.CreationOptions(user(e.Name), have, h.NewChallenge(toEnrol+e.ID))
	if err != nil {
		return err
	}

	return kit.SendJSON(w, b)
}

// existingCredentials are the credentials that the user of an enrolment has already.
func (h *Handlers) existingCredentials(ctx context.Context, e admin.Enrolment) (have [][]byte, err error) {
	userLists, err := h.Approvals.UserLists(ctx)
	if err != nil {
		return nil, err
	}
	o, _ := userLists.Current().Officer(e.Name)
	return append(credentials(o), credentials(quorum.Officer{Passkeys: e.Passkeys})...), nil
}

// enrolPasskey is POST /console/enrol/passkey: a passkey was made.
func (h *Handlers) enrolPasskey(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	e, d, err := h.findEnrolment(ctx, w, r)
	if err != nil {
		return err
	}
	if d.Problem != "" {
		return h.showEnrol(w, r, d.status(), d)
	}
	if d, err = h.addPasskey(ctx, r, e, d); err != nil {
		return err
	}

	return h.showEnrol(w, r, d.status(), d)
}

// addPasskey stores the passkey of the form, or sets the problem of the page.
func (h *Handlers) addPasskey(ctx context.Context, r *kit.Request, e admin.Enrolment, d enrolData) (enrolData, error) {
	k, err := h.verifyCreation(ctx, e, r.Fields.Get("assertion"))
	var refused *refusedPasskey
	var denial *refusal.Error
	if err == nil {
		k.Label = audit.Text(strings.TrimSpace(r.Fields.Get("label")), 64)
		e, err = h.Enrolments.AddPasskey(ctx, d.Secret, k)
	}

	switch {
	case errors.As(err, &refused):
		r.Site.Log.Warn("a passkey was not taken", "id", r.ID, "enrolment", e.ID, "remote", r.Addr(), "err", refused.error)
		d.Problem = "enrol.refused"
	case errors.As(err, &denial):
		d.Problem, d.Detail = "enrol.refused", kit.Untrusted(r.Lang.Error(denial))
	case err != nil:
		return d, err
	default:
		d = h.newEnrolData(r, d.Secret, e)
	}

	return d, nil
}

// verifyCreation verifies a passkey that was made for an enrolment, and spends the challenge.
func (h *Handlers) verifyCreation(ctx context.Context, e admin.Enrolment, response string) (quorum.Passkey, error) {
	challenge, err := h.checkChallenge(toEnrol+e.ID, []byte(response))
	if err != nil {
		return quorum.Passkey{}, &refusedPasskey{err}
	}

	user, err := h.userMaker(ctx)
	if err != nil {
		return quorum.Passkey{}, err
	}

	rp, err := h.relyingParty(ctx)
	if err != nil {
		return quorum.Passkey{}, err
	}
	k, err := rp.VerifyCreation(user(e.Name), challenge, []byte(response))
	if err != nil {
		return k, &refusedPasskey{err}
	}

	if err := h.spendChallenge(ctx, challenge); errors.Is(err, errChallenge) {
		return k, &refusedPasskey{err}
	} else if err != nil {
		return k, err
	}

	return k, nil
}

// enrolFinish is POST /console/enrol/finish: it closes the link. The form says how many passkeys the page showed. Passkeys are
// never removed, so one added since then changes the number.
func (h *Handlers) enrolFinish(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	e, d, err := h.findEnrolment(ctx, w, r)
	if err != nil {
		return err
	}
	if d.Problem != "" {
		return h.showEnrol(w, r, d.status(), d)
	}

	seen, err := strconv.Atoi(r.Fields.Get("passkeys"))
	if err != nil || seen != len(e.Passkeys) {
		d.Problem = "enrol.meanwhile"
		return h.showEnrol(w, r, d.status(), d)
	}
	if len(e.Passkeys) < 2 && !d.Own && r.Fields.Get("alone") != "yes" {
		d.Problem = "enrol.oneOnly"
		return h.showEnrol(w, r, d.status(), d)
	}

	_, _, err = h.Enrolments.Finish(ctx, d.Secret, seen)
	if denial, ok := errors.AsType[*refusal.Error](err); ok {
		d.Problem, d.Detail = "enrol.refused", kit.Untrusted(r.Lang.Error(denial))
		return h.showEnrol(w, r, d.status(), d)
	}
	if err != nil {
		return err
	}

	r.Site.Log.Info("enrolment finished", "id", r.ID, "enrolment", e.ID, "officer", e.Name, "remote", r.Addr())
	if d.Own {
		return kit.Redirect(w, urls.Account.Page())
	}

	return h.showWaiting(w, r, e)
}

// admitsAtOnce reports whether a link is for the first user on a development server.
func (h *Handlers) admitsAtOnce(ctx context.Context, e admin.Enrolment) (bool, error) {
	if h.Admit == nil || e.By != quorum.AdminToken || len(e.Passkeys) > 0 {
		return false, nil
	}
	userLists, err := h.Approvals.UserLists(ctx)
	if err != nil {
		return false, err
	}
	return !userLists.Current().Enrolled(), nil
}

// enrolAndEnter is POST /console/enrol/enter: it takes a new passkey, has it approved and signs its owner in. Creating the passkey
// has verified the user as a sign-in does.
func (h *Handlers) enrolAndEnter(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	e, d, err := h.findEnrolment(ctx, w, r)
	if err != nil {
		return err
	}
	if d.Problem != "" {
		return h.showEnrol(w, r, d.status(), d)
	}
	if !d.AtOnce {
		return kit.ErrNotFound
	}

	if d, err = h.addPasskey(ctx, r, e, d); err != nil {
		return err
	}
	if d.Problem != "" {
		return h.showEnrol(w, r, d.status(), d)
	}

	e, request, err := h.Enrolments.Finish(ctx, d.Secret, 1)
	if err != nil {
		return err
	}
	if err := h.Admit(ctx, request.ID); err != nil {
		r.Site.Log.Warn("the first person waits for the officers", "id", r.ID, "err", err)
		return kit.Redirect(w, urls.SignIn.Waiting(h.ticket(e.ID)))
	}

	userLists, err := h.Approvals.UserLists(ctx)
	if err != nil {
		return err
	}

	o, _, ok := userLists.Current().ByPasskey(e.Passkeys[0].ID)
	if !ok {
		return kit.Redirect(w, urls.SignIn.Waiting(h.ticket(e.ID)))
	}

	return h.enter(ctx, w, r, userLists.Current(), o, e.Passkeys[0].ID, urls.Return{})
}

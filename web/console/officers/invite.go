package officers

import (
	"errors"
	"net/http"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// inviteData is the page that creates an invitation link.
type inviteData struct {
	Name    string
	Roles   RolesForm
	Problem kit.Untrusted
	Link    string // once the link is created
	Person  kit.Untrusted
	Expires kit.Timestamp
}

// invitePage is GET /console/officers/invite.
func (h *Handlers) invitePage(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("officers", "invite.title", nil)
	form, err := NewRolesForm(r.Context(), h.Core, v, nil)
	if err != nil {
		return err
	}
	return Bundle.Show(w, http.StatusOK, "invite", v.With(inviteData{Roles: form}))
}

// invite is POST /console/officers/invite. The link is shown only in this response.
func (h *Handlers) invite(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	v := r.View("officers", "invite.title", nil)
	name := strings.TrimSpace(r.Fields.Get("name"))
	d := inviteData{Name: name}
	roles, err := ParseRoles(r)

	var secret string
	var e admin.Enrolment
	if err == nil {
		secret, e, err = h.Enrolments.Open(ctx, name, roles, r.Session.Principal.Requester(), 0)
		var denial *refusal.Error
		if err != nil && !errors.As(err, &denial) {
			return err
		}
		if denial != nil {
			err = denial
		}
	}
	if err != nil {
		d.Problem = kit.Untrusted(v.Lang.Error(err))
		if d.Roles, err = NewRolesForm(ctx, h.Core, v, roles); err != nil {
			return err
		}
		return Bundle.Show(w, http.StatusUnprocessableEntity, "invite", v.With(d))
	}

	_, origins, err := h.Enrolments.RP(ctx)
	if err != nil {
		return err
	}

	base := r.Site.PublicURL
	for _, o := range origins {
		if strings.HasSuffix(o, "://"+r.Host) {
			base = o
		}
	}

	r.Site.Log.Info("enrolment link made at the console",
		"id", r.ID, "enrolment", e.ID, "officer", r.Session.Officer.Name, "remote", r.Addr())
	d.Link, d.Person, d.Expires = base+string(urls.SignIn.Enrol())+"#"+secret, kit.Untrusted(e.Name), v.Timestamp(e.Expires)
	v.Data = d
	return Bundle.Show(w, http.StatusOK, "invite", v)
}

func (h *Handlers) withdrawForm() kit.Form {
	return kit.Form{
		Path: "/console/officers/enrolments/{id}/withdraw", Permission: rbac.ManageOfficers, StepUp: true,
		Page: "officers", Parent: urls.Officers.List(),
		Title: "withdraw.title", Explanation: "withdraw.means", Button: "withdraw.do", ButtonID: "do-withdraw", Danger: true,
		Prepare: h.prepareWithdraw, Submit: h.withdraw,
	}
}

func (h *Handlers) prepareWithdraw(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	e, err := h.Enrolments.Named(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}

	page.Details = []kit.Detail{{Label: "enrol.name", Text: kit.Untrusted(e.Name)}, {Label: "enrol.by", Text: v.Requester(e.By)}}
	return nil
}

// withdraw is POST /console/officers/enrolments/{id}/withdraw.
func (h *Handlers) withdraw(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()
	if err := h.Enrolments.Withdraw(ctx, r.PathValue("id"), r.Session.Principal.Requester(), ""); err != nil {
		return err
	}
	return kit.Redirect(w, urls.Officers.List())
}

// acceptEnrolment is POST /console/officers/accept: it drafts the user list with the passkeys of an enrolment.
func (h *Handlers) acceptEnrolment(w http.ResponseWriter, r *kit.Request) error {
	e, err := h.Enrolments.Named(r.Context(), r.Fields.Get("id"))
	if err != nil {
		return err
	}
	if e.State != admin.EnrolmentDone {
		return kit.Failure{Status: http.StatusConflict, Text: "error.board"}
	}

	parameters, err := h.Enrolments.Parameters(r.Context(), e)
	if err != nil {
		return err
	}

	return h.draftUserList(w, r, parameters)
}

package account

import (
	"encoding/hex"
	"net/http"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/web/console/kit"
	"chancery/web/console/officers"
	"chancery/web/console/urls"
)

// linkLifetime is short because the link is followed at once.
const linkLifetime = 15 * time.Minute

// ownEnrolments lists the unused enrolments in a state that the user opened for their own passkeys. They change no role.
func (h *Handlers) ownEnrolments(r *kit.Request, state string) (out []admin.Enrolment, err error) {
	userLists, err := h.Approvals.UserLists(r.Context())
	if err != nil {
		return nil, err
	}

	all, err := h.Enrolments.List(r.Context())
	for _, e := range all {
		if e.State == state && e.Name == r.Session.Officer.Name && e.By == r.Session.Principal.Requester() &&
			len(e.Roles) == 0 && !e.Used(userLists) {
			out = append(out, e)
		}
	}

	return out, err
}

// addPage is GET /console/account/passkey.
func addPage(w http.ResponseWriter, r *kit.Request) error {
	return bundle.Show(w, http.StatusOK, "passkey", r.View("account", "me.add", nil))
}

// add is POST of the same path: it leads to a new enrolment. Earlier enrolments are revoked, so that one user cannot take up all the links
// that may be open.
func (h *Handlers) add(w http.ResponseWriter, r *kit.Request) error {
	if !r.Fields.Has("begin") {
		return kit.ErrBadForm
	}

	ctx, cancel := r.Detach()
	defer cancel()

	open, err := h.ownEnrolments(r, admin.EnrolmentOpen)
	if err != nil {
		return err
	}

	for _, e := range slices.DeleteFunc(open, func(e admin.Enrolment) bool { return !e.Expires.After(r.Site.Now()) }) {
		if err := h.Enrolments.Withdraw(ctx, e.ID, e.By, ""); err != nil {
			return err
		}
	}

	secret, _, err := h.Enrolments.Open(ctx, r.Session.Officer.Name, nil, r.Session.Principal.Requester(), linkLifetime)
	if err != nil {
		return err
	}

	return kit.Redirect(w, urls.SignIn.Enrol()+urls.Path("#"+secret))
}

// allowedChanges returns the canonical parameters of each user list change that the user may request here: adding the passkeys of an
// enrolment, by its ID, and removing a passkey that is not the last, by its hash.
func (h *Handlers) allowedChanges(r *kit.Request) (map[string][]byte, error) {
	own, err := h.ownEnrolments(r, admin.EnrolmentDone)
	if err != nil {
		return nil, err
	}

	out, me := map[string][]byte{}, r.Session.Officer
	for _, e := range own {
		if out[e.ID], err = h.Enrolments.Parameters(r.Context(), e); err != nil {
			return nil, err
		}
	}

	if len(me.Passkeys) < 2 {
		return out, nil
	}

	for i, row := range officers.PasskeyRows(me.Passkeys) {
		next := r.Session.UserList.Successor()
		at := slices.IndexFunc(next.Officers, func(o quorum.Officer) bool { return o.Name == me.Name })
		next.Officers[at].Passkeys = slices.Delete(slices.Clone(me.Passkeys), i, i+1)
		if out[row.SPKI], err = admin.ChangeParameters(r.Session.UserList, next); err != nil {
			return nil, err
		}
	}

	return out, nil
}

var errNotOwn = kit.Failure{Status: http.StatusConflict, Text: "error.ownPasskey"}

// draft is POST /console/account/draft.
func (h *Handlers) draft(w http.ResponseWriter, r *kit.Request) error {
	allowed, err := h.allowedChanges(r)
	if err != nil {
		return err
	}

	parameters, ok := allowed[r.Fields.Get("change")]
	if !ok {
		return errNotOwn
	}

	acts, err := admin.UserListActs(parameters)
	if err != nil {
		return kit.InvalidRequest(err)
	}

	return h.Drafts.SubmittedTo(urls.Account.Submit()).ShowEncoded(w, r, "account", quorum.ChangeUserList, acts, parameters)
}

// submit is POST /console/account/ask.
func (h *Handlers) submit(w http.ResponseWriter, r *kit.Request) error {
	allowed, err := h.allowedChanges(r)
	if err != nil {
		return err
	}

	for _, parameters := range allowed {
		if r.Fields.Get("action") == quorum.ChangeUserList && r.Fields.Get("parameters") == hex.EncodeToString(parameters) {
			if _, err := h.Drafts.SubmittedTo(urls.Account.Submit()).Submit(r); err != nil {
				return err
			}
			return kit.Redirect(w, urls.Account.Page())
		}
	}

	return errNotOwn
}

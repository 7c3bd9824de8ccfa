package backups

import (
	"errors"
	"net/http"

	"chancery/hsmstore"
	"chancery/web/console/kit"
)

// refusal is why a button of the page did nothing.
type refusal struct {
	Name   kit.Untrusted // the name of the backup HSM
	Detail kit.Untrusted
	Remedy string // the key of a text; "" if the detail has the remedy
}

// refuse shows the page again, with what the user can mend. It returns any other error.
func (h *Handlers) refuse(w http.ResponseWriter, r *kit.Request, shown, cause error) error {
	f := kit.AsFailure(shown)
	if f.Detail == "" || f.Status != http.StatusConflict && f.Status != http.StatusUnprocessableEntity {
		return shown
	}

	why := refusal{Name: kit.Untrusted(r.PathValue("name")), Detail: kit.Untrusted(r.Lang.Detail(f))}
	switch {
	case errors.Is(cause, hsmstore.ErrToken):
		why.Remedy = "backup.cure.token"
	case errors.Is(cause, hsmstore.ErrPIN):
		why.Remedy = "backup.cure.pin"
	case errors.Is(cause, hsmstore.ErrModule):
		why.Remedy = "backup.cure.module"
	}

	r.Partial = false
	return h.show(w, r, f.Status, &why)
}

// tokenFailed is refuse for an error of the HSM cluster or of a backup HSM.
func (h *Handlers) tokenFailed(w http.ResponseWriter, r *kit.Request, err error) error {
	return h.refuse(w, r, kit.ClusterFailure(err), err)
}

// draft shows a request for signing, or the page with the reason why it cannot be made.
func (h *Handlers) draft(w http.ResponseWriter, r *kit.Request, action string, parameters any) error {
	if err := h.Drafts.Show(w, r, "backups", action, parameters); err != nil {
		return h.refuse(w, r, err, err)
	}
	return nil
}

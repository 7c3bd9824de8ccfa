package backups

import (
	"net/http"

	"chancery/admin"
	"chancery/hsmstore"
	"chancery/web/console/kit"
)

// designate is POST /console/backups/{name}/designate: it examines a configured token, and drafts the request to use it.
func (h *Handlers) designate(w http.ResponseWriter, r *kit.Request) error {
	p, err := h.Tokens.BackupCandidate(r.Context(), r.PathValue("name"))
	if err != nil {
		return h.tokenFailed(w, r, err)
	}
	return h.draft(w, r, admin.BackupRecipient, p)
}

// askBackup is POST /console/backups/{name}/ask: it drafts the request to wrap what is missing.
func (h *Handlers) askBackup(w http.ResponseWriter, r *kit.Request) error {
	rec, err := h.recipient(r)
	if err != nil {
		return err
	}
	return h.draft(w, r, admin.Backup, admin.BackupParameters{Recipient: rec.Name, Serial: rec.Serial})
}

// askRemoval is POST /console/backups/{name}/remove: it drafts the request to send the token no more keys.
func (h *Handlers) askRemoval(w http.ResponseWriter, r *kit.Request) error {
	rec, err := h.recipient(r)
	if err != nil {
		return err
	}
	return h.draft(w, r, admin.RemoveRecipient, admin.RecipientParameters{Name: rec.Name, Serial: rec.Serial})
}

// recipient finds the token in use that the path names.
func (h *Handlers) recipient(r *kit.Request) (hsmstore.RecipientStatus, error) {
	all, err := h.Backups.RecipientStatuses(r.Context())
	if err != nil {
		return hsmstore.RecipientStatus{}, kit.ClusterFailure(err)
	}
	for _, rec := range all {
		if rec.Name == r.PathValue("name") && !rec.Removed {
			return rec, nil
		}
	}
	return hsmstore.RecipientStatus{}, kit.ErrNotFound
}

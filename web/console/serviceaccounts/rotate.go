package serviceaccounts

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// rotateData is the page that replaces the token of an account.
type rotateData struct {
	ServiceAccount     serviceAccountRow
	Overlap, TokenDays string
	Problem            kit.Untrusted
	Token              string // once the token is created
	Digest             string // of a token that waits for the officers
}

// rotatePage is GET /console/machines/{id}/rotate.
func (h *Handlers) rotatePage(w http.ResponseWriter, r *kit.Request) error {
	m, err := h.findServiceAccount(r.Context(), r)
	if err != nil {
		return err
	}
	v := r.View("machines", "rotatemachine.title", nil)
	v.Data = rotateData{ServiceAccount: newServiceAccountRow(v, m), Overlap: strconv.Itoa(int(admin.DefaultOverlap / time.Hour))}
	return bundle.Show(w, http.StatusOK, "rotatemachine", v)
}

// rotate is POST /console/machines/{id}/rotate. For an account of the organisation it shows a token first, and drafts the request
// when the form comes back with that token's digest.
func (h *Handlers) rotate(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	m, err := h.findServiceAccount(ctx, r)
	if err != nil {
		return err
	}

	v := r.View("machines", "rotatemachine.title", nil)
	d := rotateData{ServiceAccount: newServiceAccountRow(v, m), Overlap: r.Fields.Get("overlap"), TokenDays: r.Fields.Get("token_days")}
	how := admin.Rotation{Overlap: duration(d.Overlap, time.Hour), TokenLifetime: duration(d.TokenDays, 24*time.Hour)}
	switch digest := r.Fields.Get("token_digest"); {
	case digest != "":
		return h.Drafts.Show(w, r, "machines", admin.RotateAccount, admin.RotateServiceAccountParameters{
			RenewedServiceAccount: m.Renewed(), TokenDigest: digest,
			Overlap: int32(how.Overlap / time.Second), TokenLifetime: int32(how.TokenLifetime / time.Second),
		})
	case m.OfOrganisation():
		if err = how.Check(); err == nil {
			d.Token = admin.PlanToken()
			d.Digest = admin.TokenDigest(d.Token)
		}
	default:
		d.Token, _, err = h.ServiceAccounts.RotateToken(ctx, r.Session.Principal, m.AccountID(), how)
	}

	status := http.StatusOK
	if denial := refusal.As(err); denial != nil {
		status, d.Problem = http.StatusUnprocessableEntity, kit.Untrusted(r.Lang.Error(denial))
	} else if err != nil {
		return err
	}

	v.Data = d
	return bundle.Show(w, status, "rotatemachine", v)
}

// duration reads a field of up to three digits. An empty field is 0; anything else is negative, which is refused with the allowed range.
func duration(field string, unit time.Duration) time.Duration {
	field = strings.TrimSpace(field)
	if field == "" {
		return 0
	}
	n, err := strconv.Atoi(field)
	if err != nil || n < 0 || n > 999 {
		return -unit
	}
	return time.Duration(n) * unit
}

func (h *Handlers) adoptForm() kit.Form {
	return kit.Form{
		Path: "/console/machines/{id}/adopt", Permission: rbac.Propose, Page: "machines", Parent: urls.ServiceAccounts.List(),
		Title: "adoptmachine.title", Explanation: "adoptmachine.means", Button: "machine.review", ButtonID: "do-ask",
		Inputs:  []kit.Input{{Name: "reason", Label: "revoke.reason", MaxLength: 256}},
		Prepare: h.prepareAdopt, Submit: h.adopt,
	}
}

func (h *Handlers) prepareAdopt(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	m, err := h.findServiceAccount(r.Context(), r)
	if err != nil {
		return err
	}

	row := newServiceAccountRow(v, m)
	page.Details = []kit.Detail{{Label: "col.name", Text: row.Name}, {Label: "machine.owner", Text: row.Owner}}
	return nil
}

// adopt is POST /console/machines/{id}/adopt: it drafts the request.
func (h *Handlers) adopt(w http.ResponseWriter, r *kit.Request) error {
	m, err := h.findServiceAccount(r.Context(), r)
	if err != nil {
		return err
	}
	return h.Drafts.Show(w, r, "machines", admin.AdoptAccount, admin.AdoptServiceAccountParameters{RenewedServiceAccount: m.Renewed()})
}

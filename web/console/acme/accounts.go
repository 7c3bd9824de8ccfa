package acme

import (
	"net/http"
	"strings"

	"chancery/acme"
	"chancery/acme/acmeapi"
	"chancery/api/rbac"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

type accountRow struct {
	ID          string
	State       kit.Badge
	Valid       bool
	Contact     []kit.Untrusted
	Provisioner kit.Untrusted
	Group       kit.Untrusted
	Binding     string
	Created     kit.Timestamp
	Thumbprint  string
}

func newAccountRow(v *kit.View, a acme.Account) accountRow {
	row := accountRow{
		ID:          a.ID,
		State:       statusBadge(v, a.Status),
		Valid:       a.Status == acme.Valid,
		Provisioner: kit.Untrusted(a.Provisioner),
		Group:       kit.Untrusted(a.Group),
		Binding:     a.Binding,
		Created:     v.Timestamp(a.Created),
		Thumbprint:  a.Thumbprint,
	}

	for _, to := range a.Contact {
		row.Contact = append(row.Contact, kit.Untrusted(strings.TrimPrefix(to, "mailto:")))
	}

	return row
}

// accounts is GET /console/acme/accounts.
func (h *Handlers) accounts(w http.ResponseWriter, r *kit.Request) error {
	return showList(w, r, "accounts", h.Records.ACMEAccounts, newAccountRow, func(a acme.Account) acme.Cursor {
		return acme.Cursor{Created: a.Created, ID: a.ID}
	})
}

// account is GET /console/acme/accounts/{id}.
func (h *Handlers) account(w http.ResponseWriter, r *kit.Request) error {
	a, err := h.Records.ACMEAccount(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	refused, err := h.Records.ACMEIncidents(r.Context(), a.ID, "", kit.PerPage)
	if err != nil {
		return err
	}

	v := r.View("acme", "account.title", nil)
	v.SetEquivalent("acme account show", acmeapi.ShowAccount.For(a.ID).Path, a.ID)
	v.Data = struct {
		accountRow
		Refused []refusedRow
	}{newAccountRow(v, a), refusedRows(v, refused)}
	return Bundle.Show(w, http.StatusOK, "account", v)
}

func (h *Handlers) deactivateForm() kit.Form {
	return kit.Form{
		Path: "/console/acme/accounts/{id}/deactivate", Permission: rbac.RevokeCertificates, Unscoped: true, StepUp: true, EvenIfOff: true,
		Page:  "acme",
		Title: "deactivate.title", Explanation: "deactivate.means", ButtonID: "do-end", Danger: true,
		Prepare: h.prepareDeactivate, Submit: h.deactivate,
	}
}

func (h *Handlers) prepareDeactivate(r *kit.Request, _ *kit.View, page *kit.FormPage) error {
	a, err := h.Records.ACMEAccount(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}

	page.Parent = urls.ACME.Account(a.ID)
	page.ID = kit.Untrusted(a.ID)
	page.Label = kit.Untrusted(contacts(a))
	return nil
}

func (h *Handlers) deactivate(w http.ResponseWriter, r *kit.Request) error {
	return h.endAccess(w, r, h.Office.Deactivate, urls.ACME.Account(r.PathValue("id")))
}

func contacts(a acme.Account) string {
	return strings.ReplaceAll(strings.Join(a.Contact, " "), "mailto:", "")
}

package acme

import (
	"net/http"
	"strings"

	"chancery/acme"
	"chancery/acme/acmeapi"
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
func (pg *Pages) accounts(w http.ResponseWriter, r *kit.Request) error {
	return showList(w, r, "accounts", pg.Records.ACMEAccounts, newAccountRow, func(a acme.Account) acme.Cursor {
		return acme.Cursor{Created: a.Created, ID: a.ID}
	})
}

// account is GET /console/acme/accounts/{id}.
func (pg *Pages) account(w http.ResponseWriter, r *kit.Request) error {
	a, err := pg.Records.ACMEAccount(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	refused, err := pg.Records.ACMEIncidents(r.Context(), a.ID, "", kit.PerPage)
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

// deactivatePage is GET /console/acme/accounts/{id}/deactivate.
func (pg *Pages) deactivatePage(w http.ResponseWriter, r *kit.Request) error {
	a, err := pg.Records.ACMEAccount(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	return pg.showEnd(w, r,
		endData{"deactivate", a.ID, kit.Untrusted(contacts(a)), urls.ACME.Deactivate(a.ID), urls.ACME.Account(a.ID)})
}

// deactivate is POST of the same path.
func (pg *Pages) deactivate(w http.ResponseWriter, r *kit.Request) error {
	return pg.endAccess(w, r, pg.Office.Deactivate, urls.ACME.Account(r.PathValue("id")))
}

func contacts(a acme.Account) string {
	return strings.ReplaceAll(strings.Join(a.Contact, " "), "mailto:", "")
}

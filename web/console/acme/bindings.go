package acme

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/acme"
	"chancery/acme/acmeapi"
	"chancery/api/rbac"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

type bindingRow struct {
	ID          string
	Label       kit.Untrusted
	State       kit.Badge
	Active      bool
	Provisioner kit.Untrusted
	Group       kit.Untrusted
	Reusable    bool
	Accounts    int
	Creator     kit.Untrusted
	Expires     kit.Timestamp
}

// listedBinding is an external account key, and whether it was revoked with its creator's access.
type listedBinding struct {
	acme.Binding
	orphaned bool
}

func (h *Handlers) listBindings(ctx context.Context, after acme.Cursor, limit int) (list []listedBinding, err error) {
	found, err := h.Records.ACMEBindings(ctx, after, limit)
	if err != nil {
		return nil, err
	}

	for _, b := range found {
		orphaned, err := h.Office.IsOrphaned(ctx, b)
		if err != nil {
			return nil, err
		}
		list = append(list, listedBinding{Binding: b, orphaned: orphaned})
	}
	return list, nil
}

func newBindingRow(v *kit.View, b listedBinding) bindingRow {
	row := bindingRow{
		ID:          b.ID,
		Label:       kit.Untrusted(b.Label),
		Provisioner: kit.Untrusted(b.Provisioner),
		Group:       kit.Untrusted(b.Group),
		Reusable:    b.Reusable,
		Accounts:    b.Accounts,
		Creator:     v.Requester(b.Creator),
		Expires:     v.Timestamp(b.Expires),
	}

	switch {
	case !b.Revoked.IsZero():
		row.State = v.Badge("bad", "state.revoked")
	case !b.Expires.After(v.Now):
		row.State = v.Badge("idle", "state.expired")
	case !b.Reusable && b.Accounts > 0:
		row.State = v.Badge("idle", "binding.used")
	case b.orphaned:
		row.State, row.Active = v.Badge("idle", "state.orphaned"), true
	default:
		row.State, row.Active = v.Badge("ok", "state.valid"), true
	}

	return row
}

// bindings is GET /console/acme/bindings.
func (h *Handlers) bindings(w http.ResponseWriter, r *kit.Request) error {
	return showList(w, r, "bindings", h.listBindings, newBindingRow, func(b listedBinding) acme.Cursor {
		return acme.Cursor{Created: b.Created, ID: b.ID}
	})
}

// newBindingData is the page that creates an external account key.
type newBindingData struct {
	Label, Provisioner, Group, Days string
	Provisioners                    []kit.Choice
	Reusable                        bool
	Problem                         kit.Untrusted
	KID, Key                        string // once the key is created
	Panes                           []kit.Pane
}

// newBindingPage is GET /console/acme/bindings/new.
func (h *Handlers) newBindingPage(w http.ResponseWriter, r *kit.Request) error {
	choices, err := h.provisioners(r, cmp.Or(r.URL.Query().Get("provisioner"), acme.DefaultProvisioner))
	if err != nil {
		return err
	}
	return Bundle.Show(w, http.StatusOK, "newbinding", r.View("acme", "newbinding.title", newBindingData{Provisioners: choices, Days: "7"}))
}

func (h *Handlers) provisioners(r *kit.Request, chosen string) ([]kit.Choice, error) {
	set, err := h.Policies.InForce(r.Context())
	if err != nil {
		return nil, err
	}

	names := []string{acme.DefaultProvisioner}
	for _, d := range set.Kind("provisioner") {
		if d.Name != acme.DefaultProvisioner {
			names = append(names, d.Name)
		}
	}

	return kit.Choices(names, chosen), nil
}

// newBinding is POST of the same path. The key is shown only in this response.
func (h *Handlers) newBinding(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	v := r.View("acme", "newbinding.title", nil)
	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	d := newBindingData{
		Label:       field("label"),
		Provisioner: field("provisioner"),
		Group:       field("group"),
		Days:        field("days"),
		Reusable:    r.Fields.Get("reusable") != "",
	}

	var err error
	if d.Provisioners, err = h.provisioners(r, d.Provisioner); err != nil {
		return err
	}

	status, most := http.StatusOK, int(acme.MaxBindingLifetime/(24*time.Hour))
	if days, err := strconv.Atoi(d.Days); err != nil || days < 1 || days > most {
		status, d.Problem = http.StatusUnprocessableEntity, kit.Untrusted(v.Lang.Text("newmachine.days.wrong", most))
	} else {
		b, err := h.Office.NewBinding(ctx, acme.Binding{
			Provisioner: d.Provisioner,
			Label:       d.Label,
			Group:       d.Group,
			Reusable:    d.Reusable,
			Creator:     r.Session.Principal.Requester(),
			Origin:      r.Session.Principal.Origin(),
			Expires:     v.Now.Add(time.Duration(days) * 24 * time.Hour),
		})

		var refused *acme.Problem
		switch {
		case errors.As(err, &refused):
			status, d.Problem = http.StatusUnprocessableEntity, kit.Untrusted(r.Lang.Error(refused))
		case err != nil:
			return err
		default:
			d.KID, d.Key = b.ID, base64.RawURLEncoding.EncodeToString(b.Key)
			domains, err := h.Office.Permitted(ctx, b)
			if err != nil { // the key is shown only now, so its lines do with an example
				r.Site.Log.Warn("the names of a provisioner could not be read", "id", r.ID, "err", err)
			}
			d.Panes = v.Panes(acme.BindingLines(r.Site.Shell.Site(), b, domains))
		}
	}

	v.SetEquivalent("acme eab list", acmeapi.ListBindings.Path)
	v.Data = d
	return Bundle.Show(w, status, "newbinding", v)
}

func (h *Handlers) revokeBindingForm() kit.Form {
	return kit.Form{
		Path: "/console/acme/bindings/{id}/revoke", Permission: rbac.IssueCertificates, Unscoped: true, StepUp: true, EvenIfOff: true,
		Page: "acme", Parent: urls.ACME.Bindings(),
		Title: "revoke-binding.title", Explanation: "revoke-binding.means", ButtonID: "do-end", Danger: true,
		Prepare: kit.ShowID(acme.IsID), Submit: h.revokeBinding,
	}
}

func (h *Handlers) revokeBinding(w http.ResponseWriter, r *kit.Request) error {
	return h.endAccess(w, r, h.Office.RevokeBinding, urls.ACME.Bindings())
}

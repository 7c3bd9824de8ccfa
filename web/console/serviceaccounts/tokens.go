package serviceaccounts

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/api/rbac"
	"chancery/feature/connect"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/ops/setup"
	"chancery/web/console/kit"
	"chancery/web/console/officers"
	"chancery/web/console/urls"
)

type serviceAccountRow struct {
	ID        string
	Name      kit.Untrusted
	Kind      string
	Roles     []kit.Untrusted
	Owner     kit.Untrusted
	Created   kit.Timestamp
	Expires   kit.Timestamp
	LastUsed  kit.Timestamp
	State     kit.Badge
	MayRevoke bool

	Account  string        // its ID, which links use, since a credential may be replaced at any time
	Ends     kit.Timestamp // of an account that renews its own tokens
	Renews   bool
	Replaced bool
	Acts     []kit.ActionLink
}

func newServiceAccountRow(v *kit.View, m admin.ServiceAccount) serviceAccountRow {
	row := serviceAccountRow{
		ID:       m.ID,
		Name:     kit.Untrusted(m.Name),
		Kind:     v.Label("machine.", string(m.Kind)),
		Owner:    v.Requester(m.Owner),
		Created:  v.Timestamp(m.Created),
		Expires:  v.Timestamp(m.Expires),
		LastUsed: v.Timestamp(m.LastUsed),
		Account:  m.AccountID(),
		Ends:     v.Timestamp(m.End()),
		Replaced: !m.Replaced.IsZero(),
	}

	if m.OfOrganisation() {
		row.Owner = kit.Untrusted(v.Lang.Text("machine.organisation", row.Owner))
	}

	for _, a := range m.Roles {
		row.Roles = append(row.Roles, v.RoleText(a))
	}

	switch {
	case !m.Revoked.IsZero():
		row.State = v.Badge("bad", "state.revoked")
	case !m.Expires.After(v.Now):
		row.State = v.Badge("idle", "state.expired")
	case m.KeyProblem != "":
		row.State = v.Badge("bad", "machine.stopped")
	case row.Replaced:
		row.State = v.Badge("warn", "machine.replaced")
	default:
		row.State = v.Badge("ok", "state.valid")
	}

	who := v.Session.Principal
	row.MayRevoke = m.HasAccess(v.Now) && m.RevocableBy(who)

	if !row.Replaced && m.Revoked.IsZero() && m.End().After(v.Now) {
		mayAsk := who.May(rbac.Propose, rbac.Resource{})
		row.Renews = m.TokenLife > 0
		row.MayRevoke = m.RevocableBy(who)

		if m.RotatableBy(who) || m.OfOrganisation() && mayAsk {
			row.Acts = append(row.Acts, kit.ActionLink{
				Text: v.Lang.Text("rotatemachine.button"), To: urls.ServiceAccounts.Rotate(row.Account),
			})
		}
		if !m.OfOrganisation() && mayAsk {
			row.Acts = append(row.Acts, kit.ActionLink{
				Text: v.Lang.Text("adoptmachine.button"), To: urls.ServiceAccounts.Adopt(row.Account),
			})
		}
	}

	if row.MayRevoke {
		row.Acts = append(row.Acts, kit.ActionLink{
			Text: v.Lang.Text("revoke.button"), To: urls.ServiceAccounts.Revoke(row.Account), Danger: true,
		})
	}

	return row
}

// list is GET /console/machines.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.ServiceAccounts.List(r.Context())
	if err != nil {
		return err
	}

	v := r.View("machines", "machines.title", nil)
	var rows []serviceAccountRow
	for _, m := range all {
		rows = append(rows, newServiceAccountRow(v, m))
	}

	v.SetEquivalent("service-account list", adminapi.ListServiceAccounts.Path)
	v.Data = rows
	return bundle.Show(w, http.StatusOK, "machines", v)
}

// newServiceAccountData is the page that creates a token.
type newServiceAccountData struct {
	Name           string
	Days           string
	TokenDays      string
	Roles          officers.RolesForm
	Problem        kit.Untrusted
	Token          string // once the token is created
	ServiceAccount serviceAccountRow
	Panes          []kit.Pane
}

// newServiceAccountPage is GET /console/machines/new.
func (h *Handlers) newServiceAccountPage(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("machines", "newmachine.title", nil)
	form, err := officers.NewRolesForm(r.Context(), h.Core, v, nil)
	if err != nil {
		return err
	}
	return bundle.Show(w, http.StatusOK, "newmachine", v.With(newServiceAccountData{Days: "90", Roles: form}))
}

// newServiceAccount is POST /console/machines/new. The token is shown only in this response.
func (h *Handlers) newServiceAccount(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	v := r.View("machines", "newmachine.title", nil)
	d := newServiceAccountData{Name: strings.TrimSpace(r.Fields.Get("name")), Days: strings.TrimSpace(r.Fields.Get("days"))}
	d.TokenDays = r.Fields.Get("token_days")
	roles, err := officers.ParseRoles(r)
	days, err2 := strconv.Atoi(d.Days)
	if err2 != nil || days < 1 || days > int(admin.MaxServiceAccountLifetime/(24*time.Hour)) {
		err = errors.Join(err, errors.New(v.Lang.Text("newmachine.days.wrong", int(admin.MaxServiceAccountLifetime/(24*time.Hour)))))
	}

	for _, role := range roles {
		if _, exists := h.key(role.Key); role.Key != "" && !exists {
			err = errors.Join(err, errors.New(v.Lang.Text("newmachine.noKey", kit.Untrusted(role.Key))))
			break
		}
	}
	if err == nil {
		var m admin.ServiceAccount
		d.Token, m, err = h.ServiceAccounts.NewRenewableToken(ctx, r.Session.Principal, d.Name, roles,
			time.Duration(days)*24*time.Hour, duration(d.TokenDays, 24*time.Hour))
		var denial *refusal.Error
		if err != nil && !errors.As(err, &denial) {
			return err
		}

		if denial != nil {
			err = denial
		}

		d.ServiceAccount = newServiceAccountRow(v, m)
		d.Panes = v.Panes(h.lines(v, m, d.Token))
	}

	status := http.StatusOK
	if err != nil {
		status, d.Problem, d.Token = http.StatusUnprocessableEntity, kit.Untrusted(v.Lang.Error(err)), ""
		if d.Roles, err = officers.NewRolesForm(ctx, h.Core, v, roles); err != nil {
			return err
		}
	}

	v.Data = d
	return bundle.Show(w, status, "newmachine", v)
}

// key finds any version of a key.
func (h *Handlers) key(name string) (hsmstore.KeyInfo, bool) {
	for _, k := range h.Cluster.Keys() {
		if setup.KeyName(k.Name) == name && k.State != hsmstore.KeyDestroyed {
			return k, true
		}
	}
	return hsmstore.KeyInfo{}, false
}

// lines returns what connects a new service account: for the key that its roles are about, or else to log in.
func (h *Handlers) lines(v *kit.View, m admin.ServiceAccount, token string) []connect.Snippet {
	_, hasAWS := h.key(connect.AWSKey)
	options := connect.Options{Name: m.Name, AWS: hasAWS}

	for _, role := range m.Roles {
		key, ok := h.key(role.Key)
		if !ok {
			continue
		}

		lacks := func(a rbac.Assignment) bool { return !slices.Contains(m.Roles, a) }
		at := slices.IndexFunc(h.Features.Templates(), func(o connect.Template) bool {
			return slices.Contains(o.Purposes, key.Purpose.String()) && !slices.ContainsFunc(o.Assignments(role.Key), lacks)
		})
		if at >= 0 {
			options.Use, options.Key, options.Purpose = h.Features.Templates()[at].Use, role.Key, key.Purpose.String()
			break
		}
	}
	return h.Features.Templates().Lines(v.Site.Shell.Site(), options, connect.Credential{Token: token})
}

// findServiceAccount finds the current credential of the account in the path.
func (h *Handlers) findServiceAccount(ctx context.Context, r *kit.Request) (admin.ServiceAccount, error) {
	all, err := h.ServiceAccounts.List(ctx)
	if err != nil {
		return admin.ServiceAccount{}, err
	}
	i := slices.IndexFunc(all, func(m admin.ServiceAccount) bool { return m.AccountID() == r.PathValue("id") })
	if i < 0 {
		return admin.ServiceAccount{}, kit.ErrNotFound
	}
	return all[i], nil
}

func (h *Handlers) revokeForm() kit.Form {
	return kit.Form{
		Path: "/console/machines/{id}/revoke", Permission: rbac.ManageServiceAccounts, StepUp: true,
		Page: "machines", Parent: urls.ServiceAccounts.List(),
		Title: "revokemachine.title", Explanation: "revokemachine.means", Button: "revokemachine.do", ButtonID: "do-revoke", Danger: true,
		Inputs:  []kit.Input{kit.ActionReason, {Name: "replaced", Label: "revokemachine.replaced", Type: kit.Checkbox}},
		Prepare: h.prepareRevoke, Submit: h.revokeServiceAccount,
	}
}

func (h *Handlers) prepareRevoke(r *kit.Request, v *kit.View, page *kit.FormPage) error {
	m, err := h.findServiceAccount(r.Context(), r)
	if err != nil {
		return err
	}

	all, err := h.ServiceAccounts.List(r.Context())
	if err != nil {
		return err
	}

	overlaps := slices.ContainsFunc(all, func(o admin.ServiceAccount) bool {
		return o.AccountID() == m.AccountID() && o.ID != m.ID && o.Revoked.IsZero()
	})
	page.Input("replaced").Omitted = !overlaps

	row := newServiceAccountRow(v, m)
	page.To = urls.ServiceAccounts.Revoke(row.Account)
	page.Details = []kit.Detail{{Label: "col.name", Text: row.Name, Code: kit.Untrusted(row.ID)}, {Label: "machine.owner", Text: row.Owner}}
	return nil
}

// revokeServiceAccount is POST /console/machines/{id}/revoke.
func (h *Handlers) revokeServiceAccount(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()
	revoke := h.ServiceAccounts.Revoke
	if r.Fields.Get("replaced") != "" {
		revoke = h.ServiceAccounts.EndOverlap
	}
	if err := revoke(ctx, r.Session.Principal, r.PathValue("id"), strings.TrimSpace(r.Fields.Get("reason"))); err != nil {
		return err
	}
	return kit.Redirect(w, urls.ServiceAccounts.List())
}

// revokeMany is GET and POST /console/machines/revoke.
func (h *Handlers) revokeMany(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.ServiceAccounts.List(r.Context())
	if err != nil {
		return err
	}

	return kit.BulkAct{
		Page: "machines", Act: "revokemachines", To: urls.ServiceAccounts.RevokeMany(), Back: urls.ServiceAccounts.List(), Reason: true,
		Label: func(_ context.Context, id string) (string, error) {
			if i := slices.IndexFunc(all, func(m admin.ServiceAccount) bool { return m.AccountID() == id }); i >= 0 {
				return all[i].Name, nil
			}
			return "", kit.ErrNotFound
		},
		Do: func(ctx context.Context, r *kit.Request, id string) error {
			return h.ServiceAccounts.Revoke(ctx, r.Session.Principal, id, strings.TrimSpace(r.Fields.Get("reason")))
		},
	}.Serve(w, r)
}

// findByName finds service accounts for Ctrl-K.
func (h *Handlers) findByName(ctx context.Context, v *kit.View, q string) (out []kit.Hit, _ error) {
	if !v.MayOn(rbac.ReadServiceAccounts, rbac.Resource{}) {
		return nil, nil
	}
	all, err := h.ServiceAccounts.List(ctx)
	for _, m := range all {
		if len(out) < 2*kit.MaxHits && m.Replaced.IsZero() && kit.Matches(m.Name, q) {
			out = append(out, v.Hit("nav.machines", m.Name, urls.ServiceAccounts.List()))
		}
	}
	return out, err
}

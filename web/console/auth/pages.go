// Package auth lists how programs log in, with tabs for the paths at which they get certificates (the mounts of Vault's API) and for
// their refusals. Logins and mounts are edited like other policies.
package auth

import (
	"context"
	"embed"
	"net/http"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/feature/healthcheck"
	"chancery/web/console/kit"
	"chancery/web/console/refusals"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files, refusals.Bundle)

// Workloads logs programs in; *workload.Service implements it.
type Workloads interface {
	Logins(ctx context.Context) ([]*workload.Login, error)
	Refusals(ctx context.Context) ([]workload.Refusal, error)
	RevokeScope(ctx context.Context, by admin.Principal, scope, reason string) error
}

// Handlers holds the console handlers of this package.
type Handlers struct {
	Workloads Workloads
	Mounts    func(ctx context.Context) ([]*mounts.Mount, error)
}

// Table returns what these handlers add to the console.
func (h *Handlers) Table() kit.Table {
	return kit.Table{
		Feature: feature.Logins,
		Bundle:  bundle,
		Routes: []kit.Route{
			{Path: "/console/auth", Permission: rbac.ReadPolicies, Get: h.list},
			{Path: "/console/auth/paths", Permission: rbac.ReadPolicies, Get: h.paths, Feature: feature.Vault},
			{Path: "/console/auth/refusals", Permission: rbac.ReadServiceAccounts, Get: h.refusals, EvenIfOff: true},
			{
				Path: "/console/auth/revoke", Permission: rbac.ManageServiceAccounts, StepUp: true,
				EvenIfOff: true,
				Get:       h.revokePage, Post: h.revoke, Fields: []string{"scope", "reason"},
			},
		},
		Menu: []kit.MenuItem{{
			Page: "auth", Text: "nav.auth", Icon: "person", Shortcut: "w",
			AnyOf: []rbac.Permission{rbac.ReadPolicies}, To: urls.Auth.List(),
			OwnTabs: []urls.Path{urls.Auth.Paths(), urls.Auth.Refusals()},
		}},
		Unlisted: []kit.MenuItem{
			{Text: "refusals.programs", AnyOf: []rbac.Permission{rbac.ReadServiceAccounts}, To: urls.Auth.Refusals()},
			{Text: "revoketokens.title", IsAction: true, AnyOf: []rbac.Permission{rbac.ManageServiceAccounts}, To: urls.Auth.Revoke("")},
		},
		PolicyHomes: map[string]kit.PolicyHome{
			workload.PolicyKind: {Page: "auth", Text: "nav.auth", Permission: rbac.ReadPolicies, To: urls.Auth.List()},
			mounts.PolicyKind:   {Page: "auth", Text: "auth.mounts", Permission: rbac.ReadPolicies, To: urls.Auth.Paths()},
		},
		Places: map[*healthcheck.Kind]kit.Place{
			mounts.LoginFails: func(string) urls.Path { return urls.Auth.List() },
		},
	}
}

// frame is what the tabs share: the header with its buttons, and the tabs themselves.
type frame struct {
	Acts    []kit.ActionLink
	Tabs    []kit.Tab
	Content any
}

// show renders the template of a tab, which has the tab's name, inside the frame.
func show(w http.ResponseWriter, v *kit.View, tab string, content any) error {
	who := v.Session.Principal
	hasMounts := v.Site.Features.Has(feature.Vault)
	d := frame{Content: content}
	d.Tabs = v.Tabs(tab,
		kit.Tab{Name: "logins", Text: "auth.logins", To: urls.Auth.List()}.If(who.MaySome(rbac.ReadPolicies)),
		kit.Tab{Name: "paths", Text: "auth.mounts", To: urls.Auth.Paths()}.If(who.MaySome(rbac.ReadPolicies) && hasMounts),
		kit.Tab{Name: "refusals", Text: "refusals.title", To: urls.Auth.Refusals()}.If(who.MaySome(rbac.ReadServiceAccounts)))

	if who.MaySome(rbac.Propose) {
		d.Acts = append(d.Acts, kit.ActionLink{ID: "connect", Text: "connect.title", To: urls.Connect.New("", "")})
	}
	switch mayWrite := who.MaySome(rbac.WritePolicies); {
	case mayWrite && tab == "logins":
		d.Acts = append(d.Acts, kit.ActionLink{ID: "new-login", Text: "auth.newLogin", To: urls.Policies.NewOf(workload.PolicyKind)})
	case mayWrite && tab == "paths":
		d.Acts = append(d.Acts, kit.ActionLink{ID: "new-mount", Text: "auth.newMount", To: urls.Policies.NewOf(mounts.PolicyKind)})
	}
	d.Acts = v.Buttons(d.Acts...)

	return bundle.Show(w, http.StatusOK, tab, v.With(d))
}

// refusals is GET /console/auth/refusals.
func (h *Handlers) refusals(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.Workloads.Refusals(r.Context())
	if err != nil {
		return err
	}

	v := r.View("auth", "nav.auth", nil)
	v.SetEquivalent("workload refusals", adminapi.ListRefusals.Path)
	return show(w, v, "refusals", refusals.Search(r, v, urls.Auth.Refusals(), all))
}

// Package auth shows how programs log in, which PKI mounts they can ask, and why one was refused. Logins and mounts are edited like
// other policies.
package auth

import (
	"context"
	"embed"
	"maps"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/rbac"
	"chancery/admin/workload"
	"chancery/enrol/devices"
	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/feature/checkup"
	"chancery/internal/refusal"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

//go:embed *.html texts.*.json
var files embed.FS

var bundle = kit.NewBundle(files)

// Workloads logs programs in; *workload.Service is one.
type Workloads interface {
	Logins(ctx context.Context) ([]*workload.Login, error)
	Refusals(ctx context.Context) ([]workload.Refusal, error)
	RevokeScope(ctx context.Context, by admin.Principal, scope, reason string) error
}

// Pages is this face of the console.
type Pages struct {
	Workloads Workloads
	Mounts    func(ctx context.Context) ([]*mounts.Mount, error)
}

// Table returns what the face adds to the console.
func (pg *Pages) Table() kit.Table {
	return kit.Table{
		Feature: feature.Vault,
		Bundle:  bundle,
		Routes: []kit.Route{
			{Path: "/console/auth", Permission: rbac.ReadPolicies, Get: pg.list},
			{Path: "/console/auth/refusals", Permission: rbac.ReadMachines, Get: pg.refusals, EvenIfOff: true},
			{Path: "/console/devices/refusals", Permission: rbac.ReadCertificates, Get: pg.refusalsOfDevices, EvenIfOff: true},
			{
				Path: "/console/auth/revoke", Permission: rbac.ManageMachines, StepUp: true,
				EvenIfOff: true,
				Get:       revokePage, Post: pg.revoke, Fields: []string{"scope", "reason"},
			},
		},
		Menu: []kit.MenuItem{{
			Page: "auth", Text: "nav.auth", Icon: "person", Shortcut: "w",
			AnyOf: []rbac.Permission{rbac.ReadPolicies}, To: urls.Auth.List(),
		}},
		Unlisted: []kit.MenuItem{{Text: "refusals.title", AnyOf: []rbac.Permission{rbac.ReadMachines}, To: urls.Auth.Refusals()}},
		PolicyHomes: map[string]kit.PolicyHome{
			workload.PolicyKind: {Page: "auth", Text: "nav.auth", Permission: rbac.ReadPolicies, To: urls.Auth.List()},
			mounts.PolicyKind:   {Page: "auth", Text: "nav.auth", Permission: rbac.ReadPolicies, To: urls.Auth.List()},
		},
		Places: map[*checkup.Kind]kit.Place{
			mounts.LoginFails: func(string) urls.Path { return urls.Auth.List() },
		},
	}
}

// row is one role of a login or a mount, or the whole of one that has none.
type row struct {
	Kind, Name string // of its policy
	BuiltIn    bool
	Path, Type string
	Role       string
	Who, Gets  []kit.Untrusted
	Lasts      string
	Requester  string // with which its requesters begin, for a search
}

func untrusted(texts ...string) (out []kit.Untrusted) {
	for _, text := range texts {
		out = append(out, kit.Untrusted(text))
	}
	return out
}

func loginRows(v *kit.View, l *workload.Login) (rows []row) {
	whole := row{Kind: workload.PolicyKind, Name: l.Name, BuiltIn: l.Entry == 0, Path: "auth/" + l.Path, Type: string(l.Method)}
	lasts := func(r *workload.Role) string {
		return v.Lang.Text("auth.lasts", l.Lifetime(r).TTL.String(), l.Lifetime(r).MaxTTL.String())
	}
	if len(l.Roles) == 0 {
		whole.Who = untrusted(v.Lang.Text("auth.accounts"))
		whole.Gets = untrusted(v.Lang.Text("auth.ownRoles"))
		whole.Lasts = lasts(nil)
		return []row{whole}
	}

	for _, name := range slices.Sorted(maps.Keys(l.Roles)) {
		r, one := l.Roles[name], whole
		one.Role = name
		one.Lasts = lasts(r)
		one.Requester = "login:" + l.Name + "/" + name
		if l.Method == workload.Kubernetes {
			one.Who = untrusted(v.Lang.Text("auth.pods", strings.Join(r.Accounts, ", "), strings.Join(r.Namespaces, ", ")))
		}

		for _, claim := range slices.Sorted(maps.Keys(r.Claims)) {
			one.Who = append(one.Who, kit.Untrusted(claim+" = "+strings.Join(r.Claims[claim], ", ")))
		}
		for _, a := range r.Assignments() {
			one.Gets = append(one.Gets, v.RoleText(a))
		}
		rows = append(rows, one)
	}

	return rows
}

func mountRows(v *kit.View, m *mounts.Mount) (rows []row) {
	whole := row{Kind: mounts.PolicyKind, Name: m.Name, BuiltIn: m.Entry == 0, Path: m.Path, Type: m.Type}
	for _, name := range m.RoleNames() {
		r, one := m.Roles[name], whole
		one.Role = name
		one.Who = untrusted(r.Requesters...)
		one.Gets = untrusted(append([]string{v.Lang.Text("auth.profile", r.Profile)}, r.Names...)...)

		if r.GenerateKey != "" {
			one.Gets = append(one.Gets, kit.Untrusted(v.Lang.Text("auth.generates", r.GenerateKey)))
		}
		one.Lasts = v.Lang.Text("auth.asProfile")
		if r.MaxTTL != 0 {
			one.Lasts = r.MaxTTL.String()
		}
		rows = append(rows, one)
	}

	if i := m.Intermediate; i != nil {
		whole.Role = "sign-intermediate"
		whole.Who = untrusted(i.Requesters...)
		whole.Gets = untrusted(append([]string{v.Lang.Text("auth.ca")}, i.Permit...)...)
		whole.Lasts = i.MaxTTL.String()
	}

	if rows == nil || m.Intermediate != nil {
		rows = append(rows, whole)
	}

	return rows
}

// list is GET /console/auth.
func (pg *Pages) list(w http.ResponseWriter, r *kit.Request) error {
	logins, err := pg.Workloads.Logins(r.Context())
	if err != nil {
		return err
	}

	mounts, err := pg.Mounts(r.Context())
	if err != nil {
		return err
	}

	v := r.View("auth", "nav.auth", nil)
	v.SetEquivalent("auth list", "/api/v1/auth")
	var d struct{ Logins, Mounts []row }
	for _, l := range logins {
		d.Logins = append(d.Logins, loginRows(v, l)...)
	}
	for _, m := range mounts {
		d.Mounts = append(d.Mounts, mountRows(v, m)...)
	}

	return bundle.Show(w, http.StatusOK, "auth", v.With(d))
}

type refusalRow struct {
	At                                        kit.Timestamp
	ID, Path, Requester, Address, Told, Cause kit.Untrusted
}

type refusalsData struct {
	Query     string
	OfDevices bool
	Rows      []refusalRow
}

// shownRefusals bounds the page; a search finds the others.
const shownRefusals = 100

// refusals is GET /console/auth/refusals.
func (pg *Pages) refusals(w http.ResponseWriter, r *kit.Request) error {
	return pg.showRefusals(w, r, false)
}

// refusalsOfDevices is GET /console/devices/refusals. They belong to no issuer or profile, so a limited role does not see them.
func (pg *Pages) refusalsOfDevices(w http.ResponseWriter, r *kit.Request) error {
	if !r.Session.Principal.May(rbac.ReadCertificates, rbac.Resource{}) {
		return kit.ErrNotFound
	}
	return pg.showRefusals(w, r, true)
}

func (pg *Pages) showRefusals(w http.ResponseWriter, r *kit.Request, ofDevices bool) error {
	all, err := pg.Workloads.Refusals(r.Context())
	if err != nil {
		return err
	}

	d := refusalsData{Query: kit.Sanitize(strings.TrimSpace(r.URL.Query().Get("q")), 200), OfDevices: ofDevices}
	var v *kit.View
	if d.OfDevices {
		all = devices.RefusalsFor(r.Session.Principal, all)
		v = r.View("devices", "refusals.devices", nil)
		v.SetEquivalent("enrol refusals", "/api/v1/enrol/refusals")
	} else {
		v = r.View("auth", "refusals.title", nil)
		v.SetEquivalent("auth refusals", "/api/v1/auth/refusals")
	}

	for _, one := range all {
		text := strings.ToLower(strings.Join([]string{one.ID, one.Path, one.Requester, one.Address, one.Told}, "\n"))
		if len(d.Rows) < shownRefusals && strings.Contains(text, strings.ToLower(d.Query)) {
			d.Rows = append(d.Rows, refusalRow{
				At: v.Timestamp(one.At), ID: kit.Untrusted(one.ID), Path: kit.Untrusted(one.Path), Requester: kit.Untrusted(one.Requester),
				Address: kit.Untrusted(one.Address), Told: kit.Untrusted(one.Told), Cause: kit.Untrusted(one.Cause),
			})
		}
	}

	return bundle.Show(w, http.StatusOK, "refusals", v.With(d))
}

type revokeData struct {
	Scope string
	Done  bool
}

// revokePage is GET /console/auth/revoke.
func revokePage(w http.ResponseWriter, r *kit.Request) error {
	d := revokeData{Scope: kit.Sanitize(r.URL.Query().Get("scope"), 500)}
	return bundle.Show(w, http.StatusOK, "revoketokens", r.View("auth", "revoketokens.title", d))
}

// revoke is POST /console/auth/revoke.
func (pg *Pages) revoke(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	scope := strings.TrimSpace(r.Fields.Get("scope"))
	err := pg.Workloads.RevokeScope(ctx, r.Session.Principal, scope, strings.TrimSpace(r.Fields.Get("reason")))
	v := r.View("auth", "revoketokens.title", revokeData{Scope: kit.Sanitize(scope, 500), Done: err == nil})
	if refused := refusal.As(err); refused != nil {
		v.Reject(refused.Field, v.Lang.Text("revoketokens.bad."+refused.Field))
		return bundle.Show(w, http.StatusUnprocessableEntity, "revoketokens", v)
	}
	if err != nil {
		return err
	}

	return bundle.Show(w, http.StatusOK, "revoketokens", v)
}

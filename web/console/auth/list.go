package auth

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"chancery/admin/adminapi"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// row is one role of a login or a mount, or the whole of one that has none.
type row struct {
	To         urls.Path // its policy; "": it is built in
	Path, Type string
	Role       string
	Who, Gets  []kit.Untrusted
	Lasts      string
	Acts       []kit.ActionLink
}

// Name tells the row from the others.
func (r row) Name() string { return strings.TrimSpace(r.Path + " " + r.Role) }

// newRow starts the rows of a policy, which came into force with an entry of the audit log, or is built in.
func newRow(v *kit.View, kind, name string, entry uint64) (out row) {
	if entry == 0 {
		return out
	}

	out.To = urls.Policies.Show(kind, name)
	if v.Session.Principal.MaySome(rbac.WritePolicies) {
		out.Acts = []kit.ActionLink{{Text: v.Lang.Text("policy.edit"), To: urls.Policies.Edit(kind, name)}}
	}
	return out
}

// list is GET /console/auth.
func (h *Handlers) list(w http.ResponseWriter, r *kit.Request) error {
	logins, err := h.Workloads.Logins(r.Context())
	if err != nil {
		return err
	}

	v := r.View("auth", "nav.auth", nil)
	var rows []row
	for _, l := range logins {
		if r.Site.Features.Has(feature.Vault) || l.IsForSigningJobs() {
			rows = append(rows, loginRows(v, l)...)
		}
	}

	v.SetEquivalent("workload list", adminapi.ListAuth.Path)
	return show(w, v, "logins", rows)
}

func loginRows(v *kit.View, l *workload.Login) (rows []row) {
	whole := newRow(v, workload.PolicyKind, l.Name, l.Entry)
	whole.Path = "auth/" + l.Path
	whole.Type = string(l.Method)

	lasts := func(r *workload.Role) string {
		return v.Lang.Text("auth.lasts", l.Lifetime(r).TTL.String(), l.Lifetime(r).MaxTTL.String())
	}
	if len(l.Roles) == 0 {
		whole.Who = kit.EachUntrusted(v.Lang.Text("auth.accounts"))
		whole.Gets = kit.EachUntrusted(v.Lang.Text("auth.ownRoles"))
		whole.Lasts = lasts(nil)
		return []row{whole}
	}

	for _, name := range slices.Sorted(maps.Keys(l.Roles)) {
		r, one := l.Roles[name], whole
		one.Role = name
		one.Lasts = lasts(r)
		one.Acts = slices.Concat(whole.Acts, actsOnRole(v, scopeOf(l, name)))

		if l.Method == workload.Kubernetes {
			one.Who = kit.EachUntrusted(podsText(v, r))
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

// scopeOf returns how the requesters of a role begin.
func scopeOf(l *workload.Login, role string) string { return "login:" + l.Name + "/" + role }

func podsText(v *kit.View, r *workload.Role) string {
	namespaces := strings.Join(r.Namespaces, ", ")
	if slices.Equal(r.Accounts, []string{"*"}) {
		return v.Lang.Text("auth.anyPod", namespaces)
	}
	return v.Lang.Text("auth.pods", strings.Join(r.Accounts, ", "), namespaces)
}

func actsOnRole(v *kit.View, scope string) (acts []kit.ActionLink) {
	who := v.Session.Principal
	if who.MaySome(rbac.ReadCertificates) {
		acts = append(acts, kit.ActionLink{Text: v.Lang.Text("nav.certificates"), To: urls.Auth.Certificates(scope)})
	}
	if who.MaySome(rbac.ManageServiceAccounts) {
		acts = append(acts, kit.ActionLink{Text: v.Lang.Text("revoketokens.title") + "…", To: urls.Auth.Revoke(scope), Danger: true})
	}
	return acts
}

// paths is GET /console/auth/paths.
func (h *Handlers) paths(w http.ResponseWriter, r *kit.Request) error {
	all, err := h.Mounts(r.Context())
	if err != nil {
		return err
	}

	v := r.View("auth", "nav.auth", nil)
	var rows []row
	for _, m := range all {
		rows = append(rows, mountRows(v, m)...)
	}

	v.SetEquivalent("workload list", adminapi.ListAuth.Path)
	return show(w, v, "paths", rows)
}

func mountRows(v *kit.View, m *mounts.Mount) (rows []row) {
	whole := newRow(v, mounts.PolicyKind, m.Name, m.Entry)
	whole.Path = m.Path
	whole.Type = m.Type

	for _, name := range m.RoleNames() {
		r, one := m.Roles[name], whole
		one.Role = name
		one.Who = v.Requesters(r.Requesters)
		one.Gets = kit.EachUntrusted(append([]string{v.Lang.Text("auth.profile", r.Profile)}, r.Names...)...)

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
		whole.Who = v.Requesters(i.Requesters)
		whole.Gets = kit.EachUntrusted(append([]string{v.Lang.Text("auth.ca")}, i.Permit...)...)
		whole.Lasts = i.MaxTTL.String()
	}

	if rows == nil || m.Intermediate != nil {
		rows = append(rows, whole)
	}

	return rows
}

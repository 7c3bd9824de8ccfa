package kit

import (
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/internal/phrase"
)

// RoleText is a role with its limits, in words.
func (v *View) RoleText(a rbac.Assignment) Untrusted {
	var s strings.Builder
	s.WriteString(v.Label("role.", string(a.Role)))
	for _, limit := range []struct{ key, value string }{{"issuer", a.Issuer}, {"profile", a.Profile}, {"key", a.Key}} {
		if limit.value != "" {
			s.WriteString(", " + v.Lang.Text("limit."+limit.key, limit.value))
		}
	}
	return Untrusted(s.String())
}

// Requesters is [View.Requester] for several.
func (v *View) Requesters(requesters []string) (out []Untrusted) {
	for _, requester := range requesters {
		out = append(out, v.Requester(requester))
	}
	return out
}

// RequesterList is [View.Requesters] on one line. The result is as untrusted as they are.
func (v *View) RequesterList(requesters []string) string {
	var words []string
	for _, one := range v.Requesters(requesters) {
		words = append(words, string(one))
	}
	return strings.Join(words, ", ")
}

// RolesWith are the roles that give a permission.
func RolesWith(p rbac.Permission) (out []rbac.Role) {
	for _, role := range rbac.Roles {
		if (admin.Principal{Kind: admin.ByOfficer, Assignments: []rbac.Assignment{{Role: role}}}).MaySome(p) {
			out = append(out, role)
		}
	}
	return out
}

// Advice returns what to do about a problem if the user has the permission to do it, and otherwise whom to tell.
func (v *View) Advice(p rbac.Permission, remedy phrase.Phrase) Verbatim {
	if remedy.IsZero() || v.Session.Principal.MaySome(p) {
		return v.SayInFull(remedy)
	}
	var roles []string
	for _, role := range RolesWith(p) {
		roles = append(roles, v.Lang.Text("role."+string(role)))
	}
	return Verbatim(v.Lang.Text("advice.tell", strings.Join(roles, ", ")))
}

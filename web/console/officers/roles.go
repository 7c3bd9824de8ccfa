package officers

import (
	"slices"
	"strings"

	"chancery/admin/rbac"
	"chancery/web/console/kit"
)

// roleChoice is a role in a form.
type roleChoice struct {
	Field   string
	Text    string
	Checked bool
}

// RolesForm is the part of a form that asks for roles.
type RolesForm struct {
	Choices []roleChoice
	Limited string // one limited role a line, as rbac.ParseAssignment reads it
}

// RoleFields returns the fields of a [RolesForm], after the others given.
func RoleFields(others ...string) []string {
	for _, r := range rbac.Roles {
		others = append(others, "role-"+string(r))
	}
	return append(others, "limited")
}

// NewRolesForm is the form with the given roles filled in.
func NewRolesForm(v *kit.View, have []rbac.Assignment) (d RolesForm) {
	for _, r := range rbac.Roles {
		d.Choices = append(d.Choices,
			roleChoice{"role-" + string(r), v.Lang.Text("role." + string(r)), slices.Contains(have, rbac.Assignment{Role: r})})
	}

	var limited []string
	for _, a := range have {
		if a != (rbac.Assignment{Role: a.Role}) {
			limited = append(limited, a.String())
		}
	}

	d.Limited = strings.Join(limited, "\n")
	return d
}

// ParseRoles reads a submitted [RolesForm].
func ParseRoles(r *kit.Request) (out []rbac.Assignment, err error) {
	for _, role := range rbac.Roles {
		if r.Fields.Get("role-"+string(role)) == "yes" {
			out = append(out, rbac.Assignment{Role: role})
		}
	}

	for line := range strings.Lines(r.Fields.Get("limited")) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		a, err := rbac.ParseAssignment(line)
		if err != nil {
			return nil, err
		}
		out = append(out, a)
	}

	return out, rbac.CheckAssignments(out)
}

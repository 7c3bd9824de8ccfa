package officers

import (
	"slices"
	"strings"

	"chancery/admin"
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
	Limited string // one limited role a line, as admin.ParseAssignment reads it
}

// RoleFields returns the fields of a [RolesForm], after the others given.
func RoleFields(others ...string) []string {
	for _, r := range admin.Roles {
		others = append(others, "role-"+string(r))
	}
	return append(others, "limited")
}

// NewRolesForm is the form with the given roles filled in.
func NewRolesForm(v *kit.View, have []admin.Assignment) (d RolesForm) {
	for _, r := range admin.Roles {
		d.Choices = append(d.Choices,
			roleChoice{"role-" + string(r), v.Lang.Text("role." + string(r)), slices.Contains(have, admin.Assignment{Role: r})})
	}

	var limited []string
	for _, a := range have {
		if a != (admin.Assignment{Role: a.Role}) {
			limited = append(limited, a.String())
		}
	}

	d.Limited = strings.Join(limited, "\n")
	return d
}

// ParseRoles reads a submitted [RolesForm].
func ParseRoles(r *kit.Request) (out []admin.Assignment, err error) {
	for _, role := range admin.Roles {
		if r.Fields.Get("role-"+string(role)) == "yes" {
			out = append(out, admin.Assignment{Role: role})
		}
	}

	for line := range strings.Lines(r.Fields.Get("limited")) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		a, err := admin.ParseAssignment(line)
		if err != nil {
			return nil, err
		}
		out = append(out, a)
	}

	return out, admin.CheckAssignments(out)
}

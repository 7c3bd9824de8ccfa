package officers

import (
	"slices"
	"strings"

	"chancery/api/rbac"
	"chancery/internal/phrase"
	"chancery/web/console/kit"
)

// limit is one way in which the form can limit a role.
type limit struct {
	name  string // as rbac.ParseAssignment spells it
	value func(*rbac.Assignment) *string
}

var (
	byIssuer  = limit{"issuer", func(a *rbac.Assignment) *string { return &a.Issuer }}
	byProfile = limit{"profile", func(a *rbac.Assignment) *string { return &a.Profile }}
	byKey     = limit{"key", func(a *rbac.Assignment) *string { return &a.Key }}
)

// usualLimits are the limits that have tick boxes. The others that package rbac accepts are entered as text.
var usualLimits = map[rbac.Role][]limit{
	rbac.RegistrationOfficer: {byIssuer, byProfile},
	rbac.Enroller:            {byIssuer, byProfile},
	rbac.Signer:              {byKey},
	rbac.Encrypter:           {byKey},
	rbac.Decrypter:           {byKey},
}

func roleField(role rbac.Role) string { return "role-" + string(role) }

func (l limit) field(role rbac.Role) string { return roleField(role) + "-" + l.name }

// RoleFields returns the single fields of a [RolesForm], after the others given.
func RoleFields(others ...string) []string {
	for _, role := range rbac.Roles {
		others = append(others, roleField(role))
	}
	return append(others, "limited")
}

// RoleLists returns the fields of a [RolesForm] that come several times.
func RoleLists() (fields []string) {
	for _, role := range rbac.Roles {
		for _, l := range usualLimits[role] {
			fields = append(fields, l.field(role))
		}
	}
	return fields
}

// RolesForm is the part of a form that asks for roles.
type RolesForm struct {
	Choices []roleChoice
	Limited string // the roles that tick boxes cannot express, one a line, as rbac.ParseAssignment reads them
}

// roleChoice is a role in a form.
type roleChoice struct {
	Field, Text, Means string
	Checked, IsLimited bool
	Limits             []kit.Picker
}

// ticks are the values of a role's limits, by the name of the limit.
type ticks map[string][]string

// assignments gives a role for each combination of the ticks. Without any, the role is not limited.
func (t ticks) assignments(role rbac.Role) []rbac.Assignment {
	all := []rbac.Assignment{{Role: role}}
	for _, l := range usualLimits[role] {
		if len(t[l.name]) == 0 {
			continue
		}

		var narrower []rbac.Assignment
		for _, a := range all {
			for _, value := range t[l.name] {
				*l.value(&a) = value
				narrower = append(narrower, a)
			}
		}
		all = narrower
	}
	return all
}

// ticksFor returns the ticks that stand for exactly these assignments of a role. It reports false if there are none, since ticks that
// came close would give more access than the person has.
func ticksFor(role rbac.Role, held []rbac.Assignment) (ticks, bool) {
	t := ticks{}
	for _, l := range usualLimits[role] {
		for _, a := range held {
			if value := *l.value(&a); value != "" && !slices.Contains(t[l.name], value) {
				t[l.name] = append(t[l.name], value)
			}
		}
	}

	combined := t.assignments(role)
	givesMore := slices.ContainsFunc(combined, func(a rbac.Assignment) bool { return !slices.Contains(held, a) })
	if givesMore || len(combined) != len(held) {
		return nil, false
	}
	return t, true
}

// newRolesForm is the form with the given roles filled in.
func newRolesForm(v *kit.View, existing scopeNames, have []rbac.Assignment) (form RolesForm) {
	var asText []string
	for _, role := range rbac.Roles {
		held := slices.DeleteFunc(slices.Clone(have), func(a rbac.Assignment) bool { return a.Role != role })
		ticked, exact := ticksFor(role, held)
		if !exact {
			for _, a := range held {
				asText = append(asText, a.String())
			}
		}

		choice := roleChoice{
			Field: roleField(role), Text: v.Lang.Text("role." + string(role)), Means: v.Lang.Text("roles.means." + string(role)),
			Checked: exact, IsLimited: len(ticked) > 0,
		}
		for _, l := range usualLimits[role] {
			// A limit stays on the list if its resource is gone. Otherwise the next change would lift it.
			names := slices.Concat(existing.of(role, l), ticked[l.name])
			slices.Sort(names)
			choice.Limits = append(choice.Limits, kit.Picker{
				Field: l.field(role), Label: v.Lang.Text("roles.only." + l.name),
				Choices: kit.Choices(slices.Compact(names), ticked[l.name]...),
			})
		}
		form.Choices = append(form.Choices, choice)
	}

	form.Limited = strings.Join(asText, "\n")
	return form
}

// ParseRoles reads a submitted [RolesForm]. With an error, it returns the roles that it could read.
func ParseRoles(r *kit.Request) (out []rbac.Assignment, err error) {
	for _, role := range rbac.Roles {
		if r.Fields.Get(roleField(role)) != "yes" {
			continue
		}

		ticked := ticks{}
		for _, l := range usualLimits[role] {
			ticked[l.name] = r.Fields[l.field(role)]
			if len(ticked[l.name]) > maxTicks || slices.Contains(ticked[l.name], "") {
				return out, phrase.Errorf("role %s: tick at most %d names of each kind", role, maxTicks)
			}
		}
		out = append(out, ticked.assignments(role)...)
	}

	for line := range strings.Lines(r.Fields.Get("limited")) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		a, err := rbac.ParseAssignment(line)
		if err != nil {
			return out, err
		}
		out = append(out, a)
	}

	return out, rbac.CheckAssignments(out)
}

// maxTicks bounds the combinations that one form can ask for.
const maxTicks = 100

package policies

import (
	"slices"
	"strings"

	"chancery/ca"
	"chancery/feature"
	"chancery/web/console/kit"
)

// form is the fields of a policy as the editor shows them.
type form struct {
	Fields []field
	Roles  []roleSection
	Folded []field
}

// roleSection is a [roleList] as the form shows it.
type roleSection struct {
	Add   string // the text of the blank role's heading
	Parts []rolePart
}

type rolePart struct {
	Title  string
	Prefix string // of its fields
	Name   string
	IsNew  bool
	Fields []field
}

// field is a member as the form shows it.
type field struct {
	member
	Label, Value string
	Example      string
	Hint         string // what an empty field means
	Options      []kit.Choice
	Others       kit.Untrusted // values that have no tick box
	Picker       *kit.Picker   // if set, it stands for the field
}

// Rows is the height of a list: its lines and an empty one.
func (f field) Rows() int { return min(strings.Count(f.Value, "\n")+2, 20) }

// profileEssentials are what a new profile usually changes. It takes the rest from the profile that it starts from.
var profileEssentials = []string{"description", "validity", "names.permit"}

func newForm(v *kit.View, kind feature.PolicyKind, object map[string]any, existing *existing) (out form) {
	for _, m := range membersOf(kind) {
		f := newField(v, kind, m, object, existing)
		if m.Folded || kind.Name == ca.ProfilePolicy && !slices.Contains(profileEssentials, m.Path) {
			out.Folded = append(out.Folded, f)
		} else {
			out.Fields = append(out.Fields, f)
		}
	}

	for _, l := range roleListsOf(kind) {
		section := roleSection{Add: v.Lang.Text("add." + kind.Name + "." + l.path)}
		for _, r := range l.rolesIn(object) {
			part := rolePart{Title: roleTitle(v, kind, l, r.name), Prefix: l.prefix(r.place), Name: r.shownName(), IsNew: r.isNew}
			for _, m := range l.members(r.place) {
				part.Fields = append(part.Fields, newField(v, kind, m, r.object, existing))
			}
			section.Parts = append(section.Parts, part)
		}
		out.Roles = append(out.Roles, section)
	}

	return out
}

func newField(v *kit.View, kind feature.PolicyKind, m member, object map[string]any, existing *existing) field {
	current, options := m.shown(object), strings.Fields(m.Values)
	f := field{member: m, Label: fieldLabel(v, kind, m.declared), Value: strings.Join(current, "\n"), Example: m.Values}
	if key := "hint." + kind.Name + "." + m.declared; v.Lang.Has(key) {
		f.Hint = v.Lang.Text(key)
	}
	if m.isDuration() {
		f.Example = v.Lang.Text("editpolicy.duration", m.Values)
	}

	f.Options = kit.Choices(options, current...)
	f.offer(existing, current)
	f.Others = kit.Untrusted(strings.Join(slices.DeleteFunc(current, func(s string) bool { return slices.Contains(options, s) }), ", "))
	return f
}

func fieldLabel(v *kit.View, kind feature.PolicyKind, declared string) string {
	return v.Lang.Text("field." + kind.Name + "." + declared)
}

func roleTitle(v *kit.View, kind feature.PolicyKind, l roleList, name string) string {
	return v.Lang.Text("field."+kind.Name+"."+l.path+".*", kit.Sanitize(name, 64))
}

// labelOfPath returns the words for a member of a policy, such as roles.web.ttl, or "" if its form has none.
func labelOfPath(v *kit.View, kind feature.PolicyKind, path string) string {
	if label := labelOfField(v, kind, path); label != "" {
		return label
	}

	// A field of pairs, such as claims, has a member for each name.
	for i := range path {
		if path[i] != '.' {
			continue
		}
		if label := labelOfField(v, kind, path[:i]); label != "" {
			return label + ": " + path[i+1:]
		}
	}
	return ""
}

func labelOfField(v *kit.View, kind feature.PolicyKind, path string) string {
	for _, l := range roleListsOf(kind) {
		inList, isOfList := strings.CutPrefix(path, l.path+".")
		name, inRole, _ := strings.Cut(inList, ".")
		declared := l.path + anyRole + inRole
		if isOfList && slices.ContainsFunc(l.fields, func(f feature.Field) bool { return f.Path == declared }) {
			return roleTitle(v, kind, l, name) + ": " + fieldLabel(v, kind, declared)
		}
	}

	if strings.Contains(path, "*") || !v.Lang.Has("field."+kind.Name+"."+path) {
		return ""
	}
	return fieldLabel(v, kind, path)
}

// settings are the members of a policy that its form has, in words.
func settings(v *kit.View, kind feature.PolicyKind, document []byte) (out []kit.Row) {
	add := func(label string, m member, object map[string]any) {
		current := m.current(object)
		value := strings.Join(current, ", ")
		switch {
		case value == "":
			return
		case m.Control == feature.Flag:
			value = v.Lang.Text("yes")
		case m.Templates == feature.RequesterNames:
			value = v.RequesterList(current)
		}
		out = append(out, kit.Row{Name: label, Value: kit.Verbatim(value)})
	}

	object := parseObject(string(document))
	for _, m := range membersOf(kind) {
		add(fieldLabel(v, kind, m.declared), m, object)
	}

	for _, l := range roleListsOf(kind) {
		for _, r := range l.rolesIn(object) {
			for _, m := range l.members(r.place) {
				add(roleTitle(v, kind, l, r.name)+": "+fieldLabel(v, kind, m.declared), m, r.object)
			}
		}
	}

	return out
}

package policies

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"chancery/feature"
	"chancery/web/console/kit"
)

// Logins, mounts and SSH CAs have any number of roles, which their authors name. The form has a part for each, in the order of the names,
// and a blank part for a new role. Fields carry the place of their role and not its name, since that can be changed.

// anyRole stands for the name of a role in the path of a [feature.Field].
const anyRole = ".*."

// roleList is an object of a policy whose members are roles.
type roleList struct {
	path   string
	fields []feature.Field
}

func roleListsOf(kind feature.PolicyKind) (lists []roleList) {
	for _, f := range kind.Form {
		path, _, isOfRole := strings.Cut(f.Path, anyRole)
		if !isOfRole {
			continue
		}

		at := slices.IndexFunc(lists, func(l roleList) bool { return l.path == path })
		if at < 0 {
			at = len(lists)
			lists = append(lists, roleList{path: path})
		}
		lists[at].fields = append(lists[at].fields, f)
	}
	return lists
}

// prefix is how the fields of the role at a place begin.
func (l roleList) prefix(place string) string { return "f." + l.path + "." + place + "." }

// members returns the members of the role at a place.
func (l roleList) members(place string) (members []member) {
	for _, f := range l.fields {
		m := member{Field: f, declared: f.Path}
		_, m.Path, _ = strings.Cut(f.Path, anyRole)
		m.Name = l.prefix(place) + m.Path
		members = append(members, m)
	}
	return members
}

// role is one part of the form.
type role struct {
	place  string
	name   string
	object map[string]any
	isNew  bool
}

// shownName is the name as the form has it.
func (r role) shownName() string { return strings.TrimSpace(kit.Verbatim(r.name).String()) }

// rolesIn returns the roles of a policy, and after them the blank one.
func (l roleList) rolesIn(policy map[string]any) (roles []role) {
	byName, _ := memberAt(policy, l.path).(map[string]any)
	for place, name := range slices.Sorted(maps.Keys(byName)) {
		// What is not an object has no members to keep, and the policy's reader refuses it either way.
		members, _ := byName[name].(map[string]any)
		object := map[string]any{}
		maps.Copy(object, members)
		roles = append(roles, role{place: strconv.Itoa(place), name: name, object: object})
	}
	return append(roles, role{place: strconv.Itoa(len(roles)), object: map[string]any{}, isNew: true})
}

// apply gives a policy the roles of the form.
func (l roleList) apply(policy map[string]any, fields url.Values) {
	byName := map[string]any{}
	for _, r := range l.rolesIn(policy) {
		applyFields(l.members(r.place), r.object, fields)

		name := strings.TrimSpace(fields.Get(l.prefix(r.place) + "name"))
		isBlank := name == "" && len(r.object) == 0
		if isBlank || fields.Has(l.prefix(r.place)+"remove") {
			continue
		}
		if name == r.shownName() {
			name = r.name
		}

		// No role may replace another of the same name. The policy's reader refuses this mark, so the author must choose another.
		for byName[name] != nil {
			name += " (2)"
		}
		byName[name] = r.object
	}

	if len(byName) == 0 {
		setMember(policy, l.path, nil)
		return
	}
	setMember(policy, l.path, byName)
}

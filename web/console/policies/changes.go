package policies

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery/feature"
	"chancery/web/console/kit"
)

// changedFields lists each value that differs between two documents, under the name that the form has for it. Members without a field
// are listed by their paths, so the list is complete. A document that is not there is nil.
func changedFields(v *kit.View, kind feature.PolicyKind, before, after []byte) (changes []kit.Change) {
	was := valuesByPath(before)
	is := valuesByPath(after)

	paths := slices.Concat(slices.Collect(maps.Keys(was)), slices.Collect(maps.Keys(is)))
	slices.Sort(paths)

	for _, path := range slices.Compact(paths) {
		if string(was[path]) == string(is[path]) {
			continue
		}

		change := kit.Change{What: kit.Untrusted(path), Before: valueText(v, was[path]), After: valueText(v, is[path])}
		if label := labelOfPath(v, kind, path); label != "" {
			change.What = kit.Untrusted(label)
		}
		changes = append(changes, change)
	}
	return changes
}

// valuesByPath returns all values of a document that are not objects, by paths such as names.permit.
func valuesByPath(document []byte) map[string]jsontext.Value {
	values := map[string]jsontext.Value{}
	addMembers(values, "", document)
	return values
}

// addMembers reports whether the value is an object that has members.
func addMembers(values map[string]jsontext.Value, prefix string, object jsontext.Value) bool {
	var members map[string]jsontext.Value
	if json.Unmarshal(object, &members) != nil {
		return false
	}

	for name, value := range members {
		// Some names are the user's. One that looks like a path is quoted, or it could hide another value.
		if strings.ContainsAny(name, `."`) {
			name = strconv.Quote(name)
		}
		if !addMembers(values, prefix+name+".", value) {
			_ = value.Compact() // it has just been read as JSON
			values[prefix+name] = value
		}
	}
	return len(members) > 0
}

// valueText shows a flag as a word, a text as it is, a list of plain words with commas, and all else as JSON.
func valueText(v *kit.View, value jsontext.Value) kit.Verbatim {
	var text string
	var list []string
	isNoWord := func(s string) bool { return s == "" || strings.Contains(s, ",") }

	switch {
	case value.Kind() == 't':
		return kit.Verbatim(v.Lang.Text("yes"))
	case value.Kind() == 'f':
		return kit.Verbatim(v.Lang.Text("no"))
	case json.Unmarshal(value, &text) == nil && text != "":
		return kit.Verbatim(text)
	case json.Unmarshal(value, &list) == nil && len(list) > 0 && !slices.ContainsFunc(list, isNoWord):
		return kit.Verbatim(strings.Join(list, ", "))
	}
	return kit.Verbatim(value)
}

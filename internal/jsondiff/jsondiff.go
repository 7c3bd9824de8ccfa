// Package jsondiff says in which values two JSON documents differ, for the officers who decide on a change.
package jsondiff

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Change is a value that differs between two documents. It is nil on the side that lacks it.
type Change struct {
	Path   string // such as names.permit
	Before jsontext.Value
	After  jsontext.Value
}

// Changes lists each value that differs between two documents, in the order of the paths. A document that is not there is nil.
func Changes(before, after []byte) (changes []Change) {
	was := valuesByPath(before)
	is := valuesByPath(after)

	paths := slices.Concat(slices.Collect(maps.Keys(was)), slices.Collect(maps.Keys(is)))
	slices.Sort(paths)

	for _, path := range slices.Compact(paths) {
		if string(was[path]) != string(is[path]) {
			changes = append(changes, Change{Path: path, Before: was[path], After: is[path]})
		}
	}
	return changes
}

// valuesByPath returns all values of a document that are not objects with members.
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
		// Some names are the user's. A name that looks like a path is quoted, or it could hide another value.
		if strings.ContainsAny(name, `."`) {
			name = strconv.Quote(name)
		}
		if !addMembers(values, prefix+name+".", value) {
			_ = value.Compact() // the value has just been read as JSON
			values[prefix+name] = value
		}
	}
	return len(members) > 0
}

// InWords shows a flag as yes or no, a text as it is, a list of plain words with commas, and all else as JSON.
func InWords(value jsontext.Value) string {
	var text string
	var list []string
	isNoWord := func(s string) bool { return s == "" || strings.Contains(s, ",") }

	switch {
	case value.Kind() == 't':
		return "yes"
	case value.Kind() == 'f':
		return "no"
	case json.Unmarshal(value, &text) == nil && text != "":
		return text
	case json.Unmarshal(value, &list) == nil && len(list) > 0 && !slices.ContainsFunc(list, isNoWord):
		return strings.Join(list, ", ")
	}
	return string(value)
}

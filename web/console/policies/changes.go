package policies

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"
	"strings"

	"chancery/admin/requesters"
	"chancery/feature"
	"chancery/internal/jsondiff"
	"chancery/web/console/kit"
)

// changedFields lists each value that differs between two documents, under the name that the form has for it. Members without a field
// are listed by their paths, so the list is complete. A document that is not there is nil.
func changedFields(v *kit.View, kind feature.PolicyKind, before, after []byte) (changes []kit.Change) {
	for _, c := range jsondiff.Changes(before, after) {
		label := labelOfPath(v, kind, c.Path)
		before, beforeInWords := valueText(v, c.Path, c.Before)
		after, afterInWords := valueText(v, c.Path, c.After)
		changes = append(changes, kit.Change{
			What: kit.Untrusted(cmp.Or(label, c.Path)), Before: before, After: after,
			IsRaw: label == "" || !beforeInWords || !afterInWords,
		})
	}
	return changes
}

// valueText is [jsondiff.InWords] in the language of the page. It reports false for a value that stays JSON.
func valueText(v *kit.View, path string, value jsontext.Value) (kit.Verbatim, bool) {
	words := jsondiff.InWords(value)
	var list []string
	isList := value.Kind() == '[' && json.Unmarshal(value, &list) == nil

	switch {
	case value.Kind() == 't' || value.Kind() == 'f':
		words = v.Lang.Text(words)
	case isList && len(list) == 0:
		words = v.Lang.Text("policy.emptyList")
	case isList && strings.HasSuffix(path, "requesters") && !slices.ContainsFunc(list, requesters.LosesDetailInWords):
		words = v.RequesterList(list)
	case value.Kind() == '[' || value.Kind() == '{':
		return kit.Verbatim(words), words != string(value)
	}
	return kit.Verbatim(words), true
}

package policies

import (
	"encoding/json/jsontext"

	"chancery/feature"
	"chancery/internal/jsondiff"
	"chancery/web/console/kit"
)

// changedFields lists each value that differs between two documents, under the name that the form has for it. Members without a field
// are listed by their paths, so the list is complete. A document that is not there is nil.
func changedFields(v *kit.View, kind feature.PolicyKind, before, after []byte) (changes []kit.Change) {
	for _, c := range jsondiff.Changes(before, after) {
		change := kit.Change{What: kit.Untrusted(c.Path), Before: valueText(v, c.Before), After: valueText(v, c.After)}
		if label := labelOfPath(v, kind, c.Path); label != "" {
			change.What = kit.Untrusted(label)
		}
		changes = append(changes, change)
	}
	return changes
}

// valueText is [jsondiff.InWords] with yes and no in the language of the page.
func valueText(v *kit.View, value jsontext.Value) kit.Verbatim {
	words := jsondiff.InWords(value)
	if isFlag := value.Kind() == 't' || value.Kind() == 'f'; isFlag {
		return kit.Verbatim(v.Lang.Text(words))
	}
	return kit.Verbatim(words)
}

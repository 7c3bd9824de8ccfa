package approvals

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"maps"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/web/console/kit"
)

// parameterRow is a parameter as it is signed. Script makes the same of the JSON and compares, so each is on the page exactly once.
type parameterRow struct {
	Label       kit.Untrusted
	Name, Value kit.Verbatim
	nested      bool // the value is JSON
}

// parameterRows are the parameters by their places on the page.
type parameterRows struct {
	Facts  []parameterRow // before the buttons
	Folded []parameterRow // with the details
}

// facts are the parameters that help to decide, and that no sentence has in full. An explanation with rows takes their place.
var facts = []string{
	"algorithm", "cause", "deny", "label", "manufacturer", "members", "model", "permit", "profile", "serial", "serials",
	"subject", "validity",
}

// waivers are the parameters that give up a check. They always come before the buttons.
var waivers = []string{"accept_weak", "weak_unwrap"}

func (d *proposalData) sortParameters(all []parameterRow) (out parameterRows) {
	hasOwnFacts := slices.ContainsFunc(d.Words, func(e kit.Explanation) bool { return e.Rows != nil })
	isExplained := len(d.Words)+len(d.Terms) > 0

	for _, row := range all {
		isRestated := hasOwnFacts || row.nested && isExplained
		isFact := slices.Contains(facts, string(row.Name)) && !isRestated
		if isFact || slices.Contains(waivers, string(row.Name)) {
			out.Facts = append(out.Facts, row)
		} else {
			out.Folded = append(out.Folded, row)
		}
	}
	return out
}

// readParameters returns the parameters by name.
func readParameters(v *kit.View, action string, parameters []byte) (out []parameterRow) {
	var p map[string]jsontext.Value
	if json.Unmarshal(parameters, &p) != nil {
		return nil
	}

	stated := admin.StatedParameters(action, parameters)
	for _, name := range slices.Sorted(maps.Keys(p)) {
		label := v.Label("parameter.", name)
		if slices.Contains(stated, name) {
			label = v.Stated(label)
		}

		text := parameterText(p[name])
		nested := strings.HasPrefix(text, "[{") || p[name].Kind() == '{'
		out = append(out, parameterRow{Label: kit.Untrusted(label), Name: kit.Verbatim(name), Value: kit.Verbatim(text), nested: nested})
	}

	return out
}

// parameterText shows a text as it is, a list of plain words with commas, and all else as JSON.
func parameterText(value jsontext.Value) string {
	var one string
	if value.Kind() == '"' && json.Unmarshal(value, &one) == nil {
		return one
	}

	var list []string
	isNoWord := func(s string) bool { return s == "" || strings.ContainsAny(s, ", ") }
	if value.Kind() == '[' && json.Unmarshal(value, &list) == nil && !slices.ContainsFunc(list, isNoWord) {
		return strings.Join(list, ", ")
	}

	return string(value)
}

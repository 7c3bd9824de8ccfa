package policies

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"chancery/feature"
	"chancery/internal/jsondoc"
	"chancery/internal/refusal"
	"chancery/internal/yamlfile"
	"chancery/web/console/kit"
)

// A form edits the common members of a policy in its JSON text. Members that it has no field for, and fields that the user did
// not change, stay exactly as they are.

// member is a member of a policy that the form has a field for.
type member feature.Field

// membersOf returns those of a kind's form.
func membersOf(kind feature.PolicyKind) (members []member) {
	for _, f := range kind.Form {
		members = append(members, member(f))
	}
	return members
}

// Name is the member's name in the form. Each tick box has its option after it.
func (m member) Name() string { return "f." + m.Path }

// editorFields lists the names of all fields of the editor, for any kind.
func editorFields(kinds feature.PolicyKinds) []string {
	var members []member
	for _, kind := range kinds {
		members = append(members, membersOf(kind)...)
	}

	names := []string{"document", "test", "act", "reason", "view", "show"}
	for _, m := range members {
		if m.Control != feature.Ticks {
			names = append(names, m.Name())
			continue
		}
		for option := range strings.FieldsSeq(m.Values) {
			names = append(names, m.Name()+"."+option)
		}
	}
	return names
}

// asJSON accepts JSON or YAML.
func asJSON(document string) ([]byte, error) {
	if strings.HasPrefix(strings.TrimSpace(document), "{") {
		return []byte(document), nil
	}

	b, err := yamlfile.JSON([]byte(document))
	if err != nil {
		return nil, refusal.New(refusal.BadDocument, "document", "%v", err)
	}
	if name := jsondoc.MissingValue(b); name != "" {
		return nil, refusal.New(refusal.BadDocument, "document", "%s has no value; give it one, or leave it out", name)
	}

	return b, nil
}

// parseObject returns nil unless the document is an object.
func parseObject(document string) (object map[string]any) {
	if b, err := asJSON(document); err != nil || json.Unmarshal(b, &object) != nil {
		return nil
	}
	return object
}

// current returns the member's value as the form shows it: one text, or for a list any number. false and "" count as absent.
func (m member) current(object map[string]any) (out []string) {
	var value any = object
	for name := range strings.SplitSeq(m.Path, ".") {
		parent, _ := value.(map[string]any)
		value = parent[name]
	}

	if byName, ok := value.(map[string]any); ok && m.Control == feature.Pairs {
		value = pairLines(byName)
	}

	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}

	for _, item := range list {
		if n, ok := item.(float64); ok {
			item = strconv.FormatFloat(n, 'f', -1, 64)
		}
		if text := strings.TrimSpace(kit.Verbatim(fmt.Sprint(item)).String()); item != nil && item != false && text != "" {
			out = append(out, text)
		}
	}

	return out
}

func pairLines(byName map[string]any) (out []any) {
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		values, _ := byName[name].([]any)
		if len(values) == 0 {
			out = append(out, name)
		}
		for _, value := range values {
			out = append(out, fmt.Sprint(name, "=", value))
		}
	}
	return out
}

func readPairs(lines []string) map[string][]string {
	byName := map[string][]string{}
	for _, line := range lines {
		name, value, hasValue := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		values := byName[name]
		if hasValue {
			values = append(values, strings.TrimSpace(value))
		}
		byName[name] = values
	}

	return byName
}

// entered returns the same from the form.
func (m member) entered(fields url.Values, current []string) (out []string) {
	if m.Control != feature.Ticks {
		for line := range strings.Lines(fields.Get(m.Name())) {
			if line = strings.TrimSpace(line); line != "" {
				out = append(out, line)
			}
		}
		return out
	}

	options := strings.Fields(m.Values)
	for i, value := range slices.Concat(current, options) {
		if (fields.Has(m.Name()+"."+value) || !slices.Contains(options, value)) && (i < len(current) || !slices.Contains(current, value)) {
			out = append(out, value)
		}
	}

	return out
}

// grouped is a number as the console writes it: 1,000.
var grouped = regexp.MustCompile(`^[1-9][0-9]{0,2}(,[0-9]{3})+$`)

// encode returns the JSON value of texts; nil if there are none. A wrong number stays text, which the policy's reader names.
func (m member) encode(values []string) any {
	switch {
	case len(values) == 0:
		return nil
	case m.Control == feature.Lines || m.Control == feature.Ticks:
		return values
	case m.Control == feature.Pairs:
		return readPairs(values)
	case m.Control == feature.Flag:
		return true
	}

	digits := values[0]
	if grouped.MatchString(digits) {
		digits = strings.ReplaceAll(digits, ",", "")
	}
	if n, err := strconv.ParseInt(digits, 10, 64); err == nil && m.Control == feature.Number {
		return n
	}

	return values[0]
}

// setMember sets or, with nil, removes a member, and removes objects that become empty.
func setMember(object map[string]any, path string, value any) {
	name, rest, nested := strings.Cut(path, ".")
	if nested {
		child, ok := object[name].(map[string]any)
		if !ok {
			child = map[string]any{}
		}
		setMember(child, rest, value)
		if len(child) > 0 {
			value = child
		}
	}

	object[name] = value
	if value == nil {
		delete(object, name)
	}
}

// applyForm returns the document with the changes of the form.
func applyForm(kind feature.PolicyKind, document string, fields url.Values) string {
	object := parseObject(document)
	if object == nil {
		return document
	}

	for _, m := range membersOf(kind) {
		current := m.current(object)
		if entered := m.entered(fields, current); !slices.Equal(entered, current) && !slices.Equal(entered, m.shown(object)) {
			setMember(object, m.Path, m.encode(entered))
		}
	}

	return objectText(object)
}

func objectText(object map[string]any) string {
	b, _ := json.Marshal(object, json.Deterministic(true), jsontext.AllowInvalidUTF8(true)) // it holds only JSON values
	return indentJSON(b)
}

// shown is current, with the ticks that an absent member stands for.
func (m member) shown(object map[string]any) []string {
	current := m.current(object)
	if current == nil && m.AllIfNone {
		return strings.Fields(m.Values)
	}
	return current
}

// field is a member as the form shows it.
type field struct {
	member
	Label, Value string
	Hint         string // what an empty field means
	Options      []kit.Choice
	Others       kit.Untrusted // values that have no tick box
	Existing     []kit.Choice  // things that script offers as tick boxes for the lines
	Closed       bool          // nothing else can be entered
}

// Rows is the height of a list: its lines and an empty one.
func (f field) Rows() int { return min(strings.Count(f.Value, "\n")+2, 20) }

func newFields(v *kit.View, kind feature.PolicyKind, object map[string]any, existing map[feature.Source][]string) (out []field) {
	for _, m := range membersOf(kind) {
		current, options := m.shown(object), strings.Fields(m.Values)
		f := field{member: m, Label: v.Lang.Text("field." + kind.Name + "." + m.Path), Value: strings.Join(current, "\n")}
		if key := "hint." + kind.Name + "." + m.Path; v.Lang.Has(key) {
			f.Hint = v.Lang.Text(key)
		}
		f.Options = kit.Choices(options, current...)
		f.offer(v, existing[m.Offers], current)
		f.Others = kit.Untrusted(strings.Join(slices.DeleteFunc(current, func(s string) bool { return slices.Contains(options, s) }), ", "))
		out = append(out, f)
	}

	return out
}

// settings are the members of a policy that its form has, in words.
func settings(v *kit.View, kind feature.PolicyKind, document []byte) (out []kit.Row) {
	object := parseObject(string(document))
	for _, m := range membersOf(kind) {
		value := strings.Join(m.current(object), ", ")
		if value == "" {
			continue
		}
		if m.Control == feature.Flag {
			value = v.Lang.Text("yes")
		}
		out = append(out, kit.Row{Name: v.Lang.Text("field." + kind.Name + "." + m.Path), Value: kit.Verbatim(value)})
	}

	return out
}

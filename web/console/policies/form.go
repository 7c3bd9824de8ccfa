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
	"chancery/internal/period"
	"chancery/internal/refusal"
	"chancery/internal/yamlfile"
	"chancery/web/console/kit"
)

// A form edits the common members of a policy in its JSON text. Members that it has no field for, and fields that the user did
// not change, stay exactly as they are.

// member is a member of a policy, or of one of its roles, that the form has a field for. Its Path begins at that object.
type member struct {
	feature.Field
	Name     string // in the form. Each tick box has its option after it
	declared string // the whole path, as its kind declares it
}

// membersOf returns the members of a kind's form that are not in a role.
func membersOf(kind feature.PolicyKind) (members []member) {
	for _, f := range kind.Form {
		if !strings.Contains(f.Path, anyRole) {
			members = append(members, member{Field: f, Name: "f." + f.Path, declared: f.Path})
		}
	}
	return members
}

// picked is the name of the tick boxes with which a list offers what exists.
func (m member) picked() string { return m.Name + ".picked" }

// isDuration reports whether the member is a span of time.
func (m member) isDuration() bool {
	_, err := period.Parse(m.Values)
	return m.Control == feature.OneLine && err == nil
}

// editorFields lists the names of all fields of the editor for any kind, and of the fields that come several times.
func editorFields(kinds feature.PolicyKinds) (single, lists []string) {
	single = []string{"document", "test", "act", "reason", "view", "show"}
	var members []member
	for _, kind := range kinds {
		members = append(members, membersOf(kind)...)
		for name := range kind.Forms {
			members = append(members, membersOf(kind.Named(name))...)
		}
		for _, l := range roleListsOf(kind) {
			members = append(members, l.members("*")...)
			single = append(single, l.prefix("*")+"name", l.prefix("*")+"remove")
		}
	}

	for _, m := range members {
		if m.Control == feature.Lines {
			lists = append(lists, m.picked())
		}
		if m.Control != feature.Ticks {
			single = append(single, m.Name)
			continue
		}
		for option := range strings.FieldsSeq(m.Values) {
			single = append(single, m.Name+"."+option)
		}
	}
	return single, lists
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
	value := memberAt(object, m.Path)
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

// memberAt returns the value at a path with dots, or nil.
func memberAt(object map[string]any, path string) any {
	var value any = object
	for name := range strings.SplitSeq(path, ".") {
		parent, _ := value.(map[string]any)
		value = parent[name]
	}
	return value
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
		for line := range strings.Lines(fields.Get(m.Name)) {
			if line = strings.TrimSpace(line); line != "" {
				out = append(out, line)
			}
		}
		return withPicked(out, fields[m.picked()], current)
	}

	options := strings.Fields(m.Values)
	for i, value := range slices.Concat(current, options) {
		if (fields.Has(m.Name+"."+value) || !slices.Contains(options, value)) && (i < len(current) || !slices.Contains(current, value)) {
			out = append(out, value)
		}
	}

	return out
}

// withPicked joins the typed and the picked values of a list. Values that it had before keep their order, which can matter: the first
// issuer of a profile is its default.
func withPicked(typed, picked, current []string) (out []string) {
	if len(picked) == 0 {
		return typed
	}

	for _, value := range slices.Concat(current, picked, typed) {
		isEntered := slices.Contains(picked, value) || slices.Contains(typed, value)
		if isEntered && !slices.Contains(out, value) {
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

	if span, err := period.ParseWords(values[0]); err == nil && m.isDuration() {
		return span.String()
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

	applyFields(membersOf(kind), object, fields)
	for _, l := range roleListsOf(kind) {
		l.apply(object, fields)
	}

	return objectText(object)
}

func applyFields(members []member, object map[string]any, fields url.Values) {
	for _, m := range members {
		current := m.current(object)
		if entered := m.entered(fields, current); !slices.Equal(entered, current) && !slices.Equal(entered, m.shown(object)) {
			setMember(object, m.Path, m.encode(entered))
		}
	}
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

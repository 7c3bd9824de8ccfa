// Package jsondoc reads documents that users write, such as policies, strictly: a member that is not known is a mistake, and each mistake
// names the member, what is expected there and, where a name was misspelt, the right name.
package jsondoc

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"chancery/internal/phrase"
	"chancery/internal/plaintext"
	"chancery/internal/spelling"
	"chancery/internal/textfile"
)

// Decode reads a document into a struct.
func Decode(text []byte, into any) error {
	err := json.Unmarshal(text, into, json.RejectUnknownMembers(true))
	return cmp.Or(invisibleCause(text, err), Explain(err, into))
}

// CheckSpaces names the invisible character, such as a no-break space, that keeps a text from being JSON. It returns nil for
// valid JSON, and for other mistakes.
func CheckSpaces(text []byte) error {
	return invisibleCause(text, json.Unmarshal(text, new(jsontext.Value)))
}

func invisibleCause(text []byte, err error) error {
	var syntax *jsontext.SyntacticError
	if !errors.As(err, &syntax) || syntax.ByteOffset >= int64(len(text)) {
		return nil
	}
	return textfile.InvisibleAt(text, int(syntax.ByteOffset))
}

// Explain says in plain words what [json.Unmarshal] found wrong.
func Explain(err error, into any) error {
	if err == nil {
		return nil
	}

	var semantic *json.SemanticError
	var syntax *jsontext.SyntacticError
	switch {
	case errors.As(err, &syntax) && errors.Is(err, jsontext.ErrDuplicateName):
		return phrase.Errorf("%s appears twice", path(syntax.JSONPointer))
	case errors.As(err, &syntax):
		return phrase.Errorf("it is not JSON: see byte %d", syntax.ByteOffset)
	case errors.As(err, &semantic) && errors.Is(err, json.ErrUnknownName):
		return unknownMemberError(semantic.JSONPointer, reflect.TypeOf(into))
	case errors.As(err, &semantic) && semantic.Err != nil && !hasDefaultDecoding(semantic.GoType):
		return fmt.Errorf("%s: %w", path(semantic.JSONPointer), semantic.Err)
	case errors.As(err, &semantic):
		return fmt.Errorf("%s: %s", path(semantic.JSONPointer), describeExpected(semantic.GoType, semantic.JSONValue))
	}

	return err
}

// path writes /hours/days/0 as hours.days[0].
func path(p jsontext.Pointer) string {
	out := ""
	for token := range p.Tokens() {
		switch {
		case token != "" && strings.Trim(token, "0123456789") == "":
			out += "[" + token + "]"
		case out == "":
			out = plaintext.Clip(token, 40)
		default:
			out += "." + plaintext.Clip(token, 40)
		}
	}

	if out == "" {
		return "the document"
	}

	return out
}

// unknownMemberError names the valid members, the likely member first.
func unknownMemberError(p jsontext.Pointer, in reflect.Type) error {
	for token := range p.Parent().Tokens() {
		in = memberType(in, token)
	}

	names := memberNames(in)
	name := p.LastToken()
	if i := slices.IndexFunc(names, func(n string) bool { return spelling.IsTypoOf(strings.ToLower(name), n) }); i >= 0 {
		return phrase.Errorf("%s is not known; did you mean %s?", path(p), names[i])
	}
	if len(names) == 0 {
		return phrase.Errorf("%s is not known", path(p))
	}

	return phrase.Errorf("%s is not known; there are %s", path(p), strings.Join(names, ", "))
}

func withoutPointers(t reflect.Type) reflect.Type {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// memberType returns the type of a member, or of an element.
func memberType(t reflect.Type, token string) reflect.Type {
	t = withoutPointers(t)
	switch {
	case t == nil:
	case t.Kind() == reflect.Slice || t.Kind() == reflect.Map || t.Kind() == reflect.Array:
		return t.Elem()
	case t.Kind() == reflect.Struct:
		for _, f := range reflect.VisibleFields(t) {
			if memberName(f) == token {
				return f.Type
			}
		}
	}

	return nil
}

func memberName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	if name == "" && !f.Anonymous && f.IsExported() {
		return f.Name
	}
	return name
}

func memberNames(t reflect.Type) (out []string) {
	t = withoutPointers(t)
	if t == nil || t.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range reflect.VisibleFields(t) {
		if name := memberName(f); name != "" && name != "-" {
			out = append(out, name)
		}
	}
	return out
}

// hasDefaultDecoding reports whether a type has no reader of its own, whose message would say more.
func hasDefaultDecoding(t reflect.Type) bool {
	t = withoutPointers(t)
	return t == nil || t.PkgPath() == ""
}

func describeExpected(t reflect.Type, value jsontext.Value) string {
	t = withoutPointers(t)
	what := "a different type of value is expected"
	if t != nil {
		switch t.Kind() {
		case reflect.Bool:
			what = "write true or false"
		case reflect.String:
			what = "a string is expected; put it in quotes"
		case reflect.Int, reflect.Int32, reflect.Int64, reflect.Uint, reflect.Uint16, reflect.Uint32, reflect.Uint64:
			what = "a whole number is expected, without quotes"
		case reflect.Slice, reflect.Array:
			what = "a list is expected, like [a, b]"
		case reflect.Map, reflect.Struct:
			what = "an object with named fields is expected"
		}
	}

	if len(value) == 0 || len(value) > 40 {
		return what
	}

	return fmt.Sprintf("%s, not %s", what, value)
}

// MissingValue names a member that is null, as YAML reads "approval:" with nothing after it; "": there is none. It would pass
// for the zero value, and remove a limit that someone was about to write.
func MissingValue(v []byte) string {
	var whole any
	if json.Unmarshal(v, &whole) != nil { // the caller reports invalid JSON
		return ""
	}

	var look func(at string, v any) string
	look = func(at string, v any) string {
		switch v := v.(type) {
		case nil:
			return at
		case map[string]any:
			for _, name := range slices.Sorted(maps.Keys(v)) {
				if found := look(strings.TrimPrefix(at+"."+name, "."), v[name]); found != "" {
					return found
				}
			}
		case []any:
			for i, one := range v {
				if found := look(fmt.Sprintf("%s[%d]", at, i), one); found != "" {
					return found
				}
			}
		}
		return ""
	}

	return look("", whole)
}

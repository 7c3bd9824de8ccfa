// Package phrase keeps the wording of a text for users apart from the values in it, so that one declaration serves the command line in
// English and the console in each of its languages. A name in a phrase is never mistaken for a part of the wording.
//
// The console's translations are found by the English wording. A test compares them with the literals that are given to this package.
package phrase

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Form is an English wording, with a verb of package fmt for each value. It is the key of its translations.
type Form string

// Phrase is a form with its values. Each is a name as a string, a number, a [time.Time], an error, a [Term], a [Message] or another Phrase.
// An int gets thousands separators with %s, and none with %d.
type Phrase struct {
	form   Form
	values []any
}

// Term is a code from a fixed set, such as the purpose of a key. The console shows its text with the key Set+Code.
type Term struct {
	Set, Code string
	English   string // what the command line shows, if that is not the code
}

func (t Term) String() string { return cmp.Or(t.English, t.Code) }

// Message is finished English from a source that has no phrase, such as a stored text. It is translated only if it is a form without
// values, word for word.
type Message string

// Of fills a form with values.
func Of(form Form, values ...any) Phrase { return Phrase{form: form, values: values} }

// Literal returns a text that is the same in all languages, such as a command. An empty text gives the zero phrase.
func Literal(text string) Phrase {
	if text == "" {
		return Phrase{}
	}
	return Of("%s", text)
}

// Plain returns finished English as a phrase; see [Message]. An empty text gives the zero phrase.
func Plain(text string) Phrase {
	if text == "" {
		return Phrase{}
	}
	return Of("%s", Message(text))
}

// Strings returns the phrases in English.
func Strings(phrases []Phrase) (texts []string) {
	for _, p := range phrases {
		texts = append(texts, p.String())
	}
	return texts
}

// Count chooses the singular or the plural. Both take the number as their first value.
func Count(n int, one, many Form, values ...any) Phrase {
	values = append([]any{n}, values...)
	if n == 1 {
		return Of(one, values...)
	}
	return Of(many, values...)
}

// maxListed is how many items a list names.
const maxListed = 5

// List joins some items as "a, b and c". Of a long list it names the first items, and counts the rest.
func List[T string | Phrase](items []T) Phrase {
	named := items
	if len(items) > maxListed+1 { // "1 more" would be no shorter than the item
		named = items[:maxListed]
	}

	var values []any
	for _, item := range named {
		values = append(values, item)
	}
	if len(named) < len(items) {
		values = append(values, Of("%s more", len(items)-len(named)))
	}
	if len(values) == 0 {
		return Of("none")
	}

	list := Of("%s", values[0])
	for i, value := range values[1:] {
		if isLast := i == len(values)-2; isLast {
			return Of("%s and %s", list, value)
		}
		list = Of("%s, %s", list, value)
	}
	return list
}

// IsZero reports whether the phrase says nothing.
func (p Phrase) IsZero() bool { return p.form == "" }

// Or returns the phrase, or another if it is zero.
func (p Phrase) Or(other Phrase) Phrase {
	if p.IsZero() {
		return other
	}
	return p
}

// IfEqual returns the phrase if its English is a text. If the text was set or changed apart from the phrase, it returns that as [Plain].
func (p Phrase) IfEqual(text string) Phrase {
	if p.String() != text {
		return Plain(text)
	}
	return p
}

// String returns the phrase in English. Its names are as they came, and so as untrusted.
func (p Phrase) String() string {
	english := func(form string) string { return form }
	return p.Render(english, plainValue)
}

// MarshalText returns the phrase in English.
func (p Phrase) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText reads a phrase as a [Message], since its form was not sent.
func (p *Phrase) UnmarshalText(text []byte) error {
	*p = Plain(string(text))
	return nil
}

func plainValue(value any) string {
	if t, isTime := value.(time.Time); isTime {
		return t.UTC().Format(time.RFC3339)
	}
	return fmt.Sprint(value)
}

// Render returns the phrase with each form translated. format writes the values that are neither numbers nor phrases.
func (p Phrase) Render(translate func(form string) string, format func(value any) string) string {
	arguments := make([]any, len(p.values))
	for i, value := range p.values {
		arguments[i] = argument{value: value, translate: translate, format: format}
	}

	// Only Errorf takes the verb %w.
	form := strings.ReplaceAll(translate(string(p.form)), "%w", "%v")
	return fmt.Sprintf(form, arguments...)
}

// argument is a value of a phrase that is being rendered.
type argument struct {
	value     any
	translate func(form string) string
	format    func(value any) string
}

// Format implements [fmt.Formatter].
func (a argument) Format(f fmt.State, verb rune) {
	fmt.Fprint(f, a.text(fmt.FormatString(f, verb)))
}

func (a argument) text(verb string) string {
	switch value := a.value.(type) {
	case Phrase:
		return value.Render(a.translate, a.format)
	case int:
		if verb == "%s" {
			return Thousands(uint64(max(0, value)))
		}
		return fmt.Sprintf(verb, value)
	}

	_, isBytes := a.value.([]byte)
	if isText := verb == "%s" || verb == "%v"; isText && !isBytes {
		return a.format(a.value)
	}
	return a.format(fmt.Sprintf(verb, a.value))
}

// Capitalized returns a text with a capital first letter.
func Capitalized(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if !unicode.IsLower(first) {
		return text
	}
	return string(unicode.ToUpper(first)) + text[size:]
}

// Thousands formats a number as 1,234,567.
func Thousands(n uint64) string {
	s := strconv.FormatUint(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

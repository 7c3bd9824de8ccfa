// Package phrase keeps the wording of a text for users apart from the values in it, so that one declaration serves the command line in
// English and the console in each of its languages. A name in a phrase is never mistaken for a part of the wording.
//
// The console's translations are found by the English wording. A test compares them with the literals that are given to this package.
package phrase

import (
	"fmt"
	"strconv"
	"time"
	"unicode"
	"unicode/utf8"
)

// Form is an English wording, with a %s for each value.
type Form string

// Phrase is a form with its values. Each is a name as a string, a number as an int, a [time.Time], a [Term], a [Message] or another Phrase.
type Phrase struct {
	form   Form
	values []any
}

// Term is a code from a fixed set, such as the purpose of a key. The console shows its text with the key Set+Code.
type Term struct{ Set, Code string }

func (t Term) String() string { return t.Code }

// Message is finished English from a source that has no phrase, such as an error or a stored text. The console translates it by
// matching its wording.
type Message string

// Messages returns a phrase for each finished text.
func Messages(texts ...string) (phrases []Phrase) {
	for _, text := range texts {
		phrases = append(phrases, Of("%s", Message(text)))
	}
	return phrases
}

// Of fills a form with values.
func Of(form Form, values ...any) Phrase { return Phrase{form: form, values: values} }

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

// String returns the phrase in English. Its names are as they came, and so as untrusted.
func (p Phrase) String() string {
	english := func(form string) string { return form }
	return p.Render(english, plainValue)
}

func plainValue(value any) string {
	if t, isTime := value.(time.Time); isTime {
		return t.UTC().Format(time.RFC3339)
	}
	return fmt.Sprint(value)
}

// Render returns the phrase with each form translated. format writes the values that are neither numbers nor phrases.
func (p Phrase) Render(translate func(form string) string, format func(value any) string) string {
	texts := make([]any, len(p.values))
	for i, value := range p.values {
		switch value := value.(type) {
		case Phrase:
			texts[i] = value.Render(translate, format)
		case int:
			texts[i] = Thousands(uint64(max(0, value)))
		default:
			texts[i] = format(value)
		}
	}
	return fmt.Sprintf(translate(string(p.form)), texts...)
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

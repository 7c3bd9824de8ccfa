package phrase_test

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"
	"testing"

	"chancery/internal/phrase"
	"chancery/test/kit/expect"
)

func TestPhrasesInEnglish(t *testing.T) {
	for want, p := range map[string]phrase.Phrase{
		"none":                       phrase.List([]string{}),
		"a":                          phrase.List([]string{"a"}),
		"a and b":                    phrase.List([]string{"a", "b"}),
		"a, b and c":                 phrase.List([]string{"a", "b", "c"}),
		"a, b, c, d, e and 2 more":   phrase.List(strings.Fields("a b c d e f g")),
		"1 key of x":                 phrase.Count(1, "%s key of %s", "%s keys of %s", "x"),
		"2,831 keys of x":            phrase.Count(2831, "%s key of %s", "%s keys of %s", "x"),
		"ada wants to add 100%s ok.": phrase.Of("%s wants to %s.", "ada", phrase.Of("add %s", "100%s ok")),
	} {
		if got := p.String(); got != want {
			t.Errorf("the phrase is %q, want %q", got, want)
		}
	}
}

func TestANameIsNeverTranslated(t *testing.T) {
	translate := strings.NewReplacer("none", "keine", "remove", "entferne").Replace
	p := phrase.Of("remove %s, %s", "none", phrase.List([]string{}))

	upper := func(name any) string { return strings.ToUpper(name.(string)) }
	if got, want := p.Render(translate, upper), "entferne NONE, keine"; got != want {
		t.Errorf("Render = %q, want %q", got, want)
	}
}

// shout translates each form into capitals, but leaves its verbs as they are.
func shout(form string) string {
	return strings.NewReplacer("%S", "%s", "%W", "%w", "%Q", "%q", "%D", "%d").Replace(strings.ToUpper(form))
}

func shoutValue(value any) string {
	switch value := value.(type) {
	case error:
		return phrase.OfError(value).Render(shout, shoutValue)
	case phrase.Message:
		return shout(string(value))
	}
	return fmt.Sprint(value)
}

func TestVerbsAreThoseOfFmt(t *testing.T) {
	p := phrase.Of("%q has %d bytes in %s files: %x, %v", "a b", 1200, 1200, []byte{1}, []string{"c"})
	expect.Equal(t, "the phrase", p.String(), `"a b" has 1200 bytes in 1,200 files: 01, [c]`)
}

func TestErrorsAreTranslatedWithoutTheirValues(t *testing.T) {
	locked := errors.New("it is locked")
	inner := phrase.Errorf("key %s: %w", "it is locked", locked)
	outer := fmt.Errorf("signing %s: %w", "file", inner)

	expect.ErrorIs(t, "the error", outer, locked)
	expect.Equal(t, "in English", phrase.OfError(outer).String(), outer.Error())
	expect.Equal(t, "translated", phrase.OfError(outer).Render(shout, shoutValue), "signing file: KEY it is locked: IT IS LOCKED")

	joined := phrase.OfError(errors.Join(locked, inner))
	expect.Equal(t, "two errors", joined.Render(shout, shoutValue), "IT IS LOCKED\nKEY it is locked: IT IS LOCKED")
}

func TestChangedTextIsNotTranslatedByItsOldForm(t *testing.T) {
	p := phrase.Of("key %s", "k")
	expect.Equal(t, "the same text", p.IfEqual("key k").Render(shout, shoutValue), "KEY k")
	expect.Equal(t, "another text", p.IfEqual("key …").String(), "key …")
}

func TestJSONHasTheEnglish(t *testing.T) {
	data, err := json.Marshal([]phrase.Phrase{phrase.Of("%s%%", 5), {}})
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the JSON", string(data), `["5%",""]`)

	var read []phrase.Phrase
	if err := json.Unmarshal(data, &read); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "what is read", phrase.Strings(read), []string{"5%", ""})
}

package phrase_test

import (
	"strings"
	"testing"

	"chancery/internal/phrase"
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

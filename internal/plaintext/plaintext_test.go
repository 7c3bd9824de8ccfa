package plaintext_test

import (
	"strconv"
	"testing"
	"unicode/utf8"

	"chancery/internal/plaintext"
	"chancery/test/kit/expect"
)

func TestVisible(t *testing.T) {
	for in, want := range map[string]string{
		"":             "",
		"Größe":        "Größe",
		"\u0430da":     `"\u0430da"`,
		"ада, Ада":     "ада, Ада",
		"CAの承認":        "CAの承認",
		"承認のテスト":       "承認のテスト",
		"अनुमोदन":      "अनुमोदन",
		"true → null":  "true → null",
		`say "no"`:     `say "no"`,
		"a\nb":         `"a\nb"`,
		"\x1b[2Jgone":  `"\x1b[2Jgone"`,
		"ü\u202egpj":   `"ü\u202egpj"`,
		"a\u200bb":     `"a\u200bb"`,
		"a\u2066b":     `"a\u2066b"`,
		"a\u00a0b":     `"a\u00a0b"`,
		"a\u3164b":     `"a\u3164b"`,
		"a\ufe0fb":     `"a\ufe0fb"`,
		"a\u2800b":     `"a\u2800b"`,
		"\xffGrö":      `"\xffGrö"`,
		"\"\x00":       `"\"\x00"`,
		"\U000e0041hi": `"\U000e0041hi"`,
	} {
		if got := plaintext.Visible(in); got != want {
			t.Errorf("%+q: %s, want %s", in, got, want)
		}
	}
}

func FuzzQuote(f *testing.F) {
	f.Add("Grö\x00\u202e\"")
	f.Fuzz(func(t *testing.T, s string) {
		back, err := strconv.Unquote(plaintext.Quote(s))
		if err != nil {
			t.Fatalf("Quote and Unquote: %v", err)
		}
		expect.Equal(t, "Quote and Unquote: the text that came back", back, s)
		if !utf8.ValidString(plaintext.Visible(s)) {
			t.Errorf("Quote and Unquote: Visible(%+q) is not UTF-8", s)
		}
	})
}

func TestClipKeepsWholeCharacters(t *testing.T) {
	for _, c := range []struct {
		text  string
		limit int
		want  string
	}{
		{"abcd", 4, "abcd"}, {"abcde", 4, "abcd…"}, {"鍵鍵", 6, "鍵鍵"}, {"鍵鍵", 5, "鍵…"}, {"鍵鍵", 3, "鍵…"}, {"鍵", 2, "…"},
		{"a\x80\x80b", 4, "a?b"},
	} {
		if got := plaintext.Clip(c.text, c.limit); got != c.want {
			t.Errorf("Clip(%q, %d) = %q, want %q", c.text, c.limit, got, c.want)
		}
	}
}

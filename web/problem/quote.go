package problem

import (
	"strings"
	"unicode/utf8"

	"chancery/internal/plaintext"
)

// Clip shortens untrusted text to 64 bytes.
func Clip(s string) string { return ClipTo(s, 64) }

// ClipTo shortens untrusted text to limit bytes of valid UTF-8, plus an ellipsis.
func ClipTo(s string, limit int) string {
	s = strings.ToValidUTF8(s, "?")
	if len(s) <= limit {
		return s
	}
	cut := limit
	for cut > 0 && !utf8.RuneStart(s[cut]) {
		cut--
	}
	return s[:cut] + "…"
}

// Quote makes untrusted text safe to display: short, quoted, no invisible characters, no markup.
func Quote(s string) string { return markup.Replace(plaintext.Quote(Clip(s))) }

var markup = strings.NewReplacer("<", `\x3c`, ">", `\x3e`, "&", `\x26`)

// Printable returns the text of an error that may repeat what a client sent.
func Printable(err error) string { return PrintableText(err.Error()) }

// PrintableText reduces a text to printable ASCII without markup.
func PrintableText(s string) string {
	return markup.Replace(strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s))
}

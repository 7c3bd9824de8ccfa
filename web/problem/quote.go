package problem

import (
	"strings"

	"chancery/internal/plaintext"
	"chancery/internal/refusal"
)

// Quote makes untrusted text safe to display: short, quoted, no invisible characters, no markup.
func Quote(s string) string { return markup.Replace(plaintext.Quote(refusal.Clip(s))) }

var markup = strings.NewReplacer("<", `\x3c`, ">", `\x3e`, "&", `\x26`)

// Printable returns the text of an error that may repeat what a client sent.
func Printable(err error) string { return PrintableText(err.Error()) }

// PrintableText reduces a text to printable ASCII without markup.
func PrintableText(s string) string {
	s = strings.ReplaceAll(s, "…", "...") // the end of a shortened text
	return markup.Replace(strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s))
}

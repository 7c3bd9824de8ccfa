// Package plaintext makes untrusted text safe for a terminal or a log. Letters of all languages are kept; characters that
// would move the cursor, change the writing direction or be invisible are escaped.
package plaintext

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Clip shortens a text for a message: to at most limit bytes of whole characters, followed by an ellipsis. Bytes that are not
// UTF-8 become a question mark.
func Clip(s string, limit int) string {
	s = strings.ToValidUTF8(s, "?")
	if len(s) <= limit {
		return s
	}
	for !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit] + "…"
}

// Visible returns a text as it is, or quoted if something in it must be escaped.
func Visible(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, hidden) && !mixesScripts(s) {
		return s
	}
	return Quote(s)
}

// mixesScripts reports whether a word mixes Latin letters with lookalikes: Cyrillic or Greek in a Latin word, as in a name that imitates
// another name (UTS #39 §5.2). Japanese, Chinese and Korean mix with Latin in ordinary text.
func mixesScripts(s string) bool {
	return slices.ContainsFunc(strings.FieldsFunc(s, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsMark(r) }), mixedWord)
}

func mixedWord(word string) bool {
	return strings.ContainsFunc(word, func(r rune) bool { return unicode.Is(unicode.Latin, r) }) && strings.ContainsFunc(word, alike)
}

func alike(r rune) bool {
	return unicode.In(r, unicode.Cyrillic, unicode.Greek, unicode.Armenian, unicode.Cherokee, unicode.Coptic, unicode.Lisu)
}

// Quote returns a text in quotes.
func Quote(s string) string {
	strange := mixesScripts(s)
	out := []byte{'"'}
	for len(s) > 0 {
		r, n := utf8.DecodeRuneInString(s)
		one := s[:n]
		switch {
		case r == '"' || r == '\\' || hidden(r) || strange && alike(r) || r == utf8.RuneError && n == 1:
			q := strconv.QuoteToASCII(one)
			out = append(out, q[1:len(q)-1]...)
		default:
			out = append(out, one...)
		}

		s = s[n:]
	}

	return string(append(out, '"'))
}

// hidden reports whether a character is invisible. [unicode.IsPrint] knows controls, direction marks, joiners and unusual
// spaces; the others are fillers and selectors that count as letters or marks (UAX #44, Default_Ignorable_Code_Point), and
// the Braille blank.
func hidden(r rune) bool {
	return !unicode.IsPrint(r) || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector) || r == '\u2800'
}

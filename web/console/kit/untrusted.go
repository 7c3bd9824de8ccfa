package kit

import (
	"fmt"
	"math"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Untrusted is text that somebody else wrote: names, labels, reasons, error texts. A
// template shows it through String, so that it cannot mislead: control, format and bidi
// characters are escaped (Unicode TR36 §2.5, §3.1), long text is cut.
type Untrusted string

// MaxRunes is the length at which [Untrusted] is truncated.
const MaxRunes = 256

// Snippet is untrusted text of several lines that the user may copy.
type Snippet string

// snippetRunes bounds each line of code.
const snippetRunes = 4000

func (c Snippet) String() string {
	lines := strings.Split(string(c), "\n")
	for i, l := range lines {
		cells := strings.Split(l, "\t")
		for k := range cells {
			cells[k] = Sanitize(cells[k], snippetRunes)
		}
		lines[i] = strings.Join(cells, "\t")
	}
	return strings.Join(lines, "\n")
}

func (f Untrusted) String() string { return Sanitize(string(f), MaxRunes) }

// EachUntrusted marks several texts.
func EachUntrusted(texts ...string) (out []Untrusted) {
	for _, text := range texts {
		out = append(out, Untrusted(text))
	}
	return out
}

// brailleBlank is a printable character that looks blank.
const brailleBlank = '\u2800'

// Sanitize makes text harmless to look at and at most max characters long.
func Sanitize(s string, max int) string {
	var b strings.Builder
	n := 0
	for i := 0; i < len(s); n++ {
		if n == max {
			b.WriteRune('…')
			break
		}

		r, size := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case r == ' ' || unicode.IsPrint(r) && !unicode.In(r, unicode.Mn, unicode.Me, unicode.Other_Default_Ignorable_Code_Point) &&
			r != brailleBlank:
			b.WriteRune(r)
		default: // marks, too: hundreds of them on one letter cover the lines around it; and letters for which nothing is drawn
			fmt.Fprintf(&b, `\u{%x}`, r)
		}

		i += size
	}

	return b.String()
}

// Verbatim is untrusted text that is escaped but never truncated, because it is signed.
type Verbatim string

func (f Verbatim) String() string { return Sanitize(string(f), math.MaxInt) }

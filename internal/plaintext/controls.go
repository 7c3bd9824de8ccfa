package plaintext

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode"
)

// needsEscape reports whether a character that JSON leaves unescaped can control a terminal, as U+009B does (ECMA-48 §5.3), or reorder the
// text around it (UAX #9 §2): after U+202E, "gpj.exe" is shown as "exe.jpg". Tabs and line breaks are layout.
func needsEscape(r rune) bool {
	isLayout := r == '\t' || r == '\n' || r == '\r'
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control) && !isLayout
}

// ShowControls writes each control character as an escape like \u202e, and leaves everything else as it is. In JSON such a
// character can only be inside a string, where the escape has the same value (RFC 8259 §7).
func ShowControls(text string) string {
	if !strings.ContainsFunc(text, needsEscape) {
		return text
	}

	var b strings.Builder
	for _, r := range text {
		if needsEscape(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Cell returns a text for a CSV file, where it can neither be a formula nor control a terminal.
func Cell(text string) string { return EscapeFormula(ShowControls(text)) }

// NewJSONEncoder returns an encoder for JSON that users may read. It escapes control characters.
func NewJSONEncoder(w io.Writer) *json.Encoder { return json.NewEncoder(controlsShown{w}) }

// PrintJSON writes the result of a command as indented JSON.
func PrintJSON(w io.Writer, v any) error {
	e := NewJSONEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// controlsShown relies on the encoder writing each value with one call, so that no character is split.
type controlsShown struct{ to io.Writer }

func (d controlsShown) Write(value []byte) (int, error) {
	if _, err := io.WriteString(d.to, ShowControls(string(value))); err != nil {
		return 0, err
	}
	return len(value), nil
}

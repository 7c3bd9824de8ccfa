package plaintext

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode"
)

// changesDirection reports whether a character reorders the text around it on a screen (UAX #9 §2). After U+202E, "gpj.exe" is
// shown as "exe.jpg".
func changesDirection(r rune) bool { return unicode.Is(unicode.Bidi_Control, r) }

// ShowDirections writes each direction control as an escape like \u202e, and leaves everything else as it is. In JSON such a
// character can only be inside a string, where the escape has the same value (RFC 8259 §7).
func ShowDirections(text string) string {
	if !strings.ContainsFunc(text, changesDirection) {
		return text
	}

	var b strings.Builder
	for _, r := range text {
		if changesDirection(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Cell returns a text for a CSV file, where it can neither be a formula nor reorder its row.
func Cell(text string) string { return EscapeFormula(ShowDirections(text)) }

// NewJSONEncoder returns an encoder for JSON that users may read. It escapes direction controls.
func NewJSONEncoder(w io.Writer) *json.Encoder { return json.NewEncoder(directionsShown{w}) }

// PrintJSON writes the result of a command as indented JSON.
func PrintJSON(w io.Writer, v any) error {
	e := NewJSONEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// directionsShown relies on the encoder writing each value with one call, so that no character is split.
type directionsShown struct{ to io.Writer }

func (d directionsShown) Write(value []byte) (int, error) {
	if _, err := io.WriteString(d.to, ShowDirections(string(value))); err != nil {
		return 0, err
	}
	return len(value), nil
}

package policies

import (
	"encoding/json/jsontext"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"

	"chancery/web/console/kit"
)

// shortList is a list of plain values over several lines. In a string there are no line breaks.
var shortList = regexp.MustCompile(
	`\[\n\s*((?:"(?:[^"\\\n]|\\.)*"|[-+.0-9a-zA-Z]+)(?:,\n\s*(?:"(?:[^"\\\n]|\\.)*"|[-+.0-9a-zA-Z]+))*)\n\s*\]`)

// indentJSON writes JSON over several lines, and short lists on one. Misleading characters can occur only in strings, where
// they are written as equivalent escapes (RFC 8259 §7).
func indentJSON(b []byte) string {
	v := jsontext.Value(slices.Clone(b))
	if err := v.Indent(jsontext.WithIndent("  ")); err != nil {
		return string(b)
	}

	text := shortList.ReplaceAllStringFunc(string(v), func(list string) string {
		var items []string
		for line := range strings.Lines(strings.Trim(list, "[]\n ")) {
			items = append(items, strings.TrimSpace(line))
		}
		if one := "[" + strings.Join(items, " ") + "]"; len(one) <= 100 {
			return one
		}
		return list
	})

	var out strings.Builder
	for _, r := range text {
		if s := string(r); r == '\n' || kit.Sanitize(s, 1) == s {
			out.WriteString(s)
			continue
		}
		for _, unit := range utf16.Encode([]rune{r}) {
			fmt.Fprintf(&out, `\u%04x`, unit)
		}
	}

	return out.String()
}

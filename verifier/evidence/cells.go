package evidence

import (
	"strconv"
	"strings"
	"time"

	"chancery/verifier/leaf"
)

// maxCell is the limit of a cell in bytes. Excel holds 32,767 characters in one.
const maxCell = 30000

// visible replaces what would break a line or reorder the text around it. The ranges are written out, because the tables of package
// unicode change with Go's version, and these files must not.
func visible(text string) string {
	if len(text) > maxCell {
		text = text[:maxCell] + "…"
	}

	if isPrintableASCII(text) {
		return text
	}

	return strings.Map(func(r rune) rune {
		control := r < 0x20 || 0x7f <= r && r < 0xa0
		direction := r == 0x061c || r == 0x200e || r == 0x200f || 0x2028 <= r && r <= 0x202e || 0x2066 <= r && r <= 0x2069
		if control || direction {
			return '\uFFFD'
		}
		return r
	}, text)
}

// isPrintableASCII is true of nearly all of the millions of cells, and is much quicker than decoding them.
func isPrintableASCII(text string) bool {
	for i := range len(text) {
		if text[i] < ' ' || text[i] > '~' {
			return false
		}
	}
	return true
}

// formulaSigns begin a formula in a spreadsheet (OWASP, "CSV Injection").
const formulaSigns = "=+-@＝＋－＠"

// inert puts an apostrophe before what a spreadsheet would run as a formula: at the start of a cell, and after a semicolon, which
// separates cells in some countries.
func inert(cell string) string {
	if !strings.Contains(cell, ";") && !startsFormula(cell) {
		return cell
	}

	parts := strings.Split(cell, ";")
	for i, part := range parts {
		if startsFormula(part) {
			parts[i] = "'" + part
		}
	}
	return strings.Join(parts, ";")
}

func startsFormula(text string) bool {
	for _, r := range text {
		if r != ' ' && r != '"' {
			return strings.ContainsRune(formulaSigns, r)
		}
	}
	return false
}

func number(n uint64) string { return strconv.FormatUint(n, 10) }

// grouped writes a number for a sentence, as 3,096.
func grouped(n uint64) string {
	digits := number(n)
	for at := len(digits) - 3; at > 0; at -= 3 {
		digits = digits[:at] + "," + digits[at:]
	}
	return digits
}

// counted writes a number with its noun, as "1 key" or "3,096 keys".
func counted(n uint64, one, several string) string {
	if n == 1 {
		return "1 " + one
	}
	return grouped(n) + " " + several
}

// timeText writes a time in UTC, in the form that spreadsheets read as one. The zero time is an empty cell.
func timeText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.DateTime)
}

func dayText(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// timeField writes a field that holds seconds since 1970.
func timeField(l *leaf.Leaf, tag leaf.Tag) string {
	seconds, ok := l.Uint(tag)
	if !ok {
		return ""
	}
	return timeText(time.Unix(int64(seconds), 0))
}

// listField writes a field that holds a list of texts.
func listField(l *leaf.Leaf, tag leaf.Tag) string {
	items, _ := leaf.List(l.Get(tag)) // A list that cannot be read gives an empty cell.
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = string(item)
	}
	return list(texts)
}

func list(items []string) string { return strings.Join(items, ", ") }

// labelled joins pairs of a label and a value, and leaves out those without a value.
func labelled(pairs ...string) string {
	var parts []string
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			parts = append(parts, pairs[i]+" "+pairs[i+1])
		}
	}
	return list(parts)
}

package pdf

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// object is a value of ISO 32000-1 §7.3: nil, bool, int64, real, name, text, array, dict, ref or
// *stream.
type object any

type (
	real  string // as it is written, so that it can be written again without loss
	name  string // without the solidus, escapes undone
	text  string // the bytes of a string
	array []object
	dict  map[name]object
	ref   struct{ num, gen int }
	// stream is a dictionary with data that stays in the file until it is needed.
	stream struct {
		ref    ref // its own reference, on which its encryption depends
		dict   dict
		at     int64 // of the first byte of the data, as they are stored
		length int64
	}
)

func (r ref) String() string { return fmt.Sprintf("%d %d R", r.num, r.gen) }

// appendObject writes a value. Keys appear in order, so that the same update is always the same bytes.
func appendObject(b []byte, o object) []byte {
	switch o := o.(type) {
	case nil:
		return append(b, "null"...)
	case bool:
		return strconv.AppendBool(b, o)
	case int64:
		return strconv.AppendInt(b, o, 10)
	case real:
		return append(b, o...)
	case name:
		return appendName(b, o)
	case text:
		return appendText(b, o)
	case ref:
		return fmt.Appendf(b, "%d %d R", o.num, o.gen)
	case array:
		b = append(b, '[')
		for i, v := range o {
			if i > 0 {
				b = append(b, ' ')
			}
			b = appendObject(b, v)
		}
		return append(b, ']')
	case dict:
		b = append(b, "<<"...)
		b = appendEntries(b, o)
		return append(b, ">>"...)
	}

	panic(fmt.Sprintf("pdf: %T is not a value that can be written", o)) // a bug in this package
}

func appendEntries(b []byte, d dict) []byte {
	for _, key := range slices.Sorted(maps.Keys(d)) {
		b = append(appendName(b, key), ' ')
		b = appendObject(b, d[key])
	}
	return b
}

// appendName escapes all that is not a regular printable character (§7.3.5).
func appendName(b []byte, n name) []byte {
	b = append(b, '/')
	for _, c := range []byte(n) {
		if c <= ' ' || c > '~' || c == '#' || isDelimiter(c) {
			b = fmt.Appendf(b, "#%02X", c)
		} else {
			b = append(b, c)
		}
	}
	return b
}

// appendText writes printable text in parentheses, where three characters need an escape, and
// everything else as hexadecimal digits, which need none (§7.3.4).
func appendText(b []byte, t text) []byte {
	for _, c := range []byte(t) {
		if c < ' ' || c > '~' {
			b = append(b, '<')
			b = hex.AppendEncode(b, []byte(t))
			return append(b, '>')
		}
	}
	return append(appendEscaped(append(b, '('), string(t)), ')')
}

func appendEscaped(b []byte, s string) []byte {
	for _, c := range []byte(s) {
		if c == '(' || c == ')' || c == '\\' {
			b = append(b, '\\')
		}
		b = append(b, c)
	}
	return b
}

package certprofile

import (
	"encoding/asn1"
	"fmt"
)

// maxDepth bounds how deep a request may be nested; a real one has seven levels.
const maxDepth = 16

// StrictDER looks for the first byte at which b is not one DER value (X.690 §10, §11): a non-minimal length, an indefinite
// length, a constructed string, padding, trailing bytes. Parsers differ in how they interpret such input, so it is refused
// before any parser sees it. It returns the offset and what is wrong there, or "".
func StrictDER(b []byte) (at int, wrong string) {
	// The walk is iterative. ends is a stack of the offsets at which the enclosing elements end.
	var ends [maxDepth]int
	depth := 0
	for at < len(b) {
		frame := len(b)
		if depth > 0 {
			frame = ends[depth-1]
		}

		tag, body, end, wrong := derHeader(b, at, frame)
		if wrong != "" {
			return at, wrong
		}

		constructed := tag&0x20 != 0
		universal := tag < 0x40
		sequenceOrSet := tag&0x1f == 16 || tag&0x1f == 17
		if universal && constructed != sequenceOrSet {
			return at, "a SEQUENCE or SET that is primitive, or another type that is constructed"
		}

		if !constructed {
			if wrong := derValue(tag, b[body:end]); wrong != "" {
				return at, wrong
			}
			at = end
		} else {
			if depth == maxDepth {
				return at, fmt.Sprintf("nested more than %d levels deep", maxDepth)
			}
			ends[depth] = end
			depth++
			at = body
		}

		for depth > 0 && at == ends[depth-1] {
			depth--
		}
		if depth == 0 && at < len(b) {
			return at, "trailing bytes after the end"
		}
	}

	if depth > 0 || len(b) == 0 {
		return at, "it ends too early"
	}

	return 0, ""
}

// derHeader reads the identifier and the length at an offset (X.690 §8.1.2, §8.1.3, §10.1), and returns where the content begins
// and ends. The element must end by the offset frame.
func derHeader(b []byte, at, frame int) (tag byte, body, end int, wrong string) {
	tag = b[at]

	// These are the start of a tag of several bytes, and BER's end-of-contents.
	if tag&0x1f == 0x1f || tag == 0 {
		return 0, 0, 0, "a tag that is not allowed in a request"
	}

	body = at + 2
	if body > frame {
		return 0, 0, 0, "it ends too early"
	}

	n := int(b[at+1])
	switch {
	case n == 0x80:
		return 0, 0, 0, "an indefinite length (BER)"
	case n > 0x83:
		return 0, 0, 0, "a length of more than three bytes"
	case n > 0x80:
		octets := n - 0x80
		if body += octets; body > frame {
			return 0, 0, 0, "it ends too early"
		}
		n = 0
		for _, o := range b[body-octets : body] {
			n = n<<8 | int(o)
		}
		if b[body-octets] == 0 || n < 0x80 {
			return 0, 0, 0, "a length that is not in its shortest form"
		}
	}

	if body+n > frame {
		return 0, 0, 0, "a length that extends beyond the enclosing element"
	}

	return tag, body, body + n, ""
}

// derValue checks the primitive types that have more than one BER encoding.
func derValue(tag byte, v []byte) (wrong string) {
	switch tag {
	case 1: // BOOLEAN
		if string(v) != "\x00" && string(v) != "\xff" {
			return "a BOOLEAN that is neither 00 nor FF"
		}
	case 2, 10: // INTEGER, ENUMERATED
		if !isMinimalInteger(v) {
			return "an INTEGER that is not in its shortest form"
		}
	case 3: // BIT STRING
		if !hasZeroPadding(v) {
			return "a BIT STRING with unused bits that are not zero"
		}
	case 5: // NULL
		if len(v) != 0 {
			return "a NULL that is not empty"
		}
	case 6: // OBJECT IDENTIFIER
		// Each number is in base 128, with the top bit set in all its bytes but the last. A number that starts with 0x80 has a leading
		// zero.
		start := true
		for _, o := range v {
			if start && o == 0x80 {
				return "an OBJECT IDENTIFIER that is not in its shortest form"
			}
			start = o < 0x80
		}
		if len(v) == 0 || !start {
			return "an OBJECT IDENTIFIER that ends too early"
		}
	}

	return ""
}

// isMinimalInteger reports whether the content of an INTEGER is not empty, and its first byte is more than a repetition of the sign.
func isMinimalInteger(v []byte) bool {
	if len(v) < 2 {
		return len(v) == 1
	}
	paddedPositive := v[0] == 0 && v[1] < 0x80
	paddedNegative := v[0] == 0xff && v[1] >= 0x80
	return !paddedPositive && !paddedNegative
}

// hasZeroPadding reports whether the unused bits of a BIT STRING are zero. The first byte of its content says how many there are.
func hasZeroPadding(v []byte) bool {
	if len(v) == 0 || v[0] > 7 {
		return false
	}
	unused := v[0]
	if len(v) == 1 {
		return unused == 0
	}
	return v[len(v)-1]&(1<<unused-1) == 0
}

// unmarshalsExactly decodes der into v, and reports whether it is one value with nothing after it.
func unmarshalsExactly(der []byte, v any) bool {
	rest, err := asn1.Unmarshal(der, v)
	return err == nil && len(rest) == 0
}

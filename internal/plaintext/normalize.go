package plaintext

import (
	"errors"
	"fmt"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// Normalize makes s fit for a text field of the audit log: it normalizes s to NFC, replaces control characters and invalid UTF-8
// by U+FFFD, and truncates the result to max bytes.
func Normalize(s string, max int) string {
	if len(s) <= max && printableASCII(s) {
		return s
	}

	s = norm.NFC.String(string([]rune(s))) // []rune replaces invalid UTF-8
	out := make([]rune, 0, len(s))
	n := 0
	for _, r := range s {
		if isControl(r) {
			r = '\uFFFD'
		}
		if n += utf8.RuneLen(r); n > max {
			break
		}
		out = append(out, r)
	}

	return norm.NFC.String(string(out))
}

// CheckNormalized checks the value of a text field: UTF-8 in NFC, without control characters.
func CheckNormalized(v []byte) error {
	if printableASCII(string(v)) {
		return nil
	}
	if !utf8.Valid(v) || !norm.NFC.IsNormal(v) {
		return errors.New("not UTF-8 in NFC")
	}

	for _, r := range string(v) {
		if isControl(r) {
			return fmt.Errorf("control character %U", r)
		}
	}

	return nil
}

// printableASCII reports whether s is printable ASCII. Nearly all text is, and can then skip the Unicode checks.
func printableASCII(s string) bool {
	for i := range len(s) {
		if s[i] < 0x20 || s[i] > 0x7e {
			return false
		}
	}
	return true
}

// isControl reports whether r is a control character, or one of Unicode's separators of lines and paragraphs.
func isControl(r rune) bool {
	isSeparator := r == '\u2028' || r == '\u2029'
	return isSeparator || unicode.IsControl(r)
}

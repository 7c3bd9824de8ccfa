// Package serial reads the serial numbers of certificates as users and programs write them. A serial is a number (RFC 5280 §4.1.2.2): its
// spelling means nothing.
package serial

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"unicode"

	"chancery/internal/plaintext"
)

// MaxOctets is how long a serial may be (RFC 5280 §4.1.2.2).
const MaxOctets = 20

// Number is a serial as it was written.
type Number struct {
	Octets []byte // big-endian, without leading zeros
	// Decimal is what the same digits mean if they were meant as decimal digits; nil: they cannot be. A serial without a letter is read as
	// hexadecimal, but a caller that has the certificates should look for both.
	Decimal []byte
}

// String returns the serial as the API and the audit log write it: lower-case hex, two digits a byte.
func (n Number) String() string { return hex.EncodeToString(n.Octets) }

// Exact spells the serial so that [Parse] reads the same number again, and also both numbers if it had two.
func (n Number) Exact() string {
	if s := n.String(); n.Decimal != nil || strings.ContainsAny(s, "abcdef") {
		return s
	}
	return "0x" + n.String()
}

// Error says what is wrong with the spelling of a serial.
type Error struct {
	Text string // what was written, shortened
	What string
}

func (e *Error) Error() string { return fmt.Sprintf("%q is not a serial: %s", e.Text, e.What) }

// maxText bounds what is read as a serial: 20 bytes with words before and spaces between are far shorter.
const maxText = 400

var (
	// what programs write before a serial: openssl x509 -serial and -text, certutil, browsers, spreadsheets, JSON, Vault's tables
	label = regexp.MustCompile(
		`^(?:(?:certificate )?(?:serial[ _]?(?:number|no|nr|#)?|s/?n)\.?(?: ?\(hex\))?"? ?[:=#] ?|serial_number )`)
	// openssl x509 -text writes serials that fit into a long like this: 12345 (0x3039)
	twice = regexp.MustCompile(`^(-?[0-9]+) ?\((-?)0x([0-9a-f]+)\)$`)
	// Excel shows and exports long numbers like this: 1,23457E+37
	rounded = regexp.MustCompile(`^[0-9]+(?:[.,][0-9]+)?e\+[0-9]+$`)
	groups  = regexp.MustCompile(`[0-9a-f][:\- ]+[0-9a-f]`)
)

// Clean strips invisible or meaningless characters around a serial (quotes, byte order marks, all kinds of spaces, a trailing
// comma) and converts it to lower case.
func Clean(text string) string {
	text = strings.Map(func(r rune) rune {
		switch {
		case r == '\ufeff' || r == '\u200b' || r == '\u200e' || r == '\u200f' || r == '\u2060' || r == 0:
			return -1
		case unicode.IsSpace(r):
			return ' '
		case r >= '！' && r <= '～': // as Japanese keyboards write ASCII
			return unicode.ToLower(r - '！' + '!')
		case r == '‐' || r == '‑' || r == '–':
			return '-'
		}
		return unicode.ToLower(r)
	}, text)

	return strings.Join(strings.Fields(strings.Trim(text, " ,;\"'`“”„‘’«»=")), " ") // ="…" is how CSV keeps Excel from computing
}

// Unlabel is like [Clean] and also strips labels like "Serial Number:"; labelled reports whether there was one.
func Unlabel(text string) (s string, labelled bool) {
	s = Clean(text)
	l := label.FindString(s)
	return strings.Trim(s[len(l):], " \"'"), l != ""
}

var withoutSeparators = strings.NewReplacer(":", "", " ", "", "-", "", "0x", "")

// Parse reads a serial in any usual spelling: hexadecimal with or without 0x, colons, spaces, hyphens and leading zeros, or
// decimal, also with what openssl writes before and after it. The error is an [*Error].
func Parse(text string) (Number, error) {
	bad := func(format string, args ...any) (Number, error) {
		return Number{}, &Error{plaintext.Clip(text, 64), fmt.Sprintf(format, args...)}
	}
	if len(text) > maxText {
		return bad("it is too long; a serial has at most %d bytes, which are %d hexadecimal digits", MaxOctets, 2*MaxOctets)
	}

	s, _ := Unlabel(text)
	if m := twice.FindStringSubmatch(s); m != nil {
		decimal, ok := new(big.Int).SetString(m[1], 10)
		hexadecimal, ok2 := new(big.Int).SetString(m[2]+m[3], 16)
		if !ok || !ok2 || decimal.Cmp(hexadecimal) != 0 {
			return bad("its decimal and its hexadecimal number differ")
		}
		s = m[2] + "0x" + m[3]
	}

	switch {
	case s == "":
		return bad("it is empty")
	case strings.Contains(s, "-----begin"):
		return bad("it is a PEM block")
	case rounded.MatchString(s):
		return bad("a spreadsheet has rounded it; format the column as text and export it again")
	case strings.HasPrefix(s, "-"):
		return bad("it is negative; RFC 5280 (§4.1.2.2) does not allow that")
	}

	grouped := groups.MatchString(s)
	digits, marked := strings.CutPrefix(s, "0x")
	digits = withoutSeparators.Replace(digits)
	marked = marked || grouped || strings.Contains(s, "0x")
	for _, r := range digits {
		if !strings.ContainsRune("0123456789abcdef", r) {
			return bad("%q is not a hexadecimal digit; write it like 4f2a9c07d1e35b68 or 4F:2A:9C:07:D1:E3:5B:68", string(r))
		}
	}

	short := strings.TrimLeft(digits, "0")
	if short == "" {
		return bad("a serial must be a number above 0")
	}

	var n Number
	if !marked && !strings.ContainsAny(short, "abcdef") {
		if d, ok := new(big.Int).SetString(short, 10); ok && d.BitLen() <= 8*MaxOctets {
			n.Decimal = d.Bytes()
		}
	}

	if len(short) > 2*MaxOctets {
		if n.Decimal == nil {
			return bad("it has %d hexadecimal digits, and a serial at most %d", len(short), 2*MaxOctets)
		}
		return Number{Octets: n.Decimal}, nil
	}

	n.Octets = unhex(short)
	if bytes.Equal(n.Octets, n.Decimal) { // a single digit
		n.Decimal = nil
	}

	return n, nil
}

// unhex reads lower-case digits.
func unhex(digits string) []byte {
	if len(digits)%2 == 1 {
		digits = "0" + digits
	}
	b, _ := hex.DecodeString(digits) // already validated
	return b
}

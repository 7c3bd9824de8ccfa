package serial

import "strings"

// Base is the notation of a column of serials.
type Base int

// The notations.
const (
	Unknown     Base = iota // too few digits to tell
	Hexadecimal             // as openssl, EJBCA's console and Microsoft write them
	Decimal                 // as Go's big.Int prints them: cfssl, step-ca
)

// Column infers the base of a whole column of serials. One letter or 0x means hexadecimal. No letter among a few dozen digits
// means decimal: 10 in 16 random hexadecimal digits are not letters, so 36 of them have no letter in only 1 of 20 million
// columns. Short serials come from CAs that count sequentially, and prove nothing.
type Column struct {
	letters bool
	long    bool // longer than a hexadecimal one can be
	digits  int
}

const (
	countingDigits = 17 // up to this length a serial may be sequential
	enoughDigits   = 36
)

// Add inspects one serial.
func (c *Column) Add(text string) {
	s, _ := Unlabel(text)
	if strings.ContainsAny(s, "abcdefx:-") || strings.Contains(s, " ") {
		c.letters = true
		return
	}
	s = strings.TrimLeft(s, "0")
	if len(s) > countingDigits {
		c.digits += len(s)
	}
	c.long = c.long || len(s) > 2*MaxOctets
}

// Letters reports whether a serial was certainly hexadecimal.
func (c *Column) Letters() bool { return c.letters }

// Base says what the column is written in.
func (c *Column) Base() Base {
	switch {
	case c.letters:
		return Hexadecimal
	case c.long || c.digits >= enoughDigits:
		return Decimal
	case c.digits > 0:
		return Unknown
	}
	return Hexadecimal
}

// ParseAs reads a serial in a base that is known.
func ParseAs(base Base, text string) ([]byte, error) {
	n, err := Parse(text)
	switch {
	case err != nil:
		return nil, err
	case base == Decimal && n.Decimal != nil:
		return n.Decimal, nil
	}
	return n.Octets, nil
}

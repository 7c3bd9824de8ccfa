package dn

import (
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// maxText bounds a typed name in bytes.
const maxText = 4096

var (
	// typeAhead matches the beginning of an attribute. A quote may enclose the whole of it, as in a CSV line.
	typeAhead = regexp.MustCompile(`^(\s*)("?)([A-Za-z0-9][A-Za-z0-9.-]*)(\s*)=`)
	label     = regexp.MustCompile(`^(?i:subject|issuer)\s*[=:]\s*`) // as OpenSSL prints before a name
	hexPairs  = regexp.MustCompile(`^(?:\\[0-9A-Fa-f]{2})+`)
)

// Parse reads a name as users and programs write it, with the escapes of RFC 4514 §3 or with quotes:
//
//	/DC=test/DC=corp/CN=Jane       OpenSSL's -subj: in this order
//	DC = test, DC = corp, CN = J   as OpenSSL prints it: in this order
//	CN=Jane,DC=corp,DC=test        RFC 4514, told by its specific end coming first: from the end
//	DC=test,DC=corp,CN=Jane        in this order
//	CN=Jane,C=DE,O=Corp            [Classic] types, each once, without spaces: in the usual order
//
// A separator that no attribute follows is part of the value. Values are checked by [Name.DER].
func Parse(text string) (Name, error) {
	if len(text) > maxText {
		return nil, phrase.Errorf("it has more than %d bytes, which is the limit; leave out what is not needed", maxText)
	}

	text = label.ReplaceAllString(strings.TrimLeft(text, "\ufeff \t\r\n"), "")
	s := scanner{classic: true}
	s.rest, s.slashed = strings.CutPrefix(text, "/")

	n := Name{}
	for joined := false; strings.TrimSpace(s.rest) != ""; {
		a, err := s.attribute()
		if err != nil {
			return nil, err
		}
		a.Joined = joined
		n = append(n, a)

		if s.rest != "" {
			joined = s.rest[0] == '+'
			s.classic = s.classic && s.rest[0] == ','
			s.rest = s.rest[1:]
		}
	}

	switch {
	case s.slashed || s.spaced:
		return n, nil
	case s.classic && !n.Repeats():
		return n.Sorted(), nil
	case n.specificFirst():
		return n.reversed(), nil
	}

	return n, nil
}

type scanner struct {
	rest    string
	slashed bool // slashes separate the attributes
	spaced  bool // there was a space before an equals sign
	classic bool // so far, release 0.2.0 read it too
}

// attribute reads up to the next separator.
func (s *scanner) attribute() (a Attribute, err error) {
	m := typeAhead.FindStringSubmatch(s.rest)
	if m == nil {
		return a, fmt.Errorf("%q is not an attribute; write e.g. O=Corp,CN=Jane or /O=Corp/CN=Jane", refusal.Clip(s.rest))
	}
	if a.Type, err = TypeNamed(m[3]); err != nil {
		return a, err
	}

	s.spaced = s.spaced || m[4] != ""
	s.classic = s.classic && m[1] == "" && m[3] == a.Type && Classic(a.Type)
	s.rest = strings.TrimLeft(s.rest[len(m[0]):], " ")
	quoted := m[2] != ""
	if !quoted && !s.slashed {
		s.rest, quoted = strings.CutPrefix(s.rest, `"`)
	}

	if quoted {
		a.Value, err = s.quotedValue()
		return a, err
	}

	a.Value = s.plainValue()
	return a, nil
}

// atEnd reports whether the value ends here.
func (s *scanner) atEnd() bool {
	if s.rest == "" || s.slashed && s.rest == "/" {
		return true
	}

	separators, usual := ",+;/", byte(',')
	if s.slashed {
		separators, usual = "/+", '/'
	}
	if strings.IndexByte(separators, s.rest[0]) < 0 {
		return false
	}

	m := typeAhead.FindStringSubmatch(s.rest[1:])
	if m == nil {
		return false
	}

	_, err := TypeNamed(m[3])
	return err == nil || s.rest[0] == usual // a misspelt type is refused, and not taken for text
}

func (s *scanner) plainValue() string {
	start := s.rest
	var value string
	end := 0 // of the value without the spaces after it
	for !s.atEnd() {
		blank := strings.IndexByte(" \t\r\n", s.rest[0]) >= 0
		value += s.next()
		if !blank {
			end = len(value)
		}
	}

	value = value[:end]
	if strings.HasPrefix(start, "#") {
		if text, ok := stringInHex(value[1:]); ok {
			return text
		}
	}

	return value
}

// stringInHex reads the DER of a string (RFC 4514 §2.4).
func stringInHex(digits string) (text string, ok bool) {
	der, err := hex.DecodeString(digits)
	if err != nil {
		return "", false
	}
	rest, err := asn1.Unmarshal(der, &text)
	return text, err == nil && len(rest) == 0
}

func (s *scanner) quotedValue() (value string, err error) {
	start := s.rest
	for s.rest != "" {
		if s.rest[0] != '"' {
			value += s.next()
			continue
		}

		var doubled bool
		if s.rest, doubled = strings.CutPrefix(s.rest[1:], `"`); doubled {
			value += `"`
			continue
		}

		s.rest = strings.TrimLeft(s.rest, " \t\r\n")
		if s.atEnd() {
			return value, nil
		}

		break
	}

	return "", fmt.Errorf("the quotes around %q do not enclose one value", refusal.Clip(start))
}

// next reads one byte or escape. A backslash that escapes nothing is itself, as in CORP\jane.
func (s *scanner) next() string {
	from, to := 0, 1
	if s.rest[0] == '\\' && len(s.rest) > 1 {
		pairs := hexPairs.FindString(s.rest)
		decoded, _ := hex.DecodeString(strings.ReplaceAll(pairs, `\`, "")) // the pattern admits only digits
		if pairs != "" && utf8.Valid(decoded) {
			s.rest = s.rest[len(pairs):]
			return string(decoded)
		}
		if strings.IndexByte(` "#+,;<=>\/`, s.rest[1]) >= 0 {
			from, to = 1, 2
		}
	}

	text := s.rest[from:to]
	s.rest = s.rest[to:]
	return text
}

// specificFirst reports whether the name begins with a more specific type than it ends with.
func (n Name) specificFirst() bool {
	named := n.Filter(func(a Attribute) bool { return rank(a.Type) < len(types) })
	return len(named) > 1 && rank(named[0].Type) > rank(named[len(named)-1].Type)
}

func (n Name) reversed() Name {
	out := make(Name, 0, len(n))
	for i, a := range slices.Backward(n) {
		a.Joined = i+1 < len(n) && n[i+1].Joined
		out = append(out, a)
	}
	return out
}

package dn

import (
	"encoding/asn1"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Types that code asks for.
const (
	CN    = "CN"
	Email = "emailAddress"
)

type attributeType struct {
	name    string
	id      asn1.ObjectIdentifier
	max     int      // characters, RFC 5280 appendix A.1
	aliases []string // of RFC 4519, OpenSSL and Windows
	classic bool     // see [Classic]
	ia5     bool
}

func x520(n int) asn1.ObjectIdentifier { return asn1.ObjectIdentifier{2, 5, 4, n} }
func cosine(n int) asn1.ObjectIdentifier {
	return asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, n}
}
func pkcs9(n int) asn1.ObjectIdentifier { return asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, n} }

// types are in the usual order, the most general first.
var types = []attributeType{
	{name: "DC", id: cosine(25), max: 63, aliases: []string{"domainComponent"}, ia5: true},
	{name: "C", id: x520(6), max: 2, aliases: []string{"countryName"}, classic: true},
	{name: "ST", id: x520(8), max: 128, aliases: []string{"stateOrProvinceName", "S"}, classic: true},
	{name: "L", id: x520(7), max: 128, aliases: []string{"localityName"}, classic: true},
	{name: "STREET", id: x520(9), max: 128, aliases: []string{"streetAddress"}, classic: true},
	{name: "postalCode", id: x520(17), max: 40, classic: true},
	{name: "O", id: x520(10), max: 64, aliases: []string{"organizationName"}, classic: true},
	{name: "organizationIdentifier", id: x520(97), max: 128},
	{name: "businessCategory", id: x520(15), max: 128},
	{name: "OU", id: x520(11), max: 64, aliases: []string{"organizationalUnitName"}, classic: true},
	{name: CN, id: x520(3), max: 64, aliases: []string{"commonName"}, classic: true},
	{name: "GN", id: x520(42), max: 64, aliases: []string{"givenName", "G"}, classic: true},
	{name: "SN", id: x520(4), max: 64, aliases: []string{"surname"}, classic: true},
	{name: "initials", id: x520(43), max: 64},
	{name: "generationQualifier", id: x520(44), max: 64},
	{name: "pseudonym", id: x520(65), max: 128},
	{name: "title", id: x520(12), max: 64, aliases: []string{"T"}, classic: true},
	{name: "description", id: x520(13), max: 256},
	{name: "UID", id: cosine(1), max: 64, aliases: []string{"userId"}, classic: true},
	{name: "serialNumber", id: x520(5), max: 64, classic: true},
	{name: "dnQualifier", id: x520(46), max: 64},
	{name: "unstructuredName", id: pkcs9(2), max: 255, ia5: true},
	{name: "unstructuredAddress", id: pkcs9(8), max: 255},
	{name: Email, id: pkcs9(1), max: 255, aliases: []string{"E", "email"}, ia5: true},
}

// maxOther bounds the value of a type that is known only by its OID.
const maxOther = 256

// Types lists the types that have names, in the usual order.
func Types() (out []string) {
	for _, t := range types {
		out = append(out, t.name)
	}
	return out
}

// TypeNamed returns the one name of a type that is given by any of its names, in any case, or by its OID.
func TypeNamed(name string) (string, error) {
	t, err := lookup(name)
	return t.name, err
}

// Classic reports whether release 0.2.0 knew a type. It wrote them in the usual order whatever was asked for, and servers
// have come to know their clients by those names.
func Classic(typ string) bool {
	i := rank(typ)
	return i < len(types) && types[i].classic
}

func lookup(name string) (attributeType, error) {
	same := func(s string) bool { return strings.EqualFold(s, name) }
	id := parseOID(strings.TrimPrefix(strings.ToLower(name), "oid."))
	for _, t := range types {
		if same(t.name) || slices.ContainsFunc(t.aliases, same) || t.id.Equal(id) {
			return t, nil
		}
	}

	if id == nil {
		return attributeType{}, phrase.Errorf("%q is not a supported subject attribute; allowed: %s",
			refusal.Clip(name), strings.Join(Types(), ", ")+", OID")
	}

	return attributeType{name: id.String(), id: id, max: maxOther}, nil
}

// parseOID returns nil if the text is not an OID.
func parseOID(text string) (id asn1.ObjectIdentifier) {
	for part := range strings.SplitSeq(text, ".") {
		n, err := strconv.ParseUint(part, 10, 30)
		if err != nil {
			return nil
		}
		id = append(id, int(n))
	}

	if len(id) < 2 || len(id) > 32 || id[0] > 2 || id[0] < 2 && id[1] > 39 {
		return nil
	}

	return id
}

func typeWithID(id asn1.ObjectIdentifier) string {
	for _, t := range types {
		if t.id.Equal(id) {
			return t.name
		}
	}
	return id.String()
}

// rank is the place of a type in the usual order; those without a name come last.
func rank(typ string) int {
	if i := slices.IndexFunc(types, func(t attributeType) bool { return t.name == typ }); i >= 0 {
		return i
	}
	return len(types)
}

// Problem says why the attribute cannot be in a certificate, or "".
func (a Attribute) Problem() string {
	t, err := lookup(a.Type)
	if err != nil {
		return err.Error()
	}

	s := a.Value
	switch {
	case t.name == "C" && (s == "" || len(s) > t.max || strings.ContainsFunc(s, func(r rune) bool { return r < 'A' || r > 'Z' })):
		return "it must be two capital letters (ISO 3166-1), such as DE"
	case s == "" || !utf8.ValidString(s) || utf8.RuneCountInString(s) > t.max:
		return fmt.Sprintf("it must have 1 to %d characters in UTF-8", t.max)
	case strings.TrimSpace(s) != s || !norm.NFC.IsNormalString(s):
		return "it has leading or trailing spaces, or is not in normalization form C"
	case strings.ContainsFunc(s, func(r rune) bool {
		return r != ' ' && !unicode.IsGraphic(r) || unicode.In(r, unicode.Cf, unicode.Zl, unicode.Zp)
	}):
		return "it has invisible characters or characters that change the text direction"
	case t.ia5 && strings.ContainsFunc(s, func(r rune) bool { return r > '~' }):
		return "it must be in ASCII"
	case t.name == "dnQualifier" && strings.ContainsFunc(s, func(r rune) bool { return !printable(r) }):
		return "it may have only letters, digits, spaces and the signs of a PrintableString"
	}

	return ""
}

// printable reports whether a PrintableString can have a character (X.680 §41.4).
func printable(r rune) bool {
	return r < utf8.RuneSelf && (unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune(" '()+,-./:=?", r))
}

// OID returns the OID of a type, or nil if [TypeNamed] refuses the name.
func OID(name string) asn1.ObjectIdentifier {
	t, _ := lookup(name)
	return t.id
}

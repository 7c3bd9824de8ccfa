package san

import (
	"crypto/x509"
	"encoding/asn1"
	"regexp"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/internal/refusal"
)

// oidPermanentIdentifier is id-on-permanentIdentifier (RFC 4043 §2).
var oidPermanentIdentifier = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 8, 3}

// maxDevice lets every identifier be a common name too (RFC 5280 appendix A.1).
const maxDevice = 64

// deviceText is narrower than RFC 4043, which allows any text, because lists of names are separated by commas and spaces.
var deviceText = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:+=-]*$`)

// parseDevice checks a permanent identifier as ACME writes it: the value and, after a slash, the OID of its assigner if there is
// one (draft-ietf-acme-device-attest, "Permanent Identifier"). Its case is kept, since values are compared byte for byte.
func parseDevice(s string) (Name, error) {
	value, assigner, assigned := strings.Cut(s, "/")
	valid := len(s) <= maxDevice && deviceText.MatchString(value)
	if valid && assigned {
		valid = isOID(assigner)
	}
	if !valid {
		return Name{}, refusal.New(refusal.BadName, "name",
			"%q is not a device identifier; write up to 64 letters, digits and ._:+=-, like C02XK1JHJG5H", refusal.Clip(s))
	}
	return Name{Device, s}, nil
}

// isOID reports whether a text is an OID in its only spelling.
func isOID(s string) bool {
	id, err := x509.ParseOID(s)
	return err == nil && id.String() == s
}

// readDevice reads a PermanentIdentifier. An identifier without a value, which RFC 4043 takes from the subject, is refused.
func readDevice(der cryptobyte.String) (Name, error) {
	bad := refusal.New(refusal.BadName, "name", "it has a permanent identifier that is malformed or has no value (RFC 4043 §2)")
	var fields, value, assigner cryptobyte.String
	var assigned bool
	if !der.ReadASN1(&fields, cbasn1.SEQUENCE) || !der.Empty() {
		return Name{}, bad
	}
	if !fields.ReadASN1(&value, cbasn1.UTF8String) {
		return Name{}, bad
	}
	if !fields.ReadOptionalASN1(&assigner, &assigned, cbasn1.OBJECT_IDENTIFIER) || !fields.Empty() {
		return Name{}, bad
	}
	if strings.Contains(string(value), "/") { // it would pass for a value with an assigner
		return Name{}, bad
	}
	if !assigned {
		return parseDevice(string(value))
	}

	var id x509.OID
	if len(assigner) > maxDevice || id.UnmarshalBinary(assigner) != nil {
		return Name{}, bad
	}

	return parseDevice(string(value) + "/" + id.String())
}

// addDevice writes the PermanentIdentifier of a name that [Parse] accepted.
func addDevice(b *cryptobyte.Builder, n Name) {
	value, assigner, _ := strings.Cut(n.Value, "/")
	b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(cbasn1.UTF8String, func(b *cryptobyte.Builder) { b.AddBytes([]byte(value)) })
		if id, err := x509.ParseOID(assigner); err == nil {
			der, _ := id.MarshalBinary() // it never fails
			b.AddASN1(cbasn1.OBJECT_IDENTIFIER, func(b *cryptobyte.Builder) { b.AddBytes(der) })
		}
	})
}

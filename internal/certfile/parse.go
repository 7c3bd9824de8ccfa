package certfile

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"unicode/utf8"
)

// Parse reads a certificate as [x509.ParseCertificate] does, and also a certificate whose names have characters that their type does not
// allow, such as _ or @ in a PrintableString: other CAs have issued many, and an administrator who has to revoke such a certificate cannot
// fix it. Its bytes are preserved, so that signatures verify.
func Parse(der []byte) (*x509.Certificate, error) {
	c, err := x509.ParseCertificate(der)
	if err == nil {
		return c, nil
	}

	fixed, names := withLooseStrings(der)
	if !names {
		return nil, err
	}

	c, again := x509.ParseCertificate(fixed)
	if again != nil {
		return nil, err
	}

	// The copy differs in the tags of strings only, so that each part is at the same offset.
	at := func(part []byte) []byte {
		start := cap(c.Raw) - cap(part)
		return der[start : start+len(part)]
	}
	c.RawTBSCertificate, c.RawIssuer, c.RawSubject = at(c.RawTBSCertificate), at(c.RawIssuer), at(c.RawSubject)
	c.Raw = der[:len(c.Raw)]
	return c, nil
}

// ParseAll is [Parse] for concatenated certificates.
func ParseAll(ders []byte) (out []*x509.Certificate, err error) {
	for len(ders) > 0 {
		der := firstElement(ders)
		c, err := Parse(der)
		if err != nil {
			return nil, err
		}
		out = append(out, c)
		ders = ders[len(der):]
	}
	return out, nil
}

// ParseName reads a distinguished name with the same leniency.
func ParseName(der []byte) (name pkix.RDNSequence, err error) {
	_, err = asn1.Unmarshal(looseName(der), &name)
	return name, err
}

func looseName(der []byte) []byte {
	loose := slices.Clone(der)
	loosenStrings(loose, 0)
	return loose
}

// The tags of strings (X.680 §8.4) that Go checks, and of the string type that may hold anything.
const (
	tagUTF8      = 12
	tagNumeric   = 18
	tagPrintable = 19
	tagTeletex   = 20
	tagIA5       = 22
	tagVisible   = 26
)

// tbs is the beginning of a TBSCertificate (RFC 5280 §4.1).
type tbs struct {
	Version   int `asn1:"optional,explicit,default:0,tag:0"`
	Serial    *big.Int
	Algorithm asn1.RawValue
	Issuer    asn1.RawValue
	Validity  asn1.RawValue
	Subject   asn1.RawValue
}

func parseTBSStart(der []byte) (t tbs, err error) {
	var outer, inner asn1.RawValue
	if _, err = asn1.Unmarshal(der, &outer); err == nil {
		_, err = asn1.Unmarshal(outer.Bytes, &inner)
	}
	if err == nil {
		_, err = asn1.Unmarshal(inner.FullBytes, &t)
	}
	return t, err
}

// withLooseStrings copies a certificate and gives the strings in its names a type that allows all characters; false: there
// is none to be changed.
func withLooseStrings(der []byte) (out []byte, changed bool) {
	t, err := parseTBSStart(der)
	if err != nil {
		return nil, false
	}

	out = append([]byte(nil), der...)
	for _, name := range [][]byte{t.Issuer.FullBytes, t.Subject.FullBytes} {
		at := offset(der, name)
		if at < 0 {
			return nil, false
		}
		changed = loosenStrings(out[at:at+len(name)], 0) || changed
	}

	return out, changed
}

// offset finds a part of der that shares its memory.
func offset(der, part []byte) int {
	at := cap(der) - cap(part)
	if len(part) == 0 || at < 0 || at+len(part) > len(der) || &der[at] != &part[0] {
		return -1
	}
	return at
}

// loosenStrings walks a Name: a sequence of sets of type and value pairs.
func loosenStrings(b []byte, deep int) (changed bool) {
	for len(b) > 0 && deep < 5 {
		var v asn1.RawValue
		rest, err := asn1.Unmarshal(b, &v)
		if err != nil {
			return changed
		}

		switch {
		case v.Class == asn1.ClassUniversal && v.IsCompound:
			changed = loosenStrings(b[len(v.FullBytes)-len(v.Bytes):len(v.FullBytes)], deep+1) || changed
		case v.Class == asn1.ClassUniversal && !validString(v.Tag, v.Bytes):
			b[0], changed = tagTeletex, true
			if utf8.Valid(v.Bytes) {
				b[0] = tagUTF8
			}
		}

		b = rest
	}

	return changed
}

// validString reports whether a string has only characters that its type allows, as crypto/x509 checks it.
func validString(tag int, text []byte) bool {
	switch tag {
	case tagUTF8:
		return utf8.Valid(text)
	case tagVisible: // crypto/x509 does not know it
		return false
	case tagIA5:
		return !slices.ContainsFunc(text, func(c byte) bool { return c >= 0x80 })
	case tagNumeric:
		return !slices.ContainsFunc(text, func(c byte) bool { return c != ' ' && (c < '0' || c > '9') })
	case tagPrintable: // with * and &, which Go accepts
		return !slices.ContainsFunc(text, func(c byte) bool {
			return !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte(" '()+,-./:=?*&", c) >= 0)
		})
	}

	return true
}

// Identify identifies an unparsable certificate as far as its bytes allow, so that it can be found among thousands.
func Identify(der []byte) string {
	t, err := parseTBSStart(der)
	if err != nil {
		return "it is not a DER certificate"
	}
	sign := ""
	if t.Serial.Sign() < 0 {
		sign = "-"
	}
	return fmt.Sprintf("serial %s%x", sign, new(big.Int).Abs(t.Serial))
}

// HasNegativeSerial reports whether a certificate has a serial that no CRL can name. Its octets equal the octets of another serial.
func HasNegativeSerial(der []byte) bool {
	t, err := parseTBSStart(der)
	return err == nil && t.Serial.Sign() <= 0
}

// PoolOf makes a pool of the certificates that can be read: an unreadable certificate is no reason to reject the rest.
func PoolOf(ders [][]byte) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, der := range ders {
		if cert, err := Parse(der); err == nil {
			pool.AddCert(cert)
		}
	}
	return pool
}

// CommonName returns the [CommonNames] of a certificate's subject; "" if it has none, or cannot be read.
func CommonName(der []byte) string {
	t, err := parseTBSStart(der)
	if err != nil {
		return ""
	}
	rdns, err := ParseName(t.Subject.FullBytes)
	if err != nil {
		return ""
	}

	var name pkix.Name
	name.FillFromRDNSequence(&rdns)
	return CommonNames(name)
}

// CommonNames lists every CN of a parsed name, in its order and with commas: some servers read the first, others the last.
func CommonNames(name pkix.Name) string {
	var all []string
	for _, a := range name.Names {
		if text, ok := a.Value.(string); ok && a.Type.Equal(asn1.ObjectIdentifier{2, 5, 4, 3}) {
			all = append(all, text)
		}
	}
	return strings.Join(all, ", ")
}

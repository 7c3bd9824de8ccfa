package certpath

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/internal/certfile"
)

const emptyName = "\x30\x00"

// directoryName is a distinguished name.
type directoryName struct {
	der  []byte
	rdns pkix.RDNSequence
}

func parseName(der []byte) (directoryName, error) {
	if len(der) == 0 {
		der = []byte(emptyName)
	}
	rdns, err := certfile.ParseName(der)

	// OpenSSL ignores an empty RDN when it compares names.
	rdns = slices.DeleteFunc(rdns, func(rdn pkix.RelativeDistinguishedNameSET) bool { return len(rdn) == 0 })
	return directoryName{der, rdns}, err
}

func (n directoryName) String() string { return n.rdns.String() }

// within reports whether a name begins with another (RFC 5280 §7.1).
func (n directoryName) within(base directoryName) bool {
	return len(n.rdns) >= len(base.rdns) && slices.EqualFunc(n.rdns[:len(base.rdns)], base.rdns,
		func(a, b pkix.RelativeDistinguishedNameSET) bool { return slices.Equal(canonical(a), canonical(b)) })
}

// canonical returns the attributes of an RDN as OpenSSL compares them: without regard to string type, runs of white space, and the
// case of ASCII letters.
func canonical(rdn pkix.RelativeDistinguishedNameSET) (out []string) {
	lower := func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}

	for _, a := range rdn {
		words := strings.FieldsFunc(fmt.Sprint(a.Value), func(r rune) bool { return strings.ContainsRune(" \t\r\n\v\f", r) })
		out = append(out, a.Type.String()+"="+strings.Map(lower, strings.Join(words, " ")))
	}

	slices.Sort(out)
	return out
}

// values returns the texts of all attributes of a type.
func (n directoryName) values(id asn1.ObjectIdentifier) (out []string) {
	for _, a := range slices.Concat(n.rdns...) {
		if a.Type.Equal(id) {
			out = append(out, fmt.Sprint(a.Value))
		}
	}
	return out
}

// SameName reports whether two distinguished names, DER, are equal for a verifier.
func SameName(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	x, errA := parseName(a)
	y, errB := parseName(b)
	if errors.Join(errA, errB) != nil {
		return false
	}
	return len(x.rdns) == len(y.rdns) && x.within(y)
}

// WithPlainNames returns a copy of a certificate or CRL for the linter, in which the issuer, the subject or both are replaced
// with faultless names. A name that another CA chose must be repeated byte for byte, even if a lint objects to it.
func WithPlainNames(der []byte, issuer, subject bool) []byte {
	if !issuer && !subject {
		return der
	}

	in := cryptobyte.String(der)
	var signed, tbs cryptobyte.String
	if !in.ReadASN1(&signed, cbasn1.SEQUENCE) || !signed.ReadASN1(&tbs, cbasn1.SEQUENCE) {
		return der
	}

	var fields []byte
	var field cryptobyte.String
	var tag cbasn1.Tag

	// The fields that are a SEQUENCE are the algorithm, the issuer, and in a certificate the validity and the subject. The names
	// become CN=Issuer and CN=Subject.
	sequences := 0
	for tbs.ReadAnyASN1Element(&field, &tag) {
		if tag == cbasn1.SEQUENCE {
			sequences++
			if sequences == 2 && issuer {
				field = []byte("\x30\x11\x31\x0f\x30\x0d\x06\x03\x55\x04\x03\x13\x06Issuer")
			}
			if sequences == 4 && subject {
				field = []byte("\x30\x12\x31\x10\x30\x0e\x06\x03\x55\x04\x03\x13\x07Subject")
			}
		}

		fields = append(fields, field...)
	}

	var b cryptobyte.Builder
	b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) { b.AddBytes(fields) })
		b.AddBytes(signed)
	})
	return b.BytesOrPanic()
}

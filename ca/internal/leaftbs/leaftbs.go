// Package leaftbs encodes the TBSCertificate of an end entity (RFC 5280 §4.1). The result is byte for byte that of crypto/x509,
// which takes ten times as long because it uses reflection. Package ca does not rely on that: it reads the result back with
// crypto/x509, and lints it.
package leaftbs

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"
)

// algorithms are the AlgorithmIdentifiers of RFC 5758 §3.2, RFC 4055 §5 and RFC 9881 §2.
var algorithms = map[x509.SignatureAlgorithm]string{
	x509.ECDSAWithSHA256: "\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02",
	x509.ECDSAWithSHA384: "\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03",
	x509.ECDSAWithSHA512: "\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x04",
	x509.SHA256WithRSA:   "\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b\x05\x00",
	x509.SHA384WithRSA:   "\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0c\x05\x00",
	x509.SHA512WithRSA:   "\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0d\x05\x00",
	x509.MLDSA44:         "\x30\x0b\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x11",
	x509.MLDSA65:         "\x30\x0b\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x12",
	x509.MLDSA87:         "\x30\x0b\x06\x09\x60\x86\x48\x01\x65\x03\x04\x03\x13",
}

var (
	oidSubjectKeyID     = asn1.ObjectIdentifier{2, 5, 29, 14}
	oidKeyUsage         = asn1.ObjectIdentifier{2, 5, 29, 15}
	oidSubjectAltName   = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidBasicConstraints = asn1.ObjectIdentifier{2, 5, 29, 19}
	oidCRLPoints        = asn1.ObjectIdentifier{2, 5, 29, 31}
	oidAuthorityKeyID   = asn1.ObjectIdentifier{2, 5, 29, 35}
	oidExtKeyUsage      = asn1.ObjectIdentifier{2, 5, 29, 37}
	oidAuthorityAccess  = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 1}
	oidOCSP             = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1}
	oidCAIssuers        = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 2}
)

// The kinds of a GeneralName (RFC 5280 §4.2.1.6).
var (
	tagEmail = cbasn1.Tag(1).ContextSpecific()
	tagDNS   = cbasn1.Tag(2).ContextSpecific()
	tagURI   = cbasn1.Tag(6).ContextSpecific()
	tagIP    = cbasn1.Tag(7).ContextSpecific()
)

var noName = []byte{0x30, 0}

type builder = cryptobyte.Builder

// Encode returns the TBSCertificate for an issuer's name and a SubjectPublicKeyInfo, both DER. Of the template it reads the
// serial, signature algorithm, validity, RawSubject, usages, key identifiers, alternative names, the URLs of OCSP, issuer and
// CRL, and ExtraExtensions. The basic constraints always say that it is not a CA.
func Encode(t *x509.Certificate, issuer, spki []byte) ([]byte, error) {
	algorithm, known := algorithms[t.SignatureAlgorithm]
	if !known {
		return nil, fmt.Errorf("no identifier for the signature algorithm %v", t.SignatureAlgorithm)
	}

	subject := t.RawSubject
	if len(subject) == 0 {
		subject = noName
	}

	b := cryptobyte.NewBuilder(make([]byte, 0, 1024))
	b.AddASN1(cbasn1.SEQUENCE, func(b *builder) {
		b.AddASN1(explicit(0), func(b *builder) { b.AddASN1Int64(2) }) // version 3
		b.AddASN1BigInt(t.SerialNumber)
		b.AddBytes([]byte(algorithm))
		b.AddBytes(issuer)
		b.AddASN1(cbasn1.SEQUENCE, func(b *builder) {
			addTime(b, t.NotBefore.UTC())
			addTime(b, t.NotAfter.UTC())
		})

		b.AddBytes(subject)
		b.AddBytes(spki)
		b.AddASN1(explicit(3), func(b *builder) {
			b.AddASN1(cbasn1.SEQUENCE, func(b *builder) { addExtensions(b, t, bytes.Equal(subject, noName)) })
		})
	})

	return b.Bytes()
}

func explicit(n cbasn1.Tag) cbasn1.Tag { return n.ContextSpecific().Constructed() }

// addTime writes a UTCTime for the years 1950 to 2049, and a GeneralizedTime for all others (RFC 5280 §4.1.2.5).
func addTime(b *builder, t time.Time) {
	if t.Year() >= 1950 && t.Year() < 2050 {
		b.AddASN1UTCTime(t)
		return
	}
	b.AddASN1GeneralizedTime(t)
}

// addExtensions writes the standard extensions, unless an extra one replaces them, and then the extra ones.
func addExtensions(b *builder, t *x509.Certificate, noSubject bool) {
	add := func(id asn1.ObjectIdentifier, critical bool, value func(*builder, *x509.Certificate)) {
		if !slices.ContainsFunc(t.ExtraExtensions, func(e pkix.Extension) bool { return e.Id.Equal(id) }) {
			addExtension(b, id, critical, func(b *builder) { value(b, t) })
		}
	}

	// The order is that of crypto/x509. subjectAltName is critical if the subject is empty (RFC 5280 §4.2.1.6).
	if t.KeyUsage != 0 {
		add(oidKeyUsage, true, keyUsage)
	}
	if len(t.ExtKeyUsage)+len(t.UnknownExtKeyUsage) > 0 {
		add(oidExtKeyUsage, false, extKeyUsage)
	}

	add(oidBasicConstraints, true, notCA)
	if len(t.SubjectKeyId) > 0 {
		add(oidSubjectKeyID, false, subjectKeyID)
	}
	if len(t.AuthorityKeyId) > 0 {
		add(oidAuthorityKeyID, false, authorityKeyID)
	}

	if len(t.OCSPServer)+len(t.IssuingCertificateURL) > 0 {
		add(oidAuthorityAccess, false, authorityAccess)
	}
	if len(t.DNSNames)+len(t.EmailAddresses)+len(t.IPAddresses)+len(t.URIs) > 0 {
		add(oidSubjectAltName, noSubject, alternativeNames)
	}
	if len(t.CRLDistributionPoints) > 0 {
		add(oidCRLPoints, false, crlPoints)
	}

	for _, e := range t.ExtraExtensions {
		addExtension(b, e.Id, e.Critical, func(b *builder) { b.AddBytes(e.Value) })
	}
}

func addExtension(b *builder, id asn1.ObjectIdentifier, critical bool, value cryptobyte.BuilderContinuation) {
	b.AddASN1(cbasn1.SEQUENCE, func(b *builder) {
		b.AddASN1ObjectIdentifier(id)
		if critical {
			b.AddASN1Boolean(true)
		}
		b.AddASN1(cbasn1.OCTET_STRING, value)
	})
}

// keyUsage writes a named bit list, which has no trailing zeros (X.690 §11.2.2).
func keyUsage(b *builder, t *x509.Certificate) {
	// ASN.1 numbers bits from the most significant one, and crypto/x509 from the least. The first byte counts the unused bits.
	named := bits.Reverse16(uint16(t.KeyUsage))
	b.AddASN1(cbasn1.BIT_STRING, func(b *builder) {
		b.AddUint8(uint8(bits.TrailingZeros16(named) % 8))
		b.AddUint8(uint8(named >> 8))
		if uint8(named) != 0 {
			b.AddUint8(uint8(named))
		}
	})
}

func extKeyUsage(b *builder, t *x509.Certificate) {
	b.AddASN1(cbasn1.SEQUENCE, func(b *builder) {
		for _, usage := range t.ExtKeyUsage {
			id, err := usage.OID().MarshalBinary()
			if err != nil {
				b.SetError(err)
			}
			addTagged(b, cbasn1.OBJECT_IDENTIFIER, id)
		}

		for _, id := range t.UnknownExtKeyUsage {
			b.AddASN1ObjectIdentifier(id)
		}
	})
}

func notCA(b *builder, _ *x509.Certificate) { addTagged(b, cbasn1.SEQUENCE, nil) }

func subjectKeyID(b *builder, t *x509.Certificate) { b.AddASN1OctetString(t.SubjectKeyId) }

func authorityKeyID(b *builder, t *x509.Certificate) {
	b.AddASN1(cbasn1.SEQUENCE, func(b *builder) { addTagged(b, cbasn1.Tag(0).ContextSpecific(), t.AuthorityKeyId) })
}

func authorityAccess(b *builder, t *x509.Certificate) {
	add := func(b *builder, method asn1.ObjectIdentifier, urls []string) {
		for _, url := range urls {
			b.AddASN1(cbasn1.SEQUENCE, func(b *builder) {
				b.AddASN1ObjectIdentifier(method)
				addTagged(b, tagURI, []byte(url))
			})
		}
	}

	b.AddASN1(cbasn1.SEQUENCE, func(b *builder) {
		add(b, oidOCSP, t.OCSPServer)
		add(b, oidCAIssuers, t.IssuingCertificateURL)
	})
}

func alternativeNames(b *builder, t *x509.Certificate) {
	b.AddASN1(cbasn1.SEQUENCE, func(b *builder) {
		for _, name := range t.DNSNames {
			addIA5(b, tagDNS, name)
		}
		for _, address := range t.EmailAddresses {
			addIA5(b, tagEmail, address)
		}

		for _, ip := range t.IPAddresses {
			if short := ip.To4(); short != nil {
				ip = short
			}
			addTagged(b, tagIP, ip)
		}

		for _, uri := range t.URIs {
			addIA5(b, tagURI, uri.String())
		}
	})
}

// crlPoints gives each URL a DistributionPoint with a fullName (RFC 5280 §4.2.1.13).
func crlPoints(b *builder, t *x509.Certificate) {
	b.AddASN1(cbasn1.SEQUENCE, func(b *builder) {
		for _, url := range t.CRLDistributionPoints {
			b.AddASN1(cbasn1.SEQUENCE, func(b *builder) {
				b.AddASN1(explicit(0), func(b *builder) {
					b.AddASN1(explicit(0), func(b *builder) { addTagged(b, tagURI, []byte(url)) })
				})
			})
		}
	})
}

func addIA5(b *builder, tag cbasn1.Tag, text string) {
	if strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		b.SetError(fmt.Errorf("%q cannot be encoded as an IA5String", text))
	}
	addTagged(b, tag, []byte(text))
}

func addTagged(b *builder, tag cbasn1.Tag, content []byte) {
	b.AddASN1(tag, func(b *builder) { b.AddBytes(content) })
}

// Package pkcs7 writes certificate chains in the form that Windows and Java import.
package pkcs7

import (
	"bytes"
	"encoding/asn1"
	"fmt"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"
)

var (
	oidData       = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidSignedData = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 2}
)

// CertsOnly puts DER certificates into one file: a SignedData without content and without
// signers (RFC 5652 §5.1, RFC 8551 §3.8), which Windows and Java import as a chain.
func CertsOnly(ders ...[]byte) ([]byte, error) {
	return InOrder(slices.SortedFunc(slices.Values(ders), bytes.Compare)...) // DER orders a SET OF (X.690 §11.6)
}

// InOrder is [CertsOnly] for devices that go by the position of a certificate. It keeps the given order, so the result may not be
// DER.
func InOrder(set ...[]byte) ([]byte, error) {
	var b cryptobyte.Builder
	b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1ObjectIdentifier(oidSignedData)
		b.AddASN1(cbasn1.Tag(0).ContextSpecific().Constructed(), func(b *cryptobyte.Builder) {
			b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
				b.AddASN1Int64(1)
				b.AddASN1(cbasn1.SET, func(*cryptobyte.Builder) {}) // digest algorithms
				b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) { b.AddASN1ObjectIdentifier(oidData) })
				b.AddASN1(cbasn1.Tag(0).ContextSpecific().Constructed(), func(b *cryptobyte.Builder) {
					for _, der := range set {
						b.AddBytes(der)
					}
				})
				b.AddASN1(cbasn1.SET, func(*cryptobyte.Builder) {}) // signers
			})
		})
	})

	out, err := b.Bytes()
	if err != nil {
		return nil, fmt.Errorf("encoding PKCS#7: %w", err)
	}

	return out, nil
}

package certfile

import (
	"crypto/x509"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"
)

// ParseCRL reads a CRL as [x509.ParseRevocationList] does, and also a CRL of version 1, as openssl ca writes without a CRL number, or with
// an issuer's name like the names accepted by [Parse]. Its bytes are preserved, so that its signature verifies.
func ParseCRL(der []byte) (*x509.RevocationList, error) {
	l, err := x509.ParseRevocationList(der)
	if err == nil {
		return l, nil
	}

	in := cryptobyte.String(der)
	var signed, tbs, algorithm, issuer cryptobyte.String
	if !in.ReadASN1(&signed, cbasn1.SEQUENCE) || !signed.ReadASN1Element(&tbs, cbasn1.SEQUENCE) {
		return nil, err
	}

	fields := tbs
	version := 1
	if !fields.ReadASN1(&fields, cbasn1.SEQUENCE) || fields.PeekASN1Tag(cbasn1.INTEGER) && !fields.ReadASN1Integer(&version) ||
		!fields.ReadASN1Element(&algorithm, cbasn1.SEQUENCE) || !fields.ReadASN1Element(&issuer, cbasn1.SEQUENCE) {
		return nil, err
	}

	var b cryptobyte.Builder
	b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1Int64(int64(version))
			b.AddBytes(algorithm)
			b.AddBytes(looseName(issuer))
			b.AddBytes(fields)
		})
		b.AddBytes(signed)
	})

	l, err = x509.ParseRevocationList(b.BytesOrPanic())
	if err != nil {
		return nil, err
	}
	l.Raw, l.RawTBSRevocationList, l.RawIssuer = der[:len(der)-len(in)], tbs, issuer
	return l, nil
}

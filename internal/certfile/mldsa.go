package certfile

import (
	"crypto/mldsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
)

// HasMLDSA reports whether a certificate has an ML-DSA key, which older clients cannot read.
func HasMLDSA(der []byte) bool {
	c, err := Parse(der)
	return err == nil && c.PublicKeyAlgorithm == x509.MLDSA
}

// SeedOnly rewrites an ML-DSA key in PKCS #8 that has both its seed and its expanded form (RFC 9881 §6), as OpenSSL writes it, to
// the seed alone, which is all that crypto/x509 reads. Anything else is returned as it is.
func SeedOnly(der []byte) []byte {
	var info struct {
		Version   int
		Algorithm pkix.AlgorithmIdentifier
		Key       []byte
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil {
		return der
	}

	var both struct{ Seed, Expanded []byte }
	if _, err := asn1.Unmarshal(info.Key, &both); err != nil || len(both.Seed) != mldsa.PrivateKeySize {
		return der
	}
	info.Key = append([]byte{0x80, mldsa.PrivateKeySize}, both.Seed...) // [0] IMPLICIT OCTET STRING
	short, err := asn1.Marshal(info)
	if err != nil {
		return der
	}

	key, _ := x509.ParsePKCS8PrivateKey(short)
	if _, ok := key.(*mldsa.PrivateKey); !ok {
		return der
	}

	return short
}

package cms

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/mldsa"
	"crypto/rsa"
	"encoding/asn1"
	"errors"
	"fmt"

	"chancery/formats"
)

// hashes are the hashes of package formats by their OIDs (RFC 5754 §2).
var hashes = []struct {
	oid  asn1.ObjectIdentifier
	hash crypto.Hash
}{
	{asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, 1}, crypto.SHA256},
	{asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, 2}, crypto.SHA384},
	{asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, 3}, crypto.SHA512},
}

// HashOID names a hash function in ASN.1; nil if it is not one of [formats.Hashes].
func HashOID(h crypto.Hash) asn1.ObjectIdentifier {
	for _, known := range hashes {
		if known.hash == h {
			return known.oid
		}
	}
	return nil
}

// HashOf is the inverse of [HashOID]. Errors: formats.ErrUnsupported.
func HashOf(oid asn1.ObjectIdentifier) (crypto.Hash, error) {
	for _, known := range hashes {
		if known.oid.Equal(oid) {
			return known.hash, nil
		}
	}
	return 0, fmt.Errorf("%w: hash function %v; only SHA-256, SHA-384 and SHA-512 are accepted", formats.ErrUnsupported, oid)
}

// scheme is a way of signing: a digest, or with ML-DSA the message itself.
type scheme int

const (
	pkcs1 scheme = iota + 1
	pss
	ecdsaASN1
	mldsa44
	mldsa65
	mldsa87
)

// schemes are the signature algorithms that are accepted. Algorithms that name a hash must name the signer's hash; the first algorithm of a
// scheme and hash is written.
var schemes = []struct {
	oid    asn1.ObjectIdentifier
	scheme scheme
	hash   crypto.Hash // 0: whatever digestAlgorithm says
}{
	{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 1}, pkcs1, 0}, // rsaEncryption (RFC 3370 §3.2)
	{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 11}, pkcs1, crypto.SHA256},
	{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 12}, pkcs1, crypto.SHA384},
	{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 13}, pkcs1, crypto.SHA512},
	{asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 10}, pss, 0}, // RFC 4056
	{asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}, ecdsaASN1, crypto.SHA256},
	{asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 3}, ecdsaASN1, crypto.SHA384},
	{asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 4}, ecdsaASN1, crypto.SHA512},
	{asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}, ecdsaASN1, 0}, // id-ecPublicKey, as some tools write

	{asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 3, 17}, mldsa44, 0}, // RFC 9882 §2
	{asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 3, 18}, mldsa65, 0},
	{asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 3, 19}, mldsa87, 0},
}

func schemeOf(oid asn1.ObjectIdentifier, h crypto.Hash) (scheme, error) {
	for _, s := range schemes {
		if s.oid.Equal(oid) && (s.hash == 0 || s.hash == h) {
			return s.scheme, nil
		}
	}
	return 0, fmt.Errorf("%w: signature algorithm %v with %v; ML-DSA is supported, and RSA and ECDSA with the hash of the digest",
		formats.ErrUnsupported, oid, h)
}

// schemeFor is how a key of ours signs a digest.
func schemeFor(pub crypto.PublicKey) (scheme, error) {
	switch pub.(type) {
	case *rsa.PublicKey:
		return pkcs1, nil
	case *ecdsa.PublicKey:
		return ecdsaASN1, nil
	}
	return 0, fmt.Errorf("%w: key of type %T; use RSA or ECDSA", formats.ErrUnsupported, pub)
}

func (s scheme) oid(h crypto.Hash) asn1.ObjectIdentifier {
	for _, known := range schemes {
		if known.scheme == s && (known.hash == 0 || known.hash == h) {
			return known.oid
		}
	}
	return nil
}

var errSignature = errors.New("the signature does not verify with its certificate")

// verify checks a signature over a digest. ML-DSA takes the signed attributes in its place, with an empty context (RFC 9882 §3.2).
func (s scheme) verify(pub crypto.PublicKey, h crypto.Hash, digest, signature []byte) error {
	ok := false
	switch key := pub.(type) {
	case *rsa.PublicKey:
		if key.E > maxExponent {
			if s == pss {
				return errExponent
			}
			ok = s == pkcs1 && verifyLarge(key, h, digest, signature)
			break
		}
		ok = s == pkcs1 && rsa.VerifyPKCS1v15(key, h, digest, signature) == nil ||
			s == pss && rsa.VerifyPSS(key, h, digest, signature, nil) == nil
	case *ecdsa.PublicKey:
		ok = s == ecdsaASN1 && ecdsa.VerifyASN1(key, digest, signature)
	case *mldsa.PublicKey:
		ok = s == mldsaSchemes[key.Parameters()] && mldsa.Verify(key, digest, signature, nil) == nil
	}
	if !ok {
		return errSignature
	}

	return nil
}

// IsRSA distinguishes signatures with RSA from signatures with ECDSA; some formats name files by it.
func (s *SignedData) IsRSA() bool { return s.scheme == pkcs1 || s.scheme == pss }

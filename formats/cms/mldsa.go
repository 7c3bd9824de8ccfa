package cms

import (
	"crypto"
	"crypto/mldsa"
	"encoding/asn1"
	"fmt"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
)

// MLDSAHash is the digest algorithm that suits every parameter set, and that every verifier must support (RFC 9882 §3.3).
const MLDSAHash = crypto.SHA512

// mldsaSchemes has the scheme of each parameter set.
var mldsaSchemes = map[mldsa.Parameters]scheme{mldsa.MLDSA44(): mldsa44, mldsa.MLDSA65(): mldsa65, mldsa.MLDSA87(): mldsa87}

// weakestHashes has the weakest digest algorithm that suits each (RFC 9882 §3.3, table 1).
var weakestHashes = map[scheme]crypto.Hash{mldsa44: crypto.SHA256, mldsa65: crypto.SHA384, mldsa87: crypto.SHA512}

func (s scheme) isMLDSA() bool { return weakestHashes[s] != 0 }

// CheckMLDSAHash refuses a digest algorithm that would weaken the signatures of a key. Verification does not call it: SHA-256
// is accepted from every other signer too. Errors: formats.ErrStatement.
func CheckMLDSAHash(key *mldsa.PublicKey, hash crypto.Hash) error {
	if HashOID(hash) == nil || hash.Size() < weakestHashes[mldsaSchemes[key.Parameters()]].Size() {
		return fmt.Errorf("%w: %v is too weak for %v (RFC 9882 §3.3); hash the file with %s",
			formats.ErrStatement, hash, key.Parameters(), formats.HashName(MLDSAHash))
	}
	return nil
}

// oidProtection is id-aa-CMSAlgorithmProtection (RFC 6211 §2), which RFC 9882 §4 recommends.
var oidProtection = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 52}

// addProtection writes CMSAlgorithmProtection.
func addProtection(b *cryptobyte.Builder, s scheme, hash crypto.Hash) {
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		addAlgorithm(b, HashOID(hash), false)
		b.AddASN1(explicit1, func(b *cryptobyte.Builder) { b.AddASN1ObjectIdentifier(s.oid(hash)) })
	})
}

// checkProtection compares CMSAlgorithmProtection, if there is one, with the algorithms of the SignerInfo (RFC 6211 §3.1).
func (s *SignedData) checkProtection() error {
	value, ok, err := s.singleValue(oidProtection)
	if !ok || err != nil {
		return err
	}

	var body, digest, signature cryptobyte.String
	var digestOID, schemeOID asn1.ObjectIdentifier
	if !value.ReadASN1(&body, tag.SEQUENCE) || !body.ReadASN1(&digest, tag.SEQUENCE) || !digest.ReadASN1ObjectIdentifier(&digestOID) ||
		!body.ReadASN1(&signature, explicit1) || !signature.ReadASN1ObjectIdentifier(&schemeOID) || !body.Empty() {
		return malformed("CMSAlgorithmProtection cannot be read (RFC 6211 §2)")
	}
	if !digestOID.Equal(HashOID(s.Hash)) || !schemeOID.Equal(s.scheme.oid(s.Hash)) {
		return tampered("signed attributes name other algorithms than the signature")
	}

	return nil
}

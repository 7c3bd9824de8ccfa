package attest

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"

	"github.com/google/go-tpm/tpm2"
	"golang.org/x/crypto/cryptobyte"
)

// akAlgorithms are the signatures of an AK, by their numbers in COSE (RFC 9053 §2.1, RFC 8812 §2).
var akAlgorithms = map[int64]x509.SignatureAlgorithm{
	-7:     x509.ECDSAWithSHA256,
	-257:   x509.SHA256WithRSA,
	algRS1: x509.SHA1WithRSA,
}

// algRS1 is RSA with SHA-1, with which the AKs of many Windows machines sign. Officers must allow it: an AK also signs data of its holder,
// who could make that data collide with a certInfo.
const algRS1 = -65535

// maxSHA1CertInfo is the size of a result of TPM2_Certify whose names and qualifying data all have SHA-512 (TPMS_ATTEST in TPM
// 2.0 Part 2). A collision is made with blocks of freely chosen bytes, so a certInfo gets no more room than it needs.
const maxSHA1CertInfo = 4 + 2 + (2 + 66) + (2 + 66) + 17 + 8 + 2*(2+66)

func (s *tpmStatement) checkSignature(ak *x509.Certificate, allowSHA1 bool) error {
	algorithm, known := akAlgorithms[s.Algorithm]
	switch {
	case !known:
		return fmt.Errorf("alg %d of the attestation is not supported; use an AK that signs with ES256 (-7) or RS256 (-257)", s.Algorithm)
	case s.Algorithm == algRS1 && !allowSHA1:
		return errors.New("the AK signs with SHA-1; use one that signs with SHA-256, or have officers set attestation.allow_sha1")
	case s.Algorithm == algRS1 && len(s.CertInfo) > maxSHA1CertInfo:
		return errors.New("certInfo is not a result of TPM2_Certify; update the client")
	}

	if err := ak.CheckSignature(algorithm, s.CertInfo, bareSignature(s.Signature)); err != nil {
		return errors.New("certInfo is not signed by the key of the AK certificate; send the certificate of the AK that certified the key")
	}
	return nil
}

// bareSignature converts a TPMT_SIGNATURE (TPM 2.0 Part 2 §11.3.4), which WebAuthn §8.3 prescribes, to the form of X.509.
// Anything else is returned unchanged: authenticators send that form already, and go-webauthn expects it.
func bareSignature(sig []byte) []byte {
	in := cryptobyte.String(sig)
	var scheme, hash uint16
	var first, second cryptobyte.String
	hasHeader := in.ReadUint16(&scheme) && in.ReadUint16(&hash)
	if !hasHeader || !in.ReadUint16LengthPrefixed(&first) {
		return sig
	}

	// RSA has one value, and ECDSA has r and s. The hash is ignored: alg decides how the signature is verified.
	switch tpm2.TPMAlgID(scheme) {
	case tpm2.TPMAlgRSASSA:
		if in.Empty() {
			return first
		}
	case tpm2.TPMAlgECDSA:
		if in.ReadUint16LengthPrefixed(&second) && in.Empty() {
			der, _ := asn1.Marshal([]*big.Int{new(big.Int).SetBytes(first), new(big.Int).SetBytes(second)}) // integers always encode
			return der
		}
	}

	return sig
}

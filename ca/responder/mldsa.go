package responder

import (
	"bytes"
	"crypto/mldsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"

	"chancery/hsmstore/protocol/keyalg"
)

// x/crypto/ocsp cannot verify an ML-DSA signature. So this file verifies it, and has that package read only the content.

// basicResponse is a BasicOCSPResponse (RFC 6960 §4.2.1).
type basicResponse struct {
	TBS          asn1.RawValue
	Algorithm    asn1.RawValue
	Signature    asn1.BitString
	Certificates []asn1.RawValue `asn1:"explicit,tag:0,optional"`
}

// withMLDSAResponder parses a response whose responder has an ML-DSA key. For any other response the certificate is nil.
func withMLDSAResponder(der []byte) (r basicResponse, by *x509.Certificate) {
	if len(der) < mldsa.MLDSA44SignatureSize+mldsa.MLDSA44PublicKeySize {
		return r, nil
	}

	var outer struct {
		Status asn1.Enumerated
		Bytes  struct {
			Type  asn1.ObjectIdentifier
			Basic []byte
		} `asn1:"explicit,tag:0"`
	}
	if _, err := asn1.Unmarshal(der, &outer); err != nil {
		return r, nil
	}

	if _, err := asn1.Unmarshal(outer.Bytes.Basic, &r); err != nil {
		return r, nil
	}
	if len(r.Certificates) != 1 {
		return r, nil
	}

	by, err := x509.ParseCertificate(r.Certificates[0].FullBytes)
	if err != nil {
		return r, nil
	}
	if by.PublicKeyAlgorithm != x509.MLDSA {
		return r, nil
	}

	return r, by
}

// readBackMLDSA is [ocspData.readBack] for such a response. der is all of it.
func (d ocspData) readBackMLDSA(der []byte, r basicResponse, by, issuer *x509.Certificate) error {
	key := by.PublicKey.(*mldsa.PublicKey)
	alg, err := keyalg.ByName(key.Parameters().String())
	if err != nil {
		return err
	}

	// Encoding the parts again shows that the response names the key's algorithm, and has nothing besides them.
	again, err := assembleOCSP(r.TBS.FullBytes, alg.Identifier, r.Signature.Bytes, by.Raw)
	canonical := err == nil && bytes.Equal(again, der)
	if !canonical || !alg.Verify(key, r.TBS.FullBytes, r.Signature.Bytes) {
		return errors.New("reading it back: it is not what the responder's key signed")
	}

	if issuer != nil {
		if err := issuer.CheckSignature(by.SignatureAlgorithm, by.RawTBSCertificate, by.Signature); err != nil {
			return fmt.Errorf("reading it back: the responder's certificate: %w", err)
		}
	}

	// Without a certificate in the response, x/crypto/ocsp does not try to verify it.
	bare, err := assembleOCSP(r.TBS.FullBytes, alg.Identifier, r.Signature.Bytes, nil)
	if err != nil {
		return err
	}

	_, err = d.readContent(bare, nil)
	return err
}

package cms

import (
	"crypto"
	"crypto/sha1"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"testing"

	"golang.org/x/crypto/cryptobyte"

	"chancery/formats"
	"chancery/test/kit/expect"
)

func TestSigningCertificateV1RefusesAnotherCertificate(t *testing.T) {
	hash := sha1.Sum([]byte("the signer's"))
	value, err := asn1.Marshal([][][][]byte{{{hash[:]}}}) // SigningCertificate, certs, ESSCertID (RFC 2634 §5.4)
	expect.ErrorIs(t, "Marshal", err, nil)

	for raw, reason := range map[string]string{"the signer's": "", "another": "bound to another certificate"} {
		s := SignedData{Chain: []*x509.Certificate{{Raw: []byte(raw)}}, attributes: []attribute{{oidCertificateV1, [][]byte{value}}}}
		_, err := s.checkBinding()
		expect.Outcome(t, raw+" certificate", err, reason)
	}
}

func TestSignatureWithoutAttributesNeedsAFormatThatAllowsIt(t *testing.T) {
	for name, change := range map[string]func(*SignedData, *formats.CMS){
		"a format that needs attributes": func(_ *SignedData, f *formats.CMS) { f.Bare = false },
		"another hash":                   func(s *SignedData, _ *formats.CMS) { s.Hash = crypto.SHA384 },
		"ML-DSA":                         func(s *SignedData, _ *formats.CMS) { s.scheme = mldsa44 },
	} {
		s := &SignedData{Hash: crypto.SHA256, scheme: pss}
		frame := &formats.CMS{Bare: true, Digest: make([]byte, 32)}
		_, err := s.covered(frame)
		expect.ErrorIs(t, "the unchanged signature", err, nil)

		change(s, frame)
		_, err = s.covered(frame)
		expect.Error(t, name, err, "has no signed attributes")
	}
}

func TestAlgorithmProtectionRefusesAnotherHash(t *testing.T) {
	var b cryptobyte.Builder
	addProtection(&b, mldsa44, crypto.SHA512)

	for hash, reason := range map[crypto.Hash]string{crypto.SHA512: "", crypto.SHA256: "name other algorithms"} {
		s := SignedData{Hash: hash, scheme: mldsa44, attributes: []attribute{{oidProtection, [][]byte{b.BytesOrPanic()}}}}
		expect.Outcome(t, hash.String(), s.checkProtection(), reason)
	}
}

func TestSignedDigestMustBeAnOctetString(t *testing.T) {
	contentType, err := asn1.Marshal(OIDData)
	expect.ErrorIs(t, "Marshal", err, nil)
	frame := &formats.CMS{ContentType: OIDData, Digest: []byte{7}}

	for tag, reason := range map[byte]string{asn1.TagOctetString: "", asn1.TagInteger: "signed digest differs"} {
		s := SignedData{attributes: []attribute{{oidContentType, [][]byte{contentType}}, {oidMessageDigest, [][]byte{{tag, 1, 7}}}}}
		expect.Outcome(t, fmt.Sprint("the tag ", tag), s.checkAttributes(frame), reason)
	}
}

package cms

import (
	"bytes"
	"crypto"
	"crypto/sha1"
	_ "crypto/sha256" // the hashes of formats.Hashes
	_ "crypto/sha512"
	"encoding/asn1"
	"errors"
	"fmt"
	"time"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
)

func tampered(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{formats.ErrTampered}, args...)...)
}

// Verify checks that the signature covers what a frame describes, by the key of the certificate that it names. The caller
// must check that the certificate is trusted. Errors: formats.ErrTampered, formats.ErrMalformed.
func (s *SignedData) Verify(frame *formats.CMS) (*Signer, error) {
	return s.verifyWith(frame, s.scheme.verify)
}

func (s *SignedData) verifyWith(frame *formats.CMS, verify func(crypto.PublicKey, crypto.Hash, []byte, []byte) error) (*Signer, error) {
	// 1. The content is the expected one.
	if !s.ContentType.Equal(frame.ContentType) {
		return nil, tampered("signature is over content of type %v, the file needs %v", s.ContentType, frame.ContentType)
	}
	if frame.Content != nil && !bytes.Equal(frame.Content, s.Content) {
		return nil, tampered("signature content does not match the file")
	}

	if s.Content != nil {
		if sum, ok := contentDigest(s.Content, s.Hash); !ok || !bytes.Equal(sum, frame.Digest) {
			return nil, tampered("the digest of the signature's content differs")
		}
	}

	// 2. The signed attributes are about this content, or the signature covers it directly.
	covered, err := s.covered(frame)
	if err != nil {
		return nil, err
	}

	// 3. The signature is by the key of its certificate.
	signer := &Signer{Certificate: s.Chain[0]}
	if err := verify(signer.Certificate.PublicKey, s.Hash, covered, s.Value); errors.Is(err, errExponent) {
		return nil, fmt.Errorf("%w: %w", formats.ErrUnsupported, err)
	} else if err != nil {
		return nil, tampered("%w", err)
	}

	if signer.Bound, err = s.checkBinding(); err != nil {
		return nil, err
	}
	if signer.Time, err = s.signingTime(); err != nil {
		return nil, err
	}

	signer.Stamps = s.Unsigned(stampOf(frame))
	return signer, nil
}

// covered returns what the signature value must verify over, once the signed attributes are known to fit the frame.
func (s *SignedData) covered(frame *formats.CMS) ([]byte, error) {
	if s.set == nil {
		// Without attributes ML-DSA covers the whole content (RFC 9882 §3.2), of which a frame has only the digest.
		if !frame.Bare || len(frame.Digest) != s.Hash.Size() || s.scheme.isMLDSA() {
			return nil, tampered("signature has no signed attributes, so that it could be for something else")
		}
		return frame.Digest, nil
	}

	if err := s.checkAttributes(frame); err != nil {
		return nil, err
	}
	if s.scheme.isMLDSA() {
		return s.set, s.checkProtection()
	}

	return sum(s.Hash, s.set), nil
}

// singleValue returns the value of a signed attribute that may appear there once, with one value (RFC 5652 §11).
func (s *SignedData) singleValue(oid asn1.ObjectIdentifier) (value cryptobyte.String, ok bool, err error) {
	values, ok := find(s.attributes, oid)
	if ok && len(values) != 1 {
		return nil, false, malformed(fmt.Sprintf("signed attribute %v has %d values; one is allowed", oid, len(values)))
	}
	if !ok {
		return nil, false, nil
	}
	return values[0], true, nil
}

// checkAttributes checks content type and digest against the frame.
func (s *SignedData) checkAttributes(frame *formats.CMS) error {
	var kind asn1.ObjectIdentifier
	value, ok, err := s.singleValue(oidContentType)
	if err != nil {
		return err
	}
	if !ok || !value.ReadASN1ObjectIdentifier(&kind) || !kind.Equal(frame.ContentType) {
		return tampered("signed attributes are for another content type")
	}

	var digest cryptobyte.String
	value, ok, err = s.singleValue(oidMessageDigest)
	if err != nil {
		return err
	}
	if !ok || !value.ReadASN1(&digest, tag.OCTET_STRING) || !bytes.Equal(digest, frame.Digest) {
		return tampered("the signed digest differs from that of the file")
	}

	return nil
}

// checkBinding compares the certificate with the hash in SigningCertificateV2 (RFC 5035 §3) or, without one, in SigningCertificate,
// if there is either.
func (s *SignedData) checkBinding() (bool, error) {
	value, ok, err := s.singleValue(oidCertificateV2)
	if !ok && err == nil {
		return s.checkBindingV1()
	}
	if err != nil {
		return false, err
	}

	var list, first, algorithm, digest cryptobyte.String
	var named bool
	if !value.ReadASN1(&list, tag.SEQUENCE) || !list.ReadASN1(&list, tag.SEQUENCE) || !list.ReadASN1(&first, tag.SEQUENCE) ||
		!first.ReadOptionalASN1(&algorithm, &named, tag.SEQUENCE) || !first.ReadASN1(&digest, tag.OCTET_STRING) {
		return false, malformed("SigningCertificateV2 cannot be read (RFC 5035 §3)")
	}

	h := crypto.SHA256
	if named {
		var oid asn1.ObjectIdentifier
		if !algorithm.ReadASN1ObjectIdentifier(&oid) {
			return false, malformed("SigningCertificateV2 names no hash function (RFC 5035 §4)")
		}
		if h, err = HashOf(oid); err != nil {
			return false, err
		}
	}

	if !bytes.Equal(digest, sum(h, s.Chain[0].Raw)) {
		return false, tampered("signature is bound to another certificate")
	}

	return true, nil
}

// checkBindingV1 compares the certificate with the SHA-1 in SigningCertificate (RFC 2634 §5.4), as older time-stamping
// authorities write it.
func (s *SignedData) checkBindingV1() (bool, error) {
	value, ok, err := s.singleValue(oidCertificateV1)
	if !ok || err != nil {
		return false, err
	}

	var list, first, digest cryptobyte.String
	if !value.ReadASN1(&list, tag.SEQUENCE) || !list.ReadASN1(&list, tag.SEQUENCE) || !list.ReadASN1(&first, tag.SEQUENCE) ||
		!first.ReadASN1(&digest, tag.OCTET_STRING) {
		return false, malformed("SigningCertificate cannot be read (RFC 2634 §5.4)")
	}
	if own := sha1.Sum(s.Chain[0].Raw); !bytes.Equal(digest, own[:]) {
		return false, tampered("signature is bound to another certificate")
	}

	return true, nil
}

// signingTime reads signing-time (RFC 5652 §11.3).
func (s *SignedData) signingTime() (t time.Time, err error) {
	value, ok, err := s.singleValue(oidSigningTime)
	if !ok || err != nil {
		return t, err
	}

	read := value.ReadASN1GeneralizedTime // from 2050 on
	if value.PeekASN1Tag(tag.UTCTime) {
		read = value.ReadASN1UTCTime
	}
	if !read(&t) {
		return t, malformed("signing-time is not a valid time (RFC 5652 §11.3)")
	}

	return t, nil
}

func sum(h crypto.Hash, b []byte) []byte {
	d := h.New()
	d.Write(b)
	return d.Sum(nil)
}

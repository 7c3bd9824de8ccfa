package cms

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/mldsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
)

// Draft is a signature that awaits its value.
type Draft struct {
	signed SignedData
	frame  *formats.CMS
}

// New drafts the signature that a frame describes, for the certificate that appears first in chain. The time is claimed
// unless it is zero or the frame forbids it. Errors: formats.ErrStatement if the frame does not fit the hash or the hash
// is too weak for the key, formats.ErrUnsupported for keys other than RSA, ECDSA and ML-DSA.
func New(frame *formats.CMS, hash crypto.Hash, chain []*x509.Certificate, at time.Time) (*Draft, error) {
	if HashOID(hash) == nil || len(frame.Digest) != hash.Size() {
		return nil, fmt.Errorf("%w: a digest of %d bytes does not match %v", formats.ErrStatement, len(frame.Digest), hash)
	}
	if len(chain) == 0 {
		return nil, fmt.Errorf("%w: a signature needs its signer's certificate", formats.ErrUnsupported)
	}

	scheme, err := attributesScheme(chain[0].PublicKey, hash)
	if err != nil {
		return nil, err
	}

	attributes, err := signedAttributes(frame, chain[0], scheme, hash, at)
	if err != nil {
		return nil, err
	}
	set, err := encodeAttributes(tag.SET, attributes)
	if err != nil {
		return nil, fmt.Errorf("encoding signed attributes: %w", err)
	}

	return &Draft{frame: frame, signed: SignedData{
		ContentType: frame.ContentType, Content: frame.Content, Hash: hash, Chain: slices.Clone(chain),
		attributes: attributes, set: set, scheme: scheme,
	}}, nil
}

// AttributesOfContent returns the signed attributes of [New] without the attributes that depend on the key or the time.
func AttributesOfContent(frame *formats.CMS) ([]byte, error) {
	attributes, err := signedAttributes(frame, nil, 0, 0, time.Time{})
	if err != nil {
		return nil, err
	}
	return encodeAttributes(tag.SET, attributes)
}

// attributesScheme is how a key of ours signs attributes.
func attributesScheme(pub crypto.PublicKey, hash crypto.Hash) (scheme, error) {
	if key, ok := pub.(*mldsa.PublicKey); ok {
		return mldsaSchemes[key.Parameters()], CheckMLDSAHash(key, hash)
	}
	return schemeFor(pub)
}

// signedAttributes are content type and digest (RFC 5652 §11), the certificate, the time, and what
// the format adds. signer may be nil.
func signedAttributes(frame *formats.CMS, signer *x509.Certificate, s scheme, hash crypto.Hash, at time.Time) ([]attribute, error) {
	var all []attribute
	add := func(oid asn1.ObjectIdentifier, value func(*cryptobyte.Builder)) error {
		if _, ok := find(all, oid); ok {
			return fmt.Errorf("%w: signed attribute %v is listed twice", formats.ErrStatement, oid)
		}

		var b cryptobyte.Builder
		value(&b)
		der, err := b.Bytes()
		if err != nil {
			return fmt.Errorf("%w: signed attribute %v: %w", formats.ErrStatement, oid, err)
		}
		all = append(all, attribute{oid, [][]byte{der}})
		return nil
	}

	err := add(oidContentType, func(b *cryptobyte.Builder) { b.AddASN1ObjectIdentifier(frame.ContentType) })
	if err == nil {
		err = add(oidMessageDigest, func(b *cryptobyte.Builder) { b.AddASN1OctetString(frame.Digest) })
	}
	if err == nil && signer != nil {
		err = add(oidCertificateV2, func(b *cryptobyte.Builder) { addCertificateV2(b, signer, frame.IssuerSerial) })
	}
	if err == nil && !at.IsZero() && !frame.NoSigningTime {
		err = add(oidSigningTime, func(b *cryptobyte.Builder) { addTime(b, at.UTC().Truncate(time.Second)) })
	}
	if err == nil && s.isMLDSA() {
		err = add(oidProtection, func(b *cryptobyte.Builder) { addProtection(b, s, hash) })
	}

	for _, a := range frame.Attributes {
		if err == nil {
			err = add(a.Type, func(b *cryptobyte.Builder) { addRaw(b, a.Value) })
		}
	}

	return all, err
}

// addCertificateV2 writes SigningCertificateV2 with one ESSCertIDv2; its hash is SHA-256, the
// default, which DER leaves out (RFC 5035 §3, §4).
func addCertificateV2(b *cryptobyte.Builder, c *x509.Certificate, issuerSerial bool) {
	sum := sha256.Sum256(c.Raw)
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
				b.AddASN1OctetString(sum[:])
				if issuerSerial {
					addIssuerSerial(b, c)
				}
			})
		})
	})
}

// addIssuerSerial writes IssuerSerial, whose issuer is a GeneralNames with one directoryName (RFC 5035 §4).
func addIssuerSerial(b *cryptobyte.Builder, c *x509.Certificate) {
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1(tag.Tag(4).Constructed().ContextSpecific(), func(b *cryptobyte.Builder) { b.AddBytes(c.RawIssuer) })
		})
		b.AddASN1BigInt(c.SerialNumber)
	})
}

// addTime writes UTCTime for dates within its range (RFC 5652 §11.3).
func addTime(b *cryptobyte.Builder, t time.Time) {
	if t.Year() < 2050 {
		b.AddASN1UTCTime(t)
	} else {
		b.AddASN1GeneralizedTime(t)
	}
}

func addRaw(b *cryptobyte.Builder, v asn1.RawValue) {
	der, err := asn1.Marshal(v)
	if err != nil {
		b.SetError(err)
	}
	b.AddBytes(der)
}

// Message returns what the key signs: by the hash given to [New], or with ML-DSA as it is.
func (d *Draft) Message() []byte { return slices.Clone(d.signed.set) }

// Signature is a finished signature made by this package.
type Signature struct {
	SignedData
	stamp  asn1.ObjectIdentifier // the attribute that takes a time-stamp
	silent bool
}

// LeaveOutCertificates omits the certificates, for verifiers that already have them (RFC 3161 §2.4.1).
func (s *Signature) LeaveOutCertificates() { s.silent = true }

// Finish inserts the signature value and verifies it as a reader would: a wrong signature is never returned. Errors: formats.ErrTampered.
func (d *Draft) Finish(value []byte) (*Signature, error) { return d.FinishVerified(value, nil) }

// FinishVerified is Finish for a value that the caller has verified over [Draft.Message], with a key and the draft's hash. If
// that is the certificate's ECDSA key, the arithmetic is not repeated. For RSA it is, because the padding could differ.
func (d *Draft) FinishVerified(value []byte, by crypto.PublicKey) (*Signature, error) {
	s := &Signature{SignedData: d.signed, stamp: stampOf(d.frame)}
	s.Value = slices.Clone(value)

	verify := func(key crypto.PublicKey, hash crypto.Hash, digest, value []byte) error {
		if ec, ok := key.(*ecdsa.PublicKey); ok && ec.Equal(by) {
			return nil
		}
		return s.scheme.verify(key, hash, digest, value)
	}
	if _, err := s.verifyWith(d.frame, verify); err != nil {
		return nil, fmt.Errorf("reading back the signature: %w", err)
	}

	return s, nil
}

// Stamp adds an RFC 3161 token over [SignedData.Value], under the attribute that the format uses.
func (s *Signature) Stamp(token []byte) {
	s.unsigned = append(s.unsigned, attribute{s.stamp, [][]byte{slices.Clone(token)}})
}

func stampOf(frame *formats.CMS) asn1.ObjectIdentifier {
	if frame.Stamp == nil {
		return oidStampToken
	}
	return frame.Stamp
}

// encodeAttributes writes SET OF Attribute under a tag (RFC 5652 §5.3).
func encodeAttributes(t tag.Tag, all []attribute) ([]byte, error) {
	var encoded [][]byte
	for _, a := range all {
		var b cryptobyte.Builder
		b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1ObjectIdentifier(a.oid)
			addSet(b, tag.SET, a.values)
		})

		der, err := b.Bytes()
		if err != nil {
			return nil, err
		}
		encoded = append(encoded, der)
	}

	var b cryptobyte.Builder
	addSet(&b, t, encoded)
	return b.Bytes()
}

// addSet writes a SET OF in the order that DER requires (X.690 §11.6): verifiers that re-encode it would otherwise see
// different bytes from those signed.
func addSet(b *cryptobyte.Builder, t tag.Tag, elements [][]byte) {
	b.AddASN1(t, func(b *cryptobyte.Builder) {
		for _, e := range slices.SortedFunc(slices.Values(elements), bytes.Compare) {
			b.AddBytes(e)
		}
	})
}

package cms

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/internal/ber"
)

// Outline is a signature that was read only far enough to tell whose it is, and to change its unsigned attributes. Its algorithms
// may be ones that [Parse] refuses, such as the SHA-1 of a vendor's signature that must be kept. Nothing in it is verified.
type Outline struct {
	Signer       *x509.Certificate   // nil: it is not in the signature
	Certificates []*x509.Certificate // all certificates that the signature carries
	Content      []byte              // DER of eContent's value; nil: detached

	raw      []byte   // as it was read, without padding
	before   []byte   // the fields of SignedData before its signers
	signer   []byte   // the fields of SignerInfo before its unsigned attributes
	unsigned [][]byte // each attribute
}

// ReadOutline reads a signature with one signer. Zeros may follow it. Errors: formats.ErrMalformed.
func ReadOutline(der []byte) (*Outline, error) {
	raw, rest := der, cryptobyte.String(der)
	if ber.Indefinite(der) {
		var err error
		if der, rest, err = ber.ToDER(der); err != nil {
			return nil, malformed(err.Error())
		}
	} else if !rest.ReadASN1Element((*cryptobyte.String)(&der), tag.SEQUENCE) {
		return nil, malformed("not DER; a signature is a ContentInfo in DER or BER (RFC 5652 §3)")
	}
	if len(bytes.TrimLeft(rest, "\x00")) > 0 {
		return nil, malformed("unsigned data follows it; only zero padding is allowed")
	}

	signed, err := readContentInfo(der)
	if err != nil {
		return nil, err
	}

	var content SignedData
	var encap, certificates cryptobyte.String
	fields := signed
	if !signed.SkipASN1(tag.INTEGER) || !signed.SkipASN1(tag.SET) ||
		!signed.ReadASN1(&encap, tag.SEQUENCE) || !content.readContent(encap) ||
		!signed.ReadOptionalASN1(&certificates, nil, explicit0) || !signed.SkipOptionalASN1(explicit1) {
		return nil, malformed("content or certificates cannot be read (RFC 5652 §5.1)")
	}

	o := &Outline{Content: content.Content, raw: raw[:len(raw)-len(rest)], before: fields[:len(fields)-len(signed)]}
	o.Certificates = readCertificates(certificates)

	var signers, signer cryptobyte.String
	if !signed.ReadASN1(&signers, tag.SET) || !signed.Empty() || !signers.ReadASN1(&signer, tag.SEQUENCE) || !signers.Empty() ||
		!o.readSigner(signer, o.Certificates) {
		return nil, malformed("it does not have exactly one signer that can be read (RFC 5652 §5.3)")
	}

	return o, nil
}

func (o *Outline) readSigner(info cryptobyte.String, certificates []*x509.Certificate) bool {
	var sid, unsigned cryptobyte.String
	var sidTag tag.Tag
	fields := info
	if !info.SkipASN1(tag.INTEGER) || !info.ReadAnyASN1(&sid, &sidTag) || !info.SkipASN1(tag.SEQUENCE) ||
		!info.SkipOptionalASN1(explicit0) || !info.SkipASN1(tag.SEQUENCE) || !info.SkipASN1(tag.OCTET_STRING) {
		return false
	}

	o.signer = fields[:len(fields)-len(info)]
	if at := slices.IndexFunc(certificates, func(c *x509.Certificate) bool { return identifies(sid, sidTag, c) }); at >= 0 {
		o.Signer = certificates[at]
	}

	if !info.ReadOptionalASN1(&unsigned, nil, explicit1) || !info.Empty() {
		return false
	}
	for !unsigned.Empty() {
		var one cryptobyte.String
		if !unsigned.ReadASN1Element(&one, tag.SEQUENCE) {
			return false
		}
		o.unsigned = append(o.unsigned, one)
	}

	return true
}

// Take removes an unsigned attribute and returns its values. Errors: formats.ErrMalformed.
func (o *Outline) Take(oid asn1.ObjectIdentifier) ([][]byte, error) {
	var taken, kept [][]byte
	for _, one := range o.unsigned {
		read, err := readAttributes(one)
		if err != nil {
			return nil, err
		}

		if values, ok := find(read, oid); ok {
			taken = append(taken, values...)
		} else {
			kept = append(kept, one)
		}
	}

	if len(kept) != len(o.unsigned) {
		o.unsigned = kept
		o.raw = o.encode(kept)
	}
	return taken, nil
}

// UnknownAttributes is [SignedData.UnknownAttributes]. Errors: formats.ErrMalformed.
func (o *Outline) UnknownAttributes() ([]string, error) {
	unsigned, err := readAttributes(slices.Concat(o.unsigned...))
	if err != nil {
		return nil, err
	}
	return (&SignedData{unsigned: unsigned}).UnknownAttributes(), nil
}

// Bytes returns the signature.
func (o *Outline) Bytes() []byte { return o.raw }

// With returns the signature with a further unsigned attribute, whose values keep their order.
func (o *Outline) With(oid asn1.ObjectIdentifier, values [][]byte) []byte {
	if len(values) == 0 {
		return o.raw
	}

	var b cryptobyte.Builder
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1ObjectIdentifier(oid)
		b.AddASN1(tag.SET, func(b *cryptobyte.Builder) { b.AddBytes(slices.Concat(values...)) })
	})
	return o.encode(append(slices.Clone(o.unsigned), b.BytesOrPanic()))
}

// encode cannot fail, because it only puts lengths before what was read.
func (o *Outline) encode(unsigned [][]byte) []byte {
	signer := func(b *cryptobyte.Builder) {
		b.AddBytes(o.signer)
		if len(unsigned) > 0 {
			b.AddASN1(explicit1, func(b *cryptobyte.Builder) { b.AddBytes(slices.Concat(unsigned...)) })
		}
	}

	var b cryptobyte.Builder
	b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddASN1ObjectIdentifier(oidSignedData)
		b.AddASN1(explicit0, func(b *cryptobyte.Builder) {
			b.AddASN1(tag.SEQUENCE, func(b *cryptobyte.Builder) {
				b.AddBytes(o.before)
				b.AddASN1(tag.SET, func(b *cryptobyte.Builder) { b.AddASN1(tag.SEQUENCE, signer) })
			})
		})
	})

	return b.BytesOrPanic()
}

// SignerOf returns the certificate that a signature names as its signer's; nil if that cannot be told.
func SignerOf(der []byte) *x509.Certificate {
	o, err := ReadOutline(der)
	if err != nil {
		return nil
	}
	return o.Signer
}

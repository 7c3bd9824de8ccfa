package cms

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
	"chancery/internal/ber"
	"chancery/internal/certfile"
)

func malformed(place string) error {
	return fmt.Errorf("%w: signature: %s", formats.ErrMalformed, place)
}

// readContentInfo returns the fields of the SignedData in a ContentInfo. Anything beside it would be a place for unsigned data.
func readContentInfo(der cryptobyte.String) (signed cryptobyte.String, err error) {
	var info, content cryptobyte.String
	var kind asn1.ObjectIdentifier
	if !der.ReadASN1(&info, tag.SEQUENCE) || !info.ReadASN1ObjectIdentifier(&kind) || !kind.Equal(oidSignedData) ||
		!info.ReadASN1(&content, explicit0) || !content.ReadASN1(&signed, tag.SEQUENCE) {
		return nil, malformed("not a SignedData (RFC 5652 §5.1)")
	}
	if !info.Empty() || !content.Empty() {
		return nil, malformed("unsigned data follows its SignedData (RFC 5652 §3)")
	}
	return signed, nil
}

// Parse reads a signature. Zeros may follow it, as PDF and PE pad with them, but nothing else. Errors: formats.ErrMalformed;
// formats.ErrUnsupported for several signers and obsolete algorithms; ErrNoSigner, together with what was read.
func Parse(der []byte) (*SignedData, error) {
	raw, rest := der, cryptobyte.String(der)
	if ber.Indefinite(der) {
		converted, tail, err := ber.ToDER(der)
		if err != nil {
			return nil, malformed(err.Error())
		}
		der, rest = converted, tail
	} else if !rest.ReadAnyASN1Element((*cryptobyte.String)(&der), new(tag.Tag)) {
		return nil, malformed("not DER; a signature is a ContentInfo in DER or BER (RFC 5652 §3)")
	}

	if len(bytes.TrimLeft(rest, "\x00")) > 0 {
		return nil, malformed("unsigned data follows it; only zero padding is allowed")
	}

	signed, err := readContentInfo(der)
	if err != nil {
		return nil, err
	}

	var encap, signers cryptobyte.String
	s := &SignedData{Raw: raw[:len(raw)-len(rest)]}
	if !signed.SkipASN1(tag.INTEGER) || !signed.SkipASN1(tag.SET) || !signed.ReadASN1(&encap, tag.SEQUENCE) || !s.readContent(encap) {
		return nil, malformed("content cannot be read (RFC 5652 §5.2)")
	}

	var certificates cryptobyte.String
	if !signed.ReadOptionalASN1(&certificates, nil, explicit0) || !signed.SkipOptionalASN1(explicit1) ||
		!signed.ReadASN1(&signers, tag.SET) || !signed.Empty() {
		return nil, malformed("certificates or signers cannot be read (RFC 5652 §5.1)")
	}

	var signer cryptobyte.String
	if !signers.ReadASN1(&signer, tag.SEQUENCE) {
		return nil, malformed("there is no signer")
	}
	if !signers.Empty() {
		return nil, fmt.Errorf("%w: signature has several signers; one is allowed", formats.ErrUnsupported)
	}

	return s, s.readSigner(signer, readCertificates(certificates))
}

func (s *SignedData) readContent(encap cryptobyte.String) bool {
	if !encap.ReadASN1ObjectIdentifier(&s.ContentType) {
		return false
	}
	if encap.Empty() {
		return true
	}

	var content, value cryptobyte.String
	if !encap.ReadASN1(&content, explicit0) || !content.ReadAnyASN1Element(&value, new(tag.Tag)) {
		return false
	}
	s.Content = value
	return content.Empty() && encap.Empty()
}

// readCertificates skips anything that is not an X.509 certificate, since it cannot be an issuer.
func readCertificates(set cryptobyte.String) []*x509.Certificate {
	var all []*x509.Certificate
	for !set.Empty() {
		var der cryptobyte.String
		if !set.ReadAnyASN1Element(&der, new(tag.Tag)) {
			break
		}
		if c, err := certfile.Parse(der); err == nil {
			all = append(all, c)
		}
	}

	return all
}

// readSigner reads SignerInfo (RFC 5652 §5.3).
func (s *SignedData) readSigner(info cryptobyte.String, certificates []*x509.Certificate) error {
	var sid, digest, algorithm, set, value cryptobyte.String
	var sidTag tag.Tag
	var digestOID, schemeOID asn1.ObjectIdentifier

	var signed bool
	if !info.SkipASN1(tag.INTEGER) || !info.ReadAnyASN1(&sid, &sidTag) ||
		!info.ReadASN1(&digest, tag.SEQUENCE) || !digest.ReadASN1ObjectIdentifier(&digestOID) ||
		!info.ReadOptionalASN1(&set, &signed, explicit0) ||
		!info.ReadASN1(&algorithm, tag.SEQUENCE) || !algorithm.ReadASN1ObjectIdentifier(&schemeOID) ||
		!info.ReadASN1(&value, tag.OCTET_STRING) {
		return malformed("SignerInfo cannot be read (RFC 5652 §5.3)")
	}

	var err error
	if s.Hash, err = HashOf(digestOID); err != nil {
		return err
	}
	if s.scheme, err = schemeOf(schemeOID, s.Hash); err != nil {
		return err
	}
	if s.scheme.isMLDSA() && !algorithm.Empty() {
		return malformed("its algorithm has parameters, which ML-DSA must not have (RFC 9882 §3.3)")
	}

	s.Value = value
	if signed {
		// What was signed has the tag of SET OF, whatever its order (§5.4).
		if s.set, err = ber.Element(tag.SET, set); err != nil {
			return err
		}
		if s.attributes, err = readAttributes(set); err != nil {
			return err
		}
		if !ordered(set) {
			return malformed(
				"its signed attributes are not in DER order, which makes verifiers see different bytes (RFC 5652 §5.3)")
		}
	}

	var unsigned cryptobyte.String
	if !info.ReadOptionalASN1(&unsigned, nil, explicit1) || !info.Empty() {
		return malformed("unsigned attributes cannot be read (RFC 5652 §5.3)")
	}
	if s.unsigned, err = readAttributes(unsigned); err != nil {
		return err
	}

	at := slices.IndexFunc(certificates, func(c *x509.Certificate) bool { return identifies(sid, sidTag, c) })
	if at < 0 {
		return fmt.Errorf("%w: signature: %w", formats.ErrMalformed, ErrNoSigner)
	}
	s.Chain = slices.Concat(certificates[at:at+1], certificates[:at], certificates[at+1:])
	return nil
}

// identifies compares a SignerIdentifier (RFC 5652 §5.3) with a certificate.
func identifies(sid cryptobyte.String, t tag.Tag, c *x509.Certificate) bool {
	if t == tag.Tag(0).ContextSpecific() {
		return len(sid) > 0 && bytes.Equal(sid, c.SubjectKeyId)
	}
	var issuer, serial cryptobyte.String
	own, err := asn1.Marshal(c.SerialNumber)
	return err == nil && t == tag.SEQUENCE && sid.ReadASN1Element(&issuer, tag.SEQUENCE) && sid.ReadASN1Element(&serial, tag.INTEGER) &&
		bytes.Equal(issuer, c.RawIssuer) && bytes.Equal(serial, own)
}

func readAttributes(set cryptobyte.String) ([]attribute, error) {
	var all []attribute
	for !set.Empty() {
		var one, values cryptobyte.String
		var a attribute
		if !set.ReadASN1(&one, tag.SEQUENCE) || !one.ReadASN1ObjectIdentifier(&a.oid) || !one.ReadASN1(&values, tag.SET) || !one.Empty() {
			return nil, malformed("an attribute cannot be read (RFC 5652 §5.3)")
		}

		for !values.Empty() {
			var v cryptobyte.String
			if !values.ReadAnyASN1Element(&v, new(tag.Tag)) {
				return nil, malformed(fmt.Sprintf("attribute %v cannot be read", a.oid))
			}
			a.values = append(a.values, v)
		}

		all = append(all, a)
	}

	return all, nil
}

// ordered reports whether the elements of a SET OF are in DER order (X.690 §11.6).
func ordered(set cryptobyte.String) bool {
	for before := cryptobyte.String(nil); !set.Empty(); {
		var one cryptobyte.String
		if !set.ReadAnyASN1Element(&one, new(tag.Tag)) || bytes.Compare(before, one) > 0 {
			return false
		}
		before = one
	}
	return true
}

// contentDigest returns the hash of eContent's value without tag and length (RFC 5652 §5.4, PKCS #7 §9.3).
func contentDigest(content []byte, h crypto.Hash) ([]byte, bool) {
	var value cryptobyte.String
	s := cryptobyte.String(content)
	if !s.ReadAnyASN1(&value, new(tag.Tag)) {
		return nil, false
	}
	d := h.New()
	d.Write(value)
	return d.Sum(nil), true
}

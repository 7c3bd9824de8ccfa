package cms

import (
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
	"time"
)

// SignedData is a signature with one signer.
type SignedData struct {
	ContentType asn1.ObjectIdentifier
	Content     []byte              // DER of eContent's value; nil: detached
	Hash        crypto.Hash         // of the content and of the signed attributes
	Chain       []*x509.Certificate // the signer's own first, then the others in their original order
	Value       []byte              // the signature itself; time-stamps cover it
	Raw         []byte              // all of it as it was read, without padding

	attributes []attribute // signed ones; none: Value covers the content itself
	set        []byte      // their DER with the tag of SET OF, as it was signed (RFC 5652 §5.4)
	scheme     scheme
	unsigned   []attribute
}

// Unsigned returns the values of an unsigned attribute. Anyone who had the file may have put them there.
func (s *SignedData) Unsigned(oid asn1.ObjectIdentifier) [][]byte {
	values, _ := find(s.unsigned, oid)
	return values
}

// Stamps returns the time-stamp tokens that accompany the signature, in the attribute of CMS or of Authenticode. They are not verified.
func (s *SignedData) Stamps() [][]byte {
	return slices.Concat(s.Unsigned(oidStampToken), s.Unsigned(oidAuthenticodeStamp))
}

var oidAuthenticodeStamp = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 3, 3, 1}

// known are the OID prefixes of unsigned attributes that describe a signature: the attributes of S/MIME and CAdES (RFC 5126 §6, ETSI EN 319
// 122-1 §5.5), and Authenticode's further signatures and time-stamps.
var known = []asn1.ObjectIdentifier{
	oidCounter, {1, 2, 840, 113549, 1, 9, 16, 2}, {0, 4, 0, 1733, 2}, {0, 4, 0, 19122, 1},
	{1, 3, 6, 1, 4, 1, 311, 2, 4, 1}, oidAuthenticodeStamp,
}

// UnknownAttributes lists unrecognized unsigned attributes with their size. Anyone who had the file could have added them, and some
// programs read them as if they were signed.
func (s *SignedData) UnknownAttributes() (notes []string) {
	for _, a := range s.unsigned {
		if slices.ContainsFunc(known, func(k asn1.ObjectIdentifier) bool { return len(a.oid) >= len(k) && a.oid[:len(k)].Equal(k) }) {
			continue
		}
		size := 0
		for _, v := range a.values {
			size += len(v)
		}
		notes = append(notes, fmt.Sprintf(
			"%d bytes in an unsigned attribute of the unknown type %v, which anyone could have added", size, a.oid))
	}

	return notes
}

// Signer describes the signer of a valid signature.
type Signer struct {
	Certificate *x509.Certificate
	// Bound indicates that the signature names its certificate by hash (RFC 5035, RFC 2634). Without it, another certificate
	// for the same key could be put in its place.
	Bound bool
	Time  time.Time // as the signer claims; zero: nothing claimed
	// Stamps are RFC 3161 tokens over the signature, not verified here.
	Stamps [][]byte
}

// attribute is an Attribute of RFC 5652 §5.3, with its values as they appear in the SET.
type attribute struct {
	oid    asn1.ObjectIdentifier
	values [][]byte
}

// find returns the values of an attribute; ok is false if it is missing.
func find(all []attribute, oid asn1.ObjectIdentifier) (values [][]byte, ok bool) {
	for _, a := range all {
		if a.oid.Equal(oid) {
			values, ok = append(values, a.values...), true
		}
	}
	return values, ok
}

var (
	oidSignedData    = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 2}
	oidContentType   = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 3}
	oidMessageDigest = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 4}
	oidSigningTime   = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 5}
	oidCounter       = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 6}
	oidCertificateV1 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 2, 12} // RFC 2634 §5.4
	// id-aa-signingCertificateV2 (RFC 5035 §3) and id-aa-timeStampToken (RFC 3161 appendix A).
	oidCertificateV2 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 2, 47}
	oidStampToken    = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 2, 14}
)

// OIDData is id-data, the type of content that is not a structure (RFC 5652 §4).
var OIDData = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}

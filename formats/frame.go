package formats

import (
	"encoding/asn1"
	"encoding/binary"
	"slices"
)

// Frame is what a key signs about a file: one of [CMS], [OpenPGP], [Text] and [Bare].
type Frame interface{ frame() }

// CMS is a SignedData with one signer (RFC 5652 §5). The server adds the signing certificate
// (RFC 5035), and the time if asked to, as signed attributes, and the time-stamp as an unsigned one.
type CMS struct {
	ContentType asn1.ObjectIdentifier // id-data for documents
	// Content is the DER of eContent's value, which appears in the signature; nil: detached.
	Content []byte
	// Digest is the value of messageDigest, by the statement's hash. With a Content that is not an OCTET STRING it covers the
	// value without tag and length, as in Authenticode (PKCS #7 §9.3).
	Digest []byte
	// Attributes are further signed attributes.
	Attributes []Attribute
	// NoSigningTime leaves the attribute signing-time out, as PAdES requires (ETSI EN 319 142-1 §6.3).
	NoSigningTime bool
	// IssuerSerial names the signing certificate by its issuer and serial number too (RFC 5035 §4), as NuGet requires.
	IssuerSerial bool
	// Stamp is the unsigned attribute that takes an RFC 3161 token; nil: id-aa-timeStampToken.
	Stamp asn1.ObjectIdentifier
	// Bare allows, when verifying, a signature over the content itself, without signed attributes (RFC 5652 §5.4). Only for
	// content that can never be taken for a SET of attributes.
	Bare bool
}

// Attribute is a signed attribute with one value.
type Attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// OpenPGP is a version 4 signature (RFC 9580 §5.2.3) over data that the server never sees: State is the hash state after the
// data, and the server hashes the trailer (§5.2.4), with its own time, after it. Only keys that were generated for OpenPGP
// sign this way.
type OpenPGP struct {
	Type byte // signature type (§5.2.1): 0x00 binary document, 0x01 canonical text
	// State is the state of SHA-256, or of SHA-384 or SHA-512, as Go's crypto packages marshal it. It identifies its hash function; keys on
	// P-384 need one of the two longer hashes.
	State []byte
}

// Text is a text that is signed as it is; it begins with a prefix that identifies its format, so it cannot be mistaken for anything else.
// The signature is the plain signature of the key's algorithm.
type Text struct {
	Kind    TextKind
	Message []byte
	// Second is a further text that the key signs with it, for an Android package; nil: none. The signature is then a [Pair].
	Second []byte
}

// Pair joins the signatures of a [Text] with two messages. The first has its length before it, in two bytes.
func Pair(first, second []byte) []byte {
	return slices.Concat(binary.BigEndian.AppendUint16(nil, uint16(len(first))), first, second)
}

// SplitPair is the inverse of [Pair]. Both are nil if pair is not one.
func SplitPair(pair []byte) (first, second []byte) {
	if len(pair) < 2 || int(binary.BigEndian.Uint16(pair)) > len(pair)-2 {
		return nil, nil
	}
	end := 2 + int(binary.BigEndian.Uint16(pair))
	return pair[2:end], pair[end:]
}

// TextKind is the format of a [Text].
type TextKind string

// The kinds of texts.
const (
	DSSE TextKind = "dsse"   // "DSSEv1 …": pre-authentication encoding of secure-systems-lab/dsse
	SSH  TextKind = "sshsig" // "SSHSIG…": PROTOCOL.sshsig of OpenSSH
	JWS  TextKind = "jws"    // signing input of RFC 7515 §5.1; its header names the type
	COSE TextKind = "cose"   // Sig_structure of RFC 9052 §4.4
	XML  TextKind = "xml"    // "<ds:SignedInfo …": XML Signature 1.1 §4.4, canonicalized
	APK  TextKind = "apk"    // "signed data" of APK Signature Scheme v2 and v3, which begins with fixed lengths
)

// Bare is a digest that came from somewhere else. Nobody can tell what was hashed, so only keys that were generated for such
// digests sign it.
type Bare struct{ Digest []byte }

func (*CMS) frame()     {}
func (*Bare) frame()    {}
func (*OpenPGP) frame() {}
func (*Text) frame()    {}

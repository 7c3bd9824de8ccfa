// Package message reads SCEP requests and writes the replies (RFC 8894 §3). It has no private key.
//
// Requests come in BER from Apple and Java, and with certificates that crypto/x509 refuses from Windows, so it reads only what it
// needs. Its errors never depend on decrypted bytes.
package message

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	_ "crypto/sha1" // the request's signature proves a key, which needs no collision resistance
	_ "crypto/sha512"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/internal/ber"
)

var (
	oidData          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidSignedData    = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 2}
	oidEnvelopedData = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 3}
	oidContentType   = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 3}
	oidMessageDigest = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 4}
	oidRSA           = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 1}
	oidSHA256        = asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, 1}

	// RFC 8894 §3.2.1
	oidMessageType    = asn1.ObjectIdentifier{2, 16, 840, 1, 113733, 1, 9, 2}
	oidStatus         = asn1.ObjectIdentifier{2, 16, 840, 1, 113733, 1, 9, 3}
	oidFailInfo       = asn1.ObjectIdentifier{2, 16, 840, 1, 113733, 1, 9, 4}
	oidSenderNonce    = asn1.ObjectIdentifier{2, 16, 840, 1, 113733, 1, 9, 5}
	oidRecipientNonce = asn1.ObjectIdentifier{2, 16, 840, 1, 113733, 1, 9, 6}
	oidTransactionID  = asn1.ObjectIdentifier{2, 16, 840, 1, 113733, 1, 9, 7}
	oidFailInfoText   = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 24, 1}
)

// hashes are by their own identifiers, and by the identifiers of signatures, which some clients write in their place.
var hashes = map[string]crypto.Hash{
	"1.3.14.3.2.26": crypto.SHA1, "1.2.840.113549.1.1.5": crypto.SHA1,
	"2.16.840.1.101.3.4.2.1": crypto.SHA256, "1.2.840.113549.1.1.11": crypto.SHA256,
	"2.16.840.1.101.3.4.2.2": crypto.SHA384, "1.2.840.113549.1.1.12": crypto.SHA384,
	"2.16.840.1.101.3.4.2.3": crypto.SHA512, "1.2.840.113549.1.1.13": crypto.SHA512,
}

var (
	context0 = tag.Tag(0).ContextSpecific().Constructed()
	context1 = tag.Tag(1).ContextSpecific().Constructed()
)

// The types of messages that ask for a certificate. No other is served, in particular not the UpdateReq of old drafts.
const (
	RenewalReq = "17"
	PKCSReq    = "19"
)

// Limits of a request.
const (
	maxCertificates = 8
	maxRecipients   = 8
	maxValue        = 256 // bytes of a transaction ID or nonce
	maxKeyBits      = 8192
)

// Request is a message whose signature is verified. Who the signer is, is not.
type Request struct {
	Type        string
	Transaction string
	Signer      Signer
	Signed      []byte // the attributes that it signed

	nonce   []byte
	content []byte
}

// Signer is the certificate whose key signed a request. The reply is encrypted to it.
type Signer struct {
	DER            []byte
	issuer, serial []byte // elements
	key            *rsa.PublicKey
}

var errMalformed = errors.New("it is not a SCEP message: CMS SignedData with one signer (RFC 8894 §3.2)")

// Parse reads a request and verifies its signature.
func Parse(in []byte) (*Request, error) {
	body, ok := contentOf(in, oidSignedData)
	var encapsulated, wrapped, certificates, signers, signer cryptobyte.String
	if !ok || !body.SkipASN1(tag.INTEGER) || !body.SkipASN1(tag.SET) || !body.ReadASN1(&encapsulated, tag.SEQUENCE) ||
		!body.ReadOptionalASN1(&certificates, nil, context0) || !body.SkipOptionalASN1(context1) || !body.ReadASN1(&signers, tag.SET) ||
		!signers.ReadASN1(&signer, tag.SEQUENCE) || !signers.Empty() {
		return nil, errMalformed
	}

	r := &Request{}
	if !encapsulated.SkipASN1(tag.OBJECT_IDENTIFIER) || !encapsulated.ReadASN1(&wrapped, context0) ||
		!wrapped.ReadASN1Bytes(&r.content, tag.OCTET_STRING) {
		return nil, errMalformed
	}
	if err := r.readSigner(signer, certificates); err != nil {
		return nil, err
	}

	return r, nil
}

// contentOf opens a ContentInfo of a type (RFC 5652 §3).
func contentOf(in []byte, want asn1.ObjectIdentifier) (body cryptobyte.String, ok bool) {
	der, _, err := ber.ToDER(in)
	outer := cryptobyte.String(der)
	var info, content cryptobyte.String
	var id asn1.ObjectIdentifier
	ok = err == nil && outer.ReadASN1(&info, tag.SEQUENCE) && info.ReadASN1ObjectIdentifier(&id) && id.Equal(want) &&
		info.ReadASN1(&content, context0) && content.ReadASN1(&body, tag.SEQUENCE)
	return body, ok
}

// readAlgorithm reads an AlgorithmIdentifier.
func readAlgorithm(in *cryptobyte.String) (id string, parameters cryptobyte.String, ok bool) {
	var oid asn1.ObjectIdentifier
	ok = in.ReadASN1(&parameters, tag.SEQUENCE) && parameters.ReadASN1ObjectIdentifier(&oid)
	return oid.String(), parameters, ok
}

// readSerial reads the identifier of a signer or recipient, and returns its serial number as an element; nil if it has none.
func readSerial(in *cryptobyte.String) (serial []byte, ok bool) {
	var id cryptobyte.String
	var kind tag.Tag
	if !in.ReadAnyASN1(&id, &kind) {
		return nil, false
	}
	return serial, kind != tag.SEQUENCE || id.SkipASN1(tag.SEQUENCE) && id.ReadASN1Element((*cryptobyte.String)(&serial), tag.INTEGER)
}

func (r *Request) readSigner(info, certificates cryptobyte.String) (err error) {
	if !info.SkipASN1(tag.INTEGER) {
		return errMalformed
	}

	serial, hasID := readSerial(&info)
	digest, _, hasDigest := readAlgorithm(&info)
	var attributes cryptobyte.String
	var signature []byte
	if !hasID || !hasDigest || !info.ReadASN1(&attributes, context0) || !info.SkipASN1(tag.SEQUENCE) ||
		!info.ReadASN1Bytes(&signature, tag.OCTET_STRING) {
		return errMalformed
	}

	hash, known := hashes[digest]
	if !known {
		return errors.New("it is signed with MD5, or another hash that is not accepted; set the device to SHA-256")
	}
	if r.Signed, err = ber.Element(tag.SET, attributes); err != nil {
		return errMalformed
	}
	if err := r.readAttributes(attributes, sum(hash, r.content)); err != nil {
		return err
	}

	for _, candidate := range signersIn(certificates, serial) {
		if rsa.VerifyPKCS1v15(candidate.key, hash, sum(hash, r.Signed), signature) == nil {
			r.Signer = candidate
			return nil
		}
	}

	return errors.New("it is not signed by a key whose certificate it carries, with RSA of 1,024 to 8,192 bits and PKCS #1 v1.5 padding; " +
		"ECDSA and PSS are not served")
}

func sum(hash crypto.Hash, data []byte) []byte {
	h := hash.New()
	h.Write(data)
	return h.Sum(nil)
}

func (r *Request) readAttributes(in cryptobyte.String, digest []byte) error {
	values := map[string][]byte{}
	for !in.Empty() {
		var attribute, set, value cryptobyte.String
		var id asn1.ObjectIdentifier
		if !in.ReadASN1(&attribute, tag.SEQUENCE) || !attribute.ReadASN1ObjectIdentifier(&id) || !attribute.ReadASN1(&set, tag.SET) ||
			!set.ReadAnyASN1(&value, new(tag.Tag)) || values[id.String()] != nil {
			return errMalformed
		}
		values[id.String()] = value
	}

	if !bytes.Equal(values[oidMessageDigest.String()], digest) {
		return errors.New("its signature is not for its content")
	}

	r.Type = string(values[oidMessageType.String()])
	r.Transaction = string(values[oidTransactionID.String()])
	r.nonce = values[oidSenderNonce.String()] // some are shorter than the 16 bytes of RFC 8894 §3.2.1.5
	if r.Type == "" || r.Transaction == "" || len(r.nonce) == 0 || max(len(r.Transaction), len(r.nonce)) > maxValue {
		return errors.New("it needs a messageType, and a transactionID and senderNonce of at most 256 bytes (RFC 8894 §3.2.1)")
	}

	return nil
}

// signersIn returns the certificates with RSA keys, first the certificates with a serial number. The issuer's name is not compared, as
// clients encode it again: the signature shows whose key it was.
func signersIn(certificates cryptobyte.String, serial []byte) (all []Signer) {
	for range maxCertificates {
		var der cryptobyte.String
		if !certificates.ReadAnyASN1Element(&der, new(tag.Tag)) {
			break
		}

		s, ok := readCertificate(der)
		switch {
		case ok && bytes.Equal(s.serial, serial):
			all = slices.Insert(all, 0, s)
		case ok:
			all = append(all, s)
		}
	}

	return all
}

func readCertificate(der cryptobyte.String) (s Signer, ok bool) {
	s.DER = der
	var certificate, tbs, serial, issuer, validity, spki cryptobyte.String
	if !der.ReadASN1(&certificate, tag.SEQUENCE) || !certificate.ReadASN1(&tbs, tag.SEQUENCE) || !tbs.SkipOptionalASN1(context0) ||
		!tbs.ReadASN1Element(&serial, tag.INTEGER) || !tbs.SkipASN1(tag.SEQUENCE) || !tbs.ReadASN1Element(&issuer, tag.SEQUENCE) ||
		!tbs.ReadASN1(&validity, tag.SEQUENCE) || !tbs.SkipASN1(tag.SEQUENCE) || !tbs.ReadASN1Element(&spki, tag.SEQUENCE) {
		return s, false
	}
	s.serial = serial
	s.issuer = issuer

	key, _ := x509.ParsePKIXPublicKey(spki) // nil if it is none
	s.key, ok = key.(*rsa.PublicKey)
	return s, ok && s.key.N.BitLen() <= maxKeyBits
}

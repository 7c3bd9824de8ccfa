package responder

import (
	"bytes"
	"crypto"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"
)

// The limits of OCSP requests. One certificate takes about 80 bytes; the chain in a signed request takes a few thousand.
const (
	MaxRequest   = 16 << 10 // bytes
	maxOCSPCerts = 8        // that one request may ask for
	maxOCSPNonce = 128      // bytes (RFC 9654 §2.1)
)

// ocspRequest is a parsed request (RFC 6960 §4.1.1).
type ocspRequest struct {
	certs []certID
	nonce []byte // the Extension, for the response to repeat; nil: none
}

// certID names a certificate. Its bytes are copied from the request, as clients look for them in the response.
type certID struct {
	raw    []byte
	issuer hashedIssuer
	serial []byte // big-endian, without leading zeros
}

// hashedIssuer is how a certID names an issuer: by hashes of its name and key.
type hashedIssuer struct {
	hash      crypto.Hash
	name, key string
}

var (
	extensionsTag = cbasn1.Tag(2).Constructed().ContextSpecific()
	oidSHA1       = []byte{0x2b, 0x0e, 3, 2, 0x1a}
	oidOCSPNonce  = []byte{0x2b, 6, 1, 5, 5, 7, 0x30, 1, 2} // RFC 9654 §2.1

	// hashesOf lists the hashes that certIDs may use. Which hash it is matters little for security here: it picks an issuer.
	hashesOf = map[string]crypto.Hash{string(oidSHA1): crypto.SHA1, "\x60\x86\x48\x01\x65\x03\x04\x02\x01": crypto.SHA256,
		"\x60\x86\x48\x01\x65\x03\x04\x02\x02": crypto.SHA384, "\x60\x86\x48\x01\x65\x03\x04\x02\x03": crypto.SHA512}

	// understood are the extensions that may be critical, as each response here does what they ask for: it is a basic one
	// (RFC 6960 §4.4.3), from the issuer's own responder (§4.4.6).
	understood = [][]byte{oidOCSPNonce, {0x2b, 6, 1, 5, 5, 7, 0x30, 1, 4}, {0x2b, 6, 1, 5, 5, 7, 0x30, 1, 7}}
)

var errNotOCSP = errors.New("not an OCSPRequest of RFC 6960 §4.1.1")

// parseOCSPRequest reads the DER of a request. A signature of the requestor is ignored: everybody gets the same responses.
func parseOCSPRequest(der []byte) (q ocspRequest, err error) {
	if len(der) > MaxRequest {
		return q, fmt.Errorf("%d bytes; at most %d are accepted", len(der), MaxRequest)
	}

	in := cryptobyte.String(der)
	var outer, tbs, list cryptobyte.String
	if !in.ReadASN1(&outer, cbasn1.SEQUENCE) || !in.Empty() {
		return q, errNotOCSP
	}

	// An OCSPRequest is a TBSRequest and an optional signature [0].
	if !outer.ReadASN1(&tbs, cbasn1.SEQUENCE) || !outer.SkipOptionalASN1(explicit(0)) || !outer.Empty() {
		return q, errNotOCSP
	}

	// A TBSRequest is an optional version [0] and requestor [1], the list of requests, and optional extensions [2].
	if !tbs.SkipOptionalASN1(explicit(0)) || !tbs.SkipOptionalASN1(explicit(1)) {
		return q, errNotOCSP
	}
	if !tbs.ReadASN1(&list, cbasn1.SEQUENCE) || list.Empty() {
		return q, errNotOCSP
	}

	for !list.Empty() {
		var one cryptobyte.String
		if len(q.certs) == maxOCSPCerts {
			return q, fmt.Errorf("more than %d certificates", maxOCSPCerts)
		}
		if !list.ReadASN1(&one, cbasn1.SEQUENCE) {
			return q, errNotOCSP
		}

		id, err := readCertID(&one)
		if err != nil {
			return q, err
		}
		q.certs = append(q.certs, id)

		// The extensions for a single certificate are read only to refuse an unknown critical one.
		if _, err := readOCSPExtensions(&one, explicit(0)); err != nil {
			return q, err
		}
		if !one.Empty() {
			return q, errNotOCSP
		}
	}

	if q.nonce, err = readOCSPExtensions(&tbs, extensionsTag); err != nil {
		return q, err
	}
	if !tbs.Empty() {
		return q, errNotOCSP
	}

	return q, nil
}

func readCertID(in *cryptobyte.String) (id certID, err error) {
	var raw, body, alg, oid, name, key cryptobyte.String
	if !in.ReadASN1Element(&raw, cbasn1.SEQUENCE) {
		return id, errNotOCSP
	}
	id.raw = raw

	// A CertID is a hash algorithm, whose parameters are absent or NULL, the hashes of the issuer's name and key, and the serial.
	if !raw.ReadASN1(&body, cbasn1.SEQUENCE) || !body.ReadASN1(&alg, cbasn1.SEQUENCE) || !alg.ReadASN1(&oid, cbasn1.OBJECT_IDENTIFIER) {
		return id, errNotOCSP
	}
	if !alg.Empty() && !bytes.Equal(alg, []byte{5, 0}) {
		return id, errNotOCSP
	}
	if !body.ReadASN1(&name, cbasn1.OCTET_STRING) || !body.ReadASN1(&key, cbasn1.OCTET_STRING) {
		return id, errNotOCSP
	}
	if !body.ReadASN1Integer(&id.serial) || !body.Empty() {
		return id, errNotOCSP
	}
	if len(id.serial) > 20 {
		return id, errors.New("a serial of more than 20 bytes (RFC 5280 §4.1.2.2)")
	}

	id.issuer = hashedIssuer{hashesOf[string(oid)], string(name), string(key)} // an unknown hash matches no issuer
	return id, nil
}

// readOCSPExtensions reads the optional extensions with a tag, and refuses an unknown critical extension. From the extensions of the whole
// request it returns the nonce's Extension, or nil.
func readOCSPExtensions(in *cryptobyte.String, tag cbasn1.Tag) (nonce []byte, err error) {
	var outer, list cryptobyte.String
	var there bool
	if !in.ReadOptionalASN1(&outer, &there, tag) {
		return nil, errNotOCSP
	}
	if !there {
		return nil, nil
	}
	if !outer.ReadASN1(&list, cbasn1.SEQUENCE) || !outer.Empty() {
		return nil, errNotOCSP
	}

	for !list.Empty() {
		var encoded, e, oid, value cryptobyte.String
		var critical bool
		if !list.ReadASN1Element(&encoded, cbasn1.SEQUENCE) {
			return nil, errNotOCSP
		}

		rest := encoded
		if !rest.ReadASN1(&e, cbasn1.SEQUENCE) || !e.ReadASN1(&oid, cbasn1.OBJECT_IDENTIFIER) {
			return nil, errNotOCSP
		}
		if e.PeekASN1Tag(cbasn1.BOOLEAN) && !e.ReadASN1Boolean(&critical) {
			return nil, errNotOCSP
		}
		if !e.ReadASN1(&value, cbasn1.OCTET_STRING) || !e.Empty() {
			return nil, errNotOCSP
		}

		if critical && !slices.ContainsFunc(understood, func(known []byte) bool { return bytes.Equal(known, oid) }) {
			return nil, errors.New("an unknown critical extension")
		}

		if !bytes.Equal(oid, oidOCSPNonce) || tag != extensionsTag {
			continue
		}

		// The nonce is the requester's text, and goes into what an HSM signs, so its size is bounded.
		size := nonceSize(value)
		validSize := size >= 1 && size <= maxOCSPNonce
		if nonce != nil || !validSize {
			return nil, fmt.Errorf("the nonce must appear once, with 1 to %d bytes (RFC 9654 §2.1)", maxOCSPNonce)
		}
		nonce = encoded
	}

	return nonce, nil
}

// nonceSize returns the length of the nonce in an extnValue: an OCTET STRING (RFC 6960 §4.4.1), or the bare octets that RFC
// 2560 §4.4.1 described and that some programs still send.
func nonceSize(value cryptobyte.String) int {
	var inner cryptobyte.String
	if in := value; in.ReadASN1(&inner, cbasn1.OCTET_STRING) && in.Empty() {
		return len(inner)
	}
	return len(value)
}

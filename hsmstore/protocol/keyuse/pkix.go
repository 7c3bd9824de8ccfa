package keyuse

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/audit/logformat"
)

// outerElement returns the contents of a message that is exactly one DER element with this tag, without trailing bytes.
func outerElement(message []byte, tag cbasn1.Tag) (cryptobyte.String, bool) {
	in := cryptobyte.String(message)
	var body cryptobyte.String
	ok := in.ReadASN1(&body, tag) && in.Empty()
	return body, ok
}

// parseIssuer accepts a TBSCertificate (RFC 5280 §4.1.2), a TBSCertList (§5.1.2) or a CertificationRequestInfo (RFC 2986
// §4.1). They differ in their first bytes: [0] version versus INTEGER 1 or INTEGER 0.
func parseIssuer(b *Binding, message []byte) (Parsed, error) {
	body, ok := outerElement(message, cbasn1.SEQUENCE)
	if !ok {
		return Parsed{}, fmt.Errorf("not one DER SEQUENCE (a TBSCertificate or TBSCertList is expected)")
	}

	if body.PeekASN1Tag(explicitTag(0)) {
		return parseTBSCertificate(b, body)
	}
	if bytes.HasPrefix(body, requestVersion) {
		return parseRequest(b, body)
	}

	return parseTBSCertList(b, body)
}

// explicitTag returns the tag [n] of a constructed, context-specific field.
func explicitTag(n uint8) cbasn1.Tag { return cbasn1.Tag(n).Constructed().ContextSpecific() }

// consistsOf reports whether s is one element of each of these tags, in order, and nothing else.
func consistsOf(s cryptobyte.String, tags ...cbasn1.Tag) bool {
	for _, tag := range tags {
		if !s.SkipASN1(tag) {
			return false
		}
	}
	return s.Empty()
}

// consistsOfOptional is like consistsOf, but each element may be absent.
func consistsOfOptional(s cryptobyte.String, tags ...cbasn1.Tag) bool {
	for _, tag := range tags {
		if !s.SkipOptionalASN1(tag) {
			return false
		}
	}
	return s.Empty()
}

// parseTBSCertificate checks the fields that tie a certificate to this key: the signature algorithm and the issuer name. It
// returns the serial number, and only skips over the validity, the subject, its key and the extensions.
func parseTBSCertificate(b *Binding, s cryptobyte.String) (Parsed, error) {
	if !readVersion3(&s) {
		return Parsed{}, fmt.Errorf("TBSCertificate: version must be 3")
	}

	var serial []byte
	if !s.ReadASN1Integer(&serial) || !isValidSerial(serial) {
		return Parsed{}, fmt.Errorf("TBSCertificate: serialNumber must be positive and of at most 20 bytes")
	}

	if err := readAlgIssuer(b, &s, "TBSCertificate"); err != nil {
		return Parsed{}, err
	}

	// What remains is validity, subject, subjectPublicKeyInfo and [3] extensions.
	if !consistsOf(s, cbasn1.SEQUENCE, cbasn1.SEQUENCE, cbasn1.SEQUENCE, explicitTag(3)) {
		return Parsed{}, fmt.Errorf("TBSCertificate: fields of RFC 5280 §4.1.2 expected, with extensions, without unique ids")
	}

	return Parsed{Kind: KindCertificate, Serial: serial}, nil
}

// readVersion3 reads the version of a TBSCertificate, and reports whether it is v3, which is encoded as 2.
func readVersion3(s *cryptobyte.String) bool {
	var field cryptobyte.String
	var version int
	if !s.ReadASN1(&field, explicitTag(0)) || !field.ReadASN1Integer(&version) {
		return false
	}
	return field.Empty() && version == 2
}

// isValidSerial reports whether a serial number, given without a leading zero, is positive and takes at most 20 bytes in DER.
func isValidSerial(serial []byte) bool {
	switch {
	case len(serial) == 0, bytes.Equal(serial, []byte{0}):
		return false
	case len(serial) == 20:
		// With its top bit set, DER would put a zero before it as a 21st byte.
		return serial[0] < 0x80
	}
	return len(serial) < 20
}

// requestVersion is the version of every CertificationRequestInfo: INTEGER 0.
var requestVersion = []byte{2, 1, 0}

// parseRequest accepts a CertificationRequestInfo that asks another CA to certify the key's own public key. An issuer key must
// ask for the name that it is bound to. The request has no attributes, because the rest of the certificate is the other CA's
// decision.
func parseRequest(b *Binding, s cryptobyte.String) (Parsed, error) {
	var subject, spki, attributes cryptobyte.String
	hasSubject := s.Skip(len(requestVersion)) && s.ReadASN1Element(&subject, cbasn1.SEQUENCE)
	subjectAllowed := b.Purpose != logformat.PurposeIssuer || b.isBoundName(subject)
	if !hasSubject || !subjectAllowed {
		return Parsed{}, fmt.Errorf("CertificationRequestInfo: subject is not the name that the key is bound to")
	}
	if !s.ReadASN1Element(&spki, cbasn1.SEQUENCE) || sha256.Sum256(spki) != b.SPKIHash {
		return Parsed{}, fmt.Errorf("CertificationRequestInfo: the public key is not the key's own")
	}

	noAttributes := s.ReadASN1(&attributes, explicitTag(0)) && attributes.Empty()
	if !noAttributes || !s.Empty() {
		return Parsed{}, fmt.Errorf("CertificationRequestInfo: nothing but empty attributes may follow the public key")
	}

	return Parsed{Kind: KindRequest}, nil
}

// isBoundName reports whether a Name in DER is, byte for byte, the name that the key is bound to. A key without a bound name matches no
// name.
func (b *Binding) isBoundName(name []byte) bool {
	return len(b.Subject) > 0 && bytes.Equal(name, b.Subject)
}

// parseTBSCertList checks the signature algorithm and the issuer name of a CRL, and only skips over its other fields.
func parseTBSCertList(b *Binding, s cryptobyte.String) (Parsed, error) {
	var version int
	if !s.ReadASN1Integer(&version) || version != 1 {
		return Parsed{}, fmt.Errorf("neither a TBSCertificate nor a TBSCertList of version 2")
	}
	if err := readAlgIssuer(b, &s, "TBSCertList"); err != nil {
		return Parsed{}, err
	}

	hasThisUpdate := skipTime(&s)
	hasNextUpdate := skipTime(&s)
	if !hasThisUpdate || !hasNextUpdate {
		return Parsed{}, fmt.Errorf("TBSCertList: thisUpdate and nextUpdate expected")
	}

	// An empty CRL has no revokedCertificates, but every CRL has [0] crlExtensions.
	if !s.SkipOptionalASN1(cbasn1.SEQUENCE) || !consistsOf(s, explicitTag(0)) {
		return Parsed{}, fmt.Errorf("TBSCertList: revokedCertificates and crlExtensions of RFC 5280 §5.1.2 expected")
	}

	return Parsed{Kind: KindCRL}, nil
}

func skipTime(s *cryptobyte.String) bool {
	if s.PeekASN1Tag(cbasn1.UTCTime) {
		return s.SkipASN1(cbasn1.UTCTime)
	}
	return s.SkipASN1(cbasn1.GeneralizedTime)
}

// readAlgIssuer reads the inner AlgorithmIdentifier and the issuer Name of a certificate or CRL. Both must be the key's own, byte
// for byte, so that the key cannot sign in the name of another CA.
func readAlgIssuer(b *Binding, s *cryptobyte.String, what string) error {
	var alg, issuer cryptobyte.String
	if !s.ReadASN1Element(&alg, cbasn1.SEQUENCE) || !bytes.Equal(alg, b.Identifier) {
		return fmt.Errorf("%s: inner signature algorithm is not the key's own", what)
	}
	if !s.ReadASN1Element(&issuer, cbasn1.SEQUENCE) || !b.isBoundName(issuer) {
		return fmt.Errorf("%s: issuer name is not the one that the key is bound to", what)
	}
	return nil
}

// parseOCSP accepts a ResponseData (RFC 6960 §4.2.1).
func parseOCSP(_ *Binding, message []byte) (Parsed, error) {
	s, ok := outerElement(message, cbasn1.SEQUENCE)
	if !ok {
		return Parsed{}, fmt.Errorf("not one DER SEQUENCE (a ResponseData is expected)")
	}

	// The [0] version is optional.
	if !s.SkipOptionalASN1(explicitTag(0)) || !skipResponderID(&s) {
		return Parsed{}, fmt.Errorf("ResponseData: responderID expected")
	}

	var responses cryptobyte.String
	hasProducedAt := s.SkipASN1(cbasn1.GeneralizedTime)
	hasResponses := s.ReadASN1(&responses, cbasn1.SEQUENCE) && !responses.Empty()
	if !hasProducedAt || !hasResponses {
		return Parsed{}, fmt.Errorf("ResponseData: producedAt and at least one response expected")
	}
	if !consistsOfOptional(s, explicitTag(1)) {
		return Parsed{}, fmt.Errorf("ResponseData: nothing but responseExtensions may follow the responses")
	}

	for !responses.Empty() {
		if err := parseSingleResponse(&responses); err != nil {
			return Parsed{}, err
		}
	}

	return Parsed{Kind: KindOCSP}, nil
}

// skipResponderID skips a ResponderID, which is [1] byName or [2] byKey.
func skipResponderID(s *cryptobyte.String) bool {
	if s.PeekASN1Tag(explicitTag(1)) {
		return s.SkipASN1(explicitTag(1))
	}
	return s.SkipASN1(explicitTag(2))
}

// parseSingleResponse reads the next SingleResponse, and checks its shape.
func parseSingleResponse(in *cryptobyte.String) error {
	// A CertID is hashAlgorithm, issuerNameHash, issuerKeyHash and serialNumber.
	var single, id cryptobyte.String
	hasID := in.ReadASN1(&single, cbasn1.SEQUENCE) && single.ReadASN1(&id, cbasn1.SEQUENCE)
	if !hasID || !consistsOf(id, cbasn1.SEQUENCE, cbasn1.OCTET_STRING, cbasn1.OCTET_STRING, cbasn1.INTEGER) {
		return fmt.Errorf("SingleResponse: certID of RFC 6960 §4.1.1 expected")
	}

	if !skipCertStatus(&single) || !single.SkipASN1(cbasn1.GeneralizedTime) {
		return fmt.Errorf("SingleResponse: certStatus and thisUpdate expected")
	}
	if !consistsOfOptional(single, explicitTag(0), explicitTag(1)) {
		return fmt.Errorf("SingleResponse: nothing but nextUpdate and singleExtensions may follow thisUpdate")
	}

	return nil
}

// skipCertStatus skips a CertStatus, which is [0] good, [1] revoked or [2] unknown. Each may be primitive or constructed.
func skipCertStatus(s *cryptobyte.String) bool {
	var status cryptobyte.String
	var tag cbasn1.Tag
	if !s.ReadAnyASN1(&status, &tag) {
		return false
	}
	return tag.Constructed() >= explicitTag(0) && tag.Constructed() <= explicitTag(2)
}

// Object identifiers in CMS signed attributes, as encoded contents.
var (
	oidContentType   = mustHex("2a864886f70d010903")     // RFC 5652 §11.1
	oidMessageDigest = mustHex("2a864886f70d010904")     // RFC 5652 §11.2
	oidTSTInfo       = mustHex("2a864886f70d0109100104") // id-ct-TSTInfo, RFC 3161 §2.4.2
	oidData          = mustHex("2a864886f70d010701")     // id-data, RFC 5652 §4
	oidIndirectData  = mustHex("2b060104018237020104")   // SPC_INDIRECT_DATA_OBJID, Authenticode
)

// parseAttributes accepts CMS signed attributes in the form that is signed: a sorted DER SET OF Attribute (RFC 5652 §5.4), with
// contentType and messageDigest once each. contentType must be among contents, the types of the key's purpose. So a document key
// cannot forge a timestamp or sign a program, a timestamp key cannot sign a document, and no key can sign a request of a
// registration authority (RFC 5272) or any other structure.
func parseAttributes(b *Binding, message []byte, contents ...[]byte) (Parsed, error) {
	set, ok := outerElement(message, cbasn1.SET)
	if !ok {
		return Parsed{}, fmt.Errorf("not one DER SET (CMS signed attributes are expected)")
	}

	var content, digest, previous []byte
	for !set.Empty() {
		var element cryptobyte.String
		if !set.ReadASN1Element(&element, cbasn1.SEQUENCE) {
			return Parsed{}, fmt.Errorf("signed attributes: not a SET OF Attribute")
		}
		if bytes.Compare(previous, element) >= 0 {
			return Parsed{}, fmt.Errorf("signed attributes: not in DER order, or one twice")
		}

		previous = element
		oid, values, ok := splitAttribute(element)
		if !ok {
			return Parsed{}, fmt.Errorf("signed attributes: an Attribute is an OID and a SET of values")
		}

		// With a second contentType or messageDigest, a verifier might read a different attribute from the one that was checked here.
		switch {
		case bytes.Equal(oid, oidContentType):
			if content != nil || !readSingleValue(values, cbasn1.OBJECT_IDENTIFIER, &content) {
				return Parsed{}, fmt.Errorf("signed attributes: contentType must appear once with one OID")
			}
		case bytes.Equal(oid, oidMessageDigest):
			if digest != nil || !readSingleValue(values, cbasn1.OCTET_STRING, &digest) {
				return Parsed{}, fmt.Errorf("signed attributes: messageDigest must appear once with one OCTET STRING")
			}
		}
	}

	isSHA2Size := slices.Contains([]int{32, 48, 64}, len(digest))
	if content == nil || !isSHA2Size {
		return Parsed{}, fmt.Errorf("signed attributes: contentType and a messageDigest of 32, 48 or 64 bytes expected")
	}
	if !slices.ContainsFunc(contents, func(own []byte) bool { return bytes.Equal(own, content) }) {
		return Parsed{}, fmt.Errorf("signed attributes: contentType is not one that keys of this purpose sign")
	}

	if b.isMLDSA() {
		if err := b.checkMLDSA(message, len(digest)); err != nil {
			return Parsed{}, err
		}
	}

	if bytes.Equal(content, oidTSTInfo) {
		return Parsed{Kind: KindTimestamp}, nil
	}

	return Parsed{Kind: KindAttributes}, nil
}

// splitAttribute returns the type of a CMS Attribute, and the contents of its set of values, which must not be empty.
func splitAttribute(element cryptobyte.String) (oid, values cryptobyte.String, ok bool) {
	var attr cryptobyte.String
	if !element.ReadASN1(&attr, cbasn1.SEQUENCE) || !attr.ReadASN1(&oid, cbasn1.OBJECT_IDENTIFIER) {
		return nil, nil, false
	}
	if !attr.ReadASN1(&values, cbasn1.SET) || !attr.Empty() {
		return nil, nil, false
	}
	return oid, values, !values.Empty()
}

// readSingleValue reads an attribute's value into out, and reports whether it has this tag and is the only value.
func readSingleValue(values cryptobyte.String, tag cbasn1.Tag, out *[]byte) bool {
	return values.ReadASN1Bytes(out, tag) && values.Empty()
}

func mustHex(s string) []byte {
	b, err := hex.DecodeString(s)
	if err != nil {
		panic(err)
	}
	return b
}

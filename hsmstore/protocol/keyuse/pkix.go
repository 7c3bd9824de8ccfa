package keyuse

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/audit"
)

// sequence opens the one outer element of a message and allows no trailing bytes.
func sequence(message []byte, tag cbasn1.Tag) (cryptobyte.String, bool) {
	in := cryptobyte.String(message)
	var body cryptobyte.String
	ok := in.ReadASN1(&body, tag) && in.Empty()
	return body, ok
}

// parseIssuer accepts a TBSCertificate (RFC 5280 §4.1.2), a TBSCertList (§5.1.2) or a CertificationRequestInfo (RFC 2986
// §4.1). They differ in their first bytes: [0] version versus INTEGER 1 or INTEGER 0.
func parseIssuer(b *Binding, message []byte) (Parsed, error) {
	body, ok := sequence(message, cbasn1.SEQUENCE)
	if !ok {
		return Parsed{}, fmt.Errorf("not one DER SEQUENCE (a TBSCertificate or TBSCertList is expected)")
	}
	if body.PeekASN1Tag(versionTag) {
		return parseTBSCertificate(b, body)
	}
	if bytes.HasPrefix(body, requestVersion) {
		return parseRequest(b, body)
	}

	return parseTBSCertList(b, body)
}

var versionTag = cbasn1.Tag(0).Constructed().ContextSpecific()

func parseTBSCertificate(b *Binding, s cryptobyte.String) (Parsed, error) {
	var v, alg, issuer cryptobyte.String
	var version int
	var serial []byte
	if !s.ReadASN1(&v, versionTag) || !v.ReadASN1Integer(&version) || !v.Empty() || version != 2 {
		return Parsed{}, fmt.Errorf("TBSCertificate: version must be 3")
	}
	if !s.ReadASN1Integer(&serial) || len(serial) == 0 || len(serial) > 20 || len(serial) == 20 && serial[0] >= 0x80 ||
		bytes.Equal(serial, []byte{0}) {
		return Parsed{}, fmt.Errorf("TBSCertificate: serialNumber must be positive and of at most 20 bytes")
	}

	if err := readAlgIssuer(b, &s, &alg, &issuer, "TBSCertificate"); err != nil {
		return Parsed{}, err
	}

	ext := cbasn1.Tag(3).Constructed().ContextSpecific()
	whole := true
	for range 3 { // validity, subject, subjectPublicKeyInfo
		whole = whole && s.SkipASN1(cbasn1.SEQUENCE)
	}
	if !whole || !s.SkipASN1(ext) || !s.Empty() {
		return Parsed{}, fmt.Errorf("TBSCertificate: fields of RFC 5280 §4.1.2 expected, with extensions, without unique ids")
	}

	return Parsed{Kind: KindCertificate, Serial: serial}, nil
}

// requestVersion is the version of every CertificationRequestInfo: INTEGER 0.
var requestVersion = []byte{2, 1, 0}

// parseRequest accepts a CertificationRequestInfo by which another CA is asked for a certificate for exactly the key's own
// public key, and the name that an issuer is bound to. It has no attributes: the rest of the certificate is the other CA's
// decision.
func parseRequest(b *Binding, s cryptobyte.String) (Parsed, error) {
	var subject, spki, attributes cryptobyte.String
	if !s.Skip(len(requestVersion)) || !s.ReadASN1Element(&subject, cbasn1.SEQUENCE) ||
		b.Purpose == audit.PurposeIssuer && (len(b.Subject) == 0 || !bytes.Equal(subject, b.Subject)) {
		return Parsed{}, fmt.Errorf("CertificationRequestInfo: subject is not the name that the key is bound to")
	}
	if !s.ReadASN1Element(&spki, cbasn1.SEQUENCE) || sha256.Sum256(spki) != b.SPKIHash {
		return Parsed{}, fmt.Errorf("CertificationRequestInfo: the public key is not the key's own")
	}
	if !s.ReadASN1(&attributes, versionTag) || !attributes.Empty() || !s.Empty() {
		return Parsed{}, fmt.Errorf("CertificationRequestInfo: nothing but empty attributes may follow the public key")
	}

	return Parsed{Kind: KindRequest}, nil
}

func parseTBSCertList(b *Binding, s cryptobyte.String) (Parsed, error) {
	var alg, issuer cryptobyte.String
	var version int
	if !s.ReadASN1Integer(&version) || version != 1 {
		return Parsed{}, fmt.Errorf("neither a TBSCertificate nor a TBSCertList of version 2")
	}
	if err := readAlgIssuer(b, &s, &alg, &issuer, "TBSCertList"); err != nil {
		return Parsed{}, err
	}

	thisUpdate := skipTime(&s)
	if nextUpdate := skipTime(&s); !thisUpdate || !nextUpdate {
		return Parsed{}, fmt.Errorf("TBSCertList: thisUpdate and nextUpdate expected")
	}
	if !s.SkipOptionalASN1(cbasn1.SEQUENCE) || !s.SkipASN1(versionTag) || !s.Empty() {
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

// readAlgIssuer reads the inner AlgorithmIdentifier, which must be that of the
// key, and the issuer Name, which must be the pinned one, byte by byte.
func readAlgIssuer(b *Binding, s, alg, issuer *cryptobyte.String, what string) error {
	if !s.ReadASN1Element(alg, cbasn1.SEQUENCE) || !bytes.Equal(*alg, b.Identifier) {
		return fmt.Errorf("%s: inner signature algorithm is not the key's own", what)
	}
	if !s.ReadASN1Element(issuer, cbasn1.SEQUENCE) || len(b.Subject) == 0 || !bytes.Equal(*issuer, b.Subject) {
		return fmt.Errorf("%s: issuer name is not the one that the key is bound to", what)
	}
	return nil
}

// parseOCSP accepts a ResponseData (RFC 6960 §4.2.1).
func parseOCSP(_ *Binding, message []byte) (Parsed, error) {
	s, ok := sequence(message, cbasn1.SEQUENCE)
	if !ok {
		return Parsed{}, fmt.Errorf("not one DER SEQUENCE (a ResponseData is expected)")
	}

	byName, byKey := cbasn1.Tag(1).Constructed().ContextSpecific(), cbasn1.Tag(2).Constructed().ContextSpecific()
	if !s.SkipOptionalASN1(versionTag) || !(s.PeekASN1Tag(byName) && s.SkipASN1(byName) || s.PeekASN1Tag(byKey) && s.SkipASN1(byKey)) {
		return Parsed{}, fmt.Errorf("ResponseData: responderID expected")
	}

	var responses cryptobyte.String
	if !s.SkipASN1(cbasn1.GeneralizedTime) || !s.ReadASN1(&responses, cbasn1.SEQUENCE) || responses.Empty() {
		return Parsed{}, fmt.Errorf("ResponseData: producedAt and at least one response expected")
	}
	if !s.SkipOptionalASN1(cbasn1.Tag(1).Constructed().ContextSpecific()) || !s.Empty() {
		return Parsed{}, fmt.Errorf("ResponseData: nothing but responseExtensions may follow the responses")
	}

	for !responses.Empty() {
		if err := parseSingleResponse(&responses); err != nil {
			return Parsed{}, err
		}
	}

	return Parsed{Kind: KindOCSP}, nil
}

func parseSingleResponse(in *cryptobyte.String) error {
	var single, id, status cryptobyte.String
	var tag cbasn1.Tag
	if !in.ReadASN1(&single, cbasn1.SEQUENCE) || !single.ReadASN1(&id, cbasn1.SEQUENCE) ||
		!id.SkipASN1(cbasn1.SEQUENCE) || !id.SkipASN1(cbasn1.OCTET_STRING) || !id.SkipASN1(cbasn1.OCTET_STRING) ||
		!id.SkipASN1(cbasn1.INTEGER) || !id.Empty() {
		return fmt.Errorf("SingleResponse: certID of RFC 6960 §4.1.1 expected")
	}
	if !single.ReadAnyASN1(&status, &tag) || tag&^0x20 < 0x80 || tag&^0x20 > 0x82 || !single.SkipASN1(cbasn1.GeneralizedTime) {
		return fmt.Errorf("SingleResponse: certStatus and thisUpdate expected")
	}
	if !single.SkipOptionalASN1(versionTag) || !single.SkipOptionalASN1(cbasn1.Tag(1).Constructed().ContextSpecific()) || !single.Empty() {
		return fmt.Errorf("SingleResponse: nothing but nextUpdate and singleExtensions may follow thisUpdate")
	}

	return nil
}

// Object identifiers in CMS signed attributes, as encoded contents.
var (
	oidContentType   = mustHex("2a864886f70d010903")     // RFC 5652 §11.1
	oidMessageDigest = mustHex("2a864886f70d010904")     // RFC 5652 §11.2
	oidTSTInfo       = mustHex("2a864886f70d0109100104") // id-ct-TSTInfo, RFC 3161 §2.4.2
	oidData          = mustHex("2a864886f70d010701")     // id-data, RFC 5652 §4
	oidIndirectData  = mustHex("2b060104018237020104")   // SPC_INDIRECT_DATA_OBJID, Authenticode
)

// parseAttributes accepts CMS signed attributes in the form that is signed: a DER SET OF Attribute (RFC 5652 §5.4), sorted,
// with contentType and messageDigest once each. contentType must be one of the purpose's own: so no document key can forge a
// time or sign a program, no time-stamp key can sign a document, and none of them a request of a registration authority (RFC
// 5272) or other structures.
func parseAttributes(b *Binding, message []byte, contents ...[]byte) (Parsed, error) {
	set, ok := sequence(message, cbasn1.SET)
	if !ok {
		return Parsed{}, fmt.Errorf("not one DER SET (CMS signed attributes are expected)")
	}

	var content, digest, before []byte
	for !set.Empty() {
		var element, attr, oid, values cryptobyte.String
		if !set.ReadASN1Element(&element, cbasn1.SEQUENCE) {
			return Parsed{}, fmt.Errorf("signed attributes: not a SET OF Attribute")
		}
		if bytes.Compare(before, element) >= 0 {
			return Parsed{}, fmt.Errorf("signed attributes: not in DER order, or one twice")
		}

		before = element
		body := element
		if !body.ReadASN1(&attr, cbasn1.SEQUENCE) || !attr.ReadASN1(&oid, cbasn1.OBJECT_IDENTIFIER) ||
			!attr.ReadASN1(&values, cbasn1.SET) || values.Empty() || !attr.Empty() {
			return Parsed{}, fmt.Errorf("signed attributes: an Attribute is an OID and a SET of values")
		}

		switch {
		case bytes.Equal(oid, oidContentType):
			if content != nil || !values.ReadASN1((*cryptobyte.String)(&content), cbasn1.OBJECT_IDENTIFIER) || !values.Empty() {
				return Parsed{}, fmt.Errorf("signed attributes: contentType must appear once with one OID")
			}
		case bytes.Equal(oid, oidMessageDigest):
			if digest != nil || !values.ReadASN1((*cryptobyte.String)(&digest), cbasn1.OCTET_STRING) || !values.Empty() {
				return Parsed{}, fmt.Errorf("signed attributes: messageDigest must appear once with one OCTET STRING")
			}
		}
	}

	if n := len(digest); content == nil || n != 32 && n != 48 && n != 64 {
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

func mustHex(s string) []byte {
	b, err := hex.DecodeString(s)
	if err != nil {
		panic(err)
	}
	return b
}

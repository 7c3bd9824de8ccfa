package signlimit

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"
)

// certificate holds the parts of a TBSCertificate that signing limits bound (RFC 5280 §4.1). Only DER is read, and no extension twice, so
// that no verifier can find in it what was not evaluated here.
type certificate struct {
	notBefore, notAfter time.Time
	subject             []attribute

	rawIssuer        cryptobyte.String
	rawSubject, spki []byte
	rawExtensions    cryptobyte.String // the contents of their list

	keyUsage    x509.KeyUsage
	extKeyUsage []oid
	names       []name
	others      []oid  // the extensions that have no member here
	crlPoints   []byte // the value of that extension

	isCA        bool
	hasPathLen  bool
	pathLen     int
	constraints Rules
}

// attribute is an attribute of a subject.
type attribute struct {
	id     oid
	value  string
	isText bool
}

// oid is the contents of an OBJECT IDENTIFIER in DER.
type oid string

func parseOID(text string) (oid, error) {
	id, err := x509.ParseOID(text)
	isCanonical := err == nil && id.String() == text
	if !isCanonical {
		return "", fmt.Errorf("%.100q is not an OID", text)
	}
	der, err := id.MarshalBinary()
	return oid(der), err
}

func mustOID(text string) oid {
	id, err := parseOID(text)
	if err != nil {
		panic(err)
	}
	return id
}

func (o oid) String() string {
	var id x509.OID
	if id.UnmarshalBinary([]byte(o)) != nil {
		return fmt.Sprintf("%x", string(o))
	}
	return id.String()
}

func readOID(s *cryptobyte.String, out *oid) bool {
	var contents cryptobyte.String
	ok := s.ReadASN1(&contents, tag.OBJECT_IDENTIFIER)
	*out = oid(contents)
	return ok
}

func explicit(n tag.Tag) tag.Tag { return n.ContextSpecific().Constructed() }

// only returns the contents of s, which must be one element with this tag.
func only(s cryptobyte.String, t tag.Tag) (contents cryptobyte.String, ok bool) {
	ok = s.ReadASN1(&contents, t) && s.Empty()
	return contents, ok
}

// skip passes over one element of each of these tags.
func skip(s *cryptobyte.String, tags ...tag.Tag) bool {
	for _, t := range tags {
		if !s.SkipASN1(t) {
			return false
		}
	}
	return true
}

// readTime reads a Time, which has seconds and is in UTC (RFC 5280 §4.1.2.5).
func readTime(s *cryptobyte.String, out *time.Time) bool {
	if s.PeekASN1Tag(tag.UTCTime) {
		return s.ReadASN1UTCTime(out)
	}
	return s.ReadASN1GeneralizedTime(out)
}

func parseCertificate(tbs []byte) (*certificate, error) {
	malformed := errors.New("the TBSCertificate is malformed")

	// The version, the serial, the algorithm and the issuer are the business of the key's purpose.
	s, ok := only(tbs, tag.SEQUENCE)
	c := &certificate{}
	if !ok || !skip(&s, explicit(0), tag.INTEGER, tag.SEQUENCE) || !s.ReadASN1Element(&c.rawIssuer, tag.SEQUENCE) {
		return nil, malformed
	}

	var validity, subject, spki cryptobyte.String
	hasValidity := s.ReadASN1(&validity, tag.SEQUENCE) && readTime(&validity, &c.notBefore) && readTime(&validity, &c.notAfter)
	if !hasValidity || !validity.Empty() {
		return nil, malformed
	}
	if !s.ReadASN1Element(&subject, tag.SEQUENCE) || !c.readSubject(subject) || !s.ReadASN1Element(&spki, tag.SEQUENCE) {
		return nil, malformed
	}
	c.spki = spki

	field, hasField := only(s, explicit(3))
	extensions, hasList := only(field, tag.SEQUENCE)
	if !hasField || !hasList {
		return nil, malformed
	}
	return c, c.readExtensions(extensions)
}

func (c *certificate) readSubject(der []byte) (ok bool) {
	c.rawSubject = der
	c.subject, ok = readName(der)
	return ok
}

// readName returns the attributes of a Name.
func readName(der []byte) (attributes []attribute, ok bool) {
	names, ok := only(der, tag.SEQUENCE)
	if !ok {
		return nil, false
	}

	for !names.Empty() {
		var set cryptobyte.String
		if !names.ReadASN1(&set, tag.SET) {
			return nil, false
		}

		for !set.Empty() {
			var pair, value cryptobyte.String
			var a attribute
			var kind tag.Tag
			if !set.ReadASN1(&pair, tag.SEQUENCE) || !readOID(&pair, &a.id) || !pair.ReadAnyASN1(&value, &kind) || !pair.Empty() {
				return nil, false
			}

			// Programs in C would read a value only up to a zero byte.
			a.value = string(value)
			isString := kind == tag.UTF8String || kind == tag.PrintableString || kind == tag.IA5String
			a.isText = isString && !strings.Contains(a.value, "\x00")
			attributes = append(attributes, a)
		}
	}
	return attributes, true
}

// The extensions of RFC 5280 §4.2, and the extension for the SID of an account ([MS-WCCE] §2.2.2.7.7.4).
var (
	oidKeyUsage         = mustOID("2.5.29.15")
	oidAltNames         = mustOID("2.5.29.17")
	oidBasicConstraints = mustOID("2.5.29.19")
	oidNameConstraints  = mustOID("2.5.29.30")
	oidCRLPoints        = mustOID("2.5.29.31")
	oidExtKeyUsage      = mustOID("2.5.29.37")
	oidSIDExtension     = mustOID("1.3.6.1.4.1.311.25.2")

	// pointers allow nothing: the two key identifiers, the CRL distribution points and the authority's information access.
	pointers = []oid{mustOID("2.5.29.14"), mustOID("2.5.29.35"), oidCRLPoints, mustOID("1.3.6.1.5.5.7.1.1")}
)

// maxExtensions keeps the search for a repeated one short.
const maxExtensions = 256

func (c *certificate) readExtensions(list cryptobyte.String) error {
	c.rawExtensions = list

	seen := make([]oid, 0, 16)
	for !list.Empty() {
		var e cryptobyte.String
		var id oid
		critical := false
		ok := list.ReadASN1(&e, tag.SEQUENCE) && readOID(&e, &id)
		if ok && e.PeekASN1Tag(tag.BOOLEAN) {
			ok = e.ReadASN1Boolean(&critical)
		}

		value, hasValue := only(e, tag.OCTET_STRING)
		isNew := !slices.Contains(seen, id) && len(seen) < maxExtensions
		if !ok || !hasValue || !isNew || !c.readExtension(id, critical, value) {
			return fmt.Errorf("the extension %.100s is malformed, or there twice", id)
		}
		seen = append(seen, id)
	}
	return nil
}

func (c *certificate) readExtension(id oid, critical bool, value cryptobyte.String) bool {
	switch {
	case id == oidKeyUsage:
		return c.readKeyUsage(value)
	case id == oidExtKeyUsage:
		return c.readExtKeyUsage(value)
	case id == oidBasicConstraints:
		return c.readBasicConstraints(value)
	case id == oidAltNames || id == oidSIDExtension:
		return c.readNames(value)
	case id == oidNameConstraints && critical: // a verifier may ignore any others
		return c.readNameConstraints(value)
	case id == oidCRLPoints:
		c.crlPoints = value
	case !slices.Contains(pointers, id):
		c.others = append(c.others, id)
	}
	return true
}

func (c *certificate) readKeyUsage(value cryptobyte.String) bool {
	var bits asn1.BitString
	if !value.ReadASN1BitString(&bits) || !value.Empty() || bits.BitLength > 16 {
		return false
	}

	for i := range bits.BitLength {
		c.keyUsage |= x509.KeyUsage(bits.At(i)) << i
	}
	return true
}

func (c *certificate) readExtKeyUsage(value cryptobyte.String) bool {
	list, ok := only(value, tag.SEQUENCE)
	for ok && !list.Empty() {
		var id oid
		ok = readOID(&list, &id)
		c.extKeyUsage = append(c.extKeyUsage, id)
	}
	return ok
}

func (c *certificate) readBasicConstraints(value cryptobyte.String) bool {
	fields, ok := only(value, tag.SEQUENCE)
	if ok && fields.PeekASN1Tag(tag.BOOLEAN) {
		ok = fields.ReadASN1Boolean(&c.isCA)
	}
	if ok && c.isCA && !fields.Empty() {
		ok = fields.ReadASN1Integer(&c.pathLen) && c.pathLen >= 0
		c.hasPathLen = true
	}
	return ok && fields.Empty()
}

// signsForCAs reports whether some verifier would take it for the certificate of a CA, or of the signer of a CA's CRLs.
func (c *certificate) signsForCAs() bool {
	return c.isCA || c.keyUsage&(x509.KeyUsageCertSign|x509.KeyUsageCRLSign) != 0
}

func (c *certificate) readNames(value cryptobyte.String) bool {
	list, ok := only(value, tag.SEQUENCE)
	for ok && !list.Empty() {
		var contents cryptobyte.String
		var kind tag.Tag
		ok = list.ReadAnyASN1(&contents, &kind)
		c.names = append(c.names, generalName(kind, contents))
	}
	return ok
}

// The kinds of a GeneralName (RFC 5280 §4.2.1.6).
var (
	tagOther  = explicit(0)
	tagIP     = tag.Tag(7).ContextSpecific()
	textKinds = map[tag.Tag]nameKind{
		tag.Tag(1).ContextSpecific(): kindEmail,
		tag.Tag(2).ContextSpecific(): kindDNS,
		tag.Tag(6).ContextSpecific(): kindURI,
	}
)

// generalName returns a name of the kind kindUnknown, which no rule permits, for all that it cannot read.
func generalName(t tag.Tag, contents cryptobyte.String) name {
	if kind, isText := textKinds[t]; isText {
		return textName(kind, string(contents))
	}
	if address, ok := netip.AddrFromSlice(contents); ok && t == tagIP {
		return addressName(address)
	}
	if t == tagOther {
		return otherName(contents)
	}
	return name{kind: kindUnknown}
}

// The types of otherName: a user principal name and a SID ([MS-WCCE] §2.2.2.7.5, §2.2.2.7.7.4), and a permanent identifier (RFC 4043).
var (
	oidUPN    = mustOID("1.3.6.1.4.1.311.20.2.3")
	oidSID    = mustOID("1.3.6.1.4.1.311.25.2.1")
	oidDevice = mustOID("1.3.6.1.5.5.7.8.3")
)

func otherName(s cryptobyte.String) name {
	var id oid
	hasType := readOID(&s, &id)
	value, hasValue := only(s, explicit(0))
	if !hasType || !hasValue {
		return name{kind: kindUnknown}
	}

	if text, ok := only(value, tag.UTF8String); ok && id == oidUPN {
		return textName(kindUPN, string(text))
	}
	if text, ok := only(value, tag.OCTET_STRING); ok && id == oidSID {
		return textName(kindSID, string(text))
	}
	if fields, ok := only(value, tag.SEQUENCE); ok && id == oidDevice {
		return deviceName(fields)
	}
	return name{kind: kindUnknown}
}

// deviceName writes a permanent identifier as profiles do: its value, and after a slash its assigner if it has one.
func deviceName(fields cryptobyte.String) name {
	var value cryptobyte.String
	if !fields.ReadASN1(&value, tag.UTF8String) || slices.Contains(value, '/') {
		return name{kind: kindUnknown}
	}
	if fields.Empty() {
		return textName(kindDevice, string(value))
	}

	assigner, ok := only(fields, tag.OBJECT_IDENTIFIER)
	if !ok {
		return name{kind: kindUnknown}
	}
	return textName(kindDevice, string(value)+"/"+oid(assigner).String())
}

// readNameConstraints writes the subtrees as rules for names (RFC 5280 §4.2.1.10).
func (c *certificate) readNameConstraints(value cryptobyte.String) bool {
	var permitted, excluded cryptobyte.String
	fields, ok := only(value, tag.SEQUENCE)
	ok = ok && fields.ReadOptionalASN1(&permitted, nil, explicit(0)) && fields.ReadOptionalASN1(&excluded, nil, explicit(1))
	return ok && fields.Empty() && readSubtrees(permitted, &c.constraints.Permit) && readSubtrees(excluded, &c.constraints.Deny)
}

func readSubtrees(list cryptobyte.String, rules *[]string) bool {
	for !list.Empty() {
		var subtree, base cryptobyte.String
		var kind tag.Tag
		if !list.ReadASN1(&subtree, tag.SEQUENCE) || !subtree.ReadAnyASN1(&base, &kind) {
			return false
		}

		// A subtree with a minimum or a maximum is none that an allowance has.
		text := string(kindUnknown)
		if subtree.Empty() {
			text = subtreeText(kind, base)
		}
		*rules = append(*rules, text)
	}
	return true
}

func subtreeText(t tag.Tag, base []byte) string {
	if kind, isText := textKinds[t]; isText {
		return string(kind) + ":" + string(base)
	}

	// A network is an address followed by its mask.
	address, ok := netip.AddrFromSlice(base[:len(base)/2])
	ones, bits := net.IPMask(base[len(base)/2:]).Size()
	if t != tagIP || !ok || bits != address.BitLen() {
		return string(kindUnknown)
	}
	return string(kindIP) + ":" + netip.PrefixFrom(address, ones).String()
}

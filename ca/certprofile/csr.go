package certprofile

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/audit"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// maxCSR bounds a certification request in bytes.
const maxCSR = 64 << 10

// maxNames bounds the names of one certificate.
const maxNames = 100

// maxVersionOfCSR is the highest version that a request may state.
const maxVersionOfCSR = 2

// maxExtensions bounds the extensions of a request.
const maxExtensions = 32

var (
	oidCommonName = asn1.ObjectIdentifier{2, 5, 4, 3}
)

// CSR is what a certification request may contribute to a certificate: its public
// key, proved by its signature, and the names that it asks for.
type CSR struct {
	*x509.CertificateRequest
	Names []san.Name // in canonical form, each once
	SPKI  [32]byte   // the SHA-256 of the SubjectPublicKeyInfo
}

// maxSubject bounds a subject that users decide on: they must see all of it.
const maxSubject = 1024

// RequestedNames lists in words what a request asks for: its subject, if it has one, then its names, as kind:value. Anyone
// who has the request can derive the same text.
func RequestedNames(der []byte) ([]string, error) { return RequestedWith(der, Beside{}) }

// RequestedWith is [RequestedNames] for a request with the names that accompany it.
func RequestedWith(der []byte, b Beside) ([]string, error) {
	r, err := ReadCSR(der)
	if err != nil {
		return nil, err
	}

	c := &CSR{CertificateRequest: r}
	if err := c.readOwnNames(b); err != nil {
		return nil, err
	}
	for _, n := range b.Names {
		c.Add(n)
	}

	// pkix.Name shows only the last CN and the last serialNumber. Users must see all of them.
	subject := r.Subject.String()
	if asked := c.AskedSubject(); len(asked.Values(dn.CN)) > 1 || len(asked.Values("serialNumber")) > 1 {
		subject = asked.String()
	}
	if len(subject) > maxSubject {
		return nil, refusal.New(refusal.BadCSR, "csr.subject",
			"it has more than %d bytes, which is the limit; leave out what is not needed", maxSubject)
	}

	out := []string{}
	if subject != "" {
		out = append(out, audit.Text(subject, 2*maxSubject))
	}

	for _, n := range c.Names {
		out = append(out, n.String())
	}

	return out, nil
}

// possessionAlgorithms are the signature algorithms that prove possession of the key. SHA-1 is accepted for old Windows and
// appliances: nobody gains from a collision between requests that the key's holder signs.
var possessionAlgorithms = []x509.SignatureAlgorithm{
	x509.ECDSAWithSHA256, x509.ECDSAWithSHA384, x509.ECDSAWithSHA512, x509.SHA256WithRSA, x509.SHA384WithRSA, x509.SHA512WithRSA,
	x509.SHA256WithRSAPSS, x509.SHA384WithRSAPSS, x509.SHA512WithRSAPSS, x509.SHA1WithRSA, x509.ECDSAWithSHA1, x509.PureEd25519,
	x509.MLDSA44, x509.MLDSA65, x509.MLDSA87,
}

// ParseCSR reads a PKCS #10 request (RFC 2986) strictly. Attributes of the subject that the profile does not take are
// ignored, as clients fill them with all sorts of text ([LeftOut] names them); extensions outside a short list are refused.
func ParseCSR(der []byte, p *Profile) (*CSR, error) { return ParseCSRWith(der, p, Beside{}) }

// ParseCSRWith is [ParseCSR] for a request that something accompanies.
func ParseCSRWith(der []byte, p *Profile, b Beside) (*CSR, error) {
	r, err := provenCSR(der, p)
	if err != nil {
		return nil, err
	}

	// The value of an extension is inside an OCTET STRING, so the check of the whole request has not looked into it.
	for _, e := range r.Extensions {
		if b.ignores(e) {
			continue
		}
		if at, wrong := StrictDER(e.Value); wrong != "" {
			return nil, refusal.New(refusal.BadCSR, "csr.extensions", "extension %s is not DER (X.690): %s, at byte %d of its value",
				e.Id, wrong, at)
		}
		if err := CheckExtension(e.Id, e.Value, p); err != nil {
			return nil, err
		}
	}

	c := &CSR{CertificateRequest: r, SPKI: sha256.Sum256(r.RawSubjectPublicKeyInfo)}
	if err := c.readOwnNames(b); err != nil {
		return nil, err
	}

	// An appliance that cannot write names into its CSR cannot do so at the renewal either.
	if b.Renews != nil && len(c.Names) == 0 {
		b.Names = san.Of(b.Renews)
	}
	if len(b.Names) > 0 {
		return c, c.addNames(b, p)
	}

	if err := c.readMailboxes(p); err != nil {
		return nil, err
	}
	if p.FreeCommonName() {
		return c, nil
	}

	return c, c.ReadCommonName()
}

// AskedSubject returns the subject of the request. Its CN is the CN in c.Subject, which [CSR.ReadCommonName] may have rewritten to the
// spelling of the name that it repeats.
func (c *CSR) AskedSubject() dn.Name {
	asked, _ := dn.FromDER(c.RawSubject) // crypto/x509 has read it
	if c.Subject.CommonName == "" {
		return asked
	}
	return asked.WithCommonName(c.Subject.CommonName)
}

// DefaultCommonName gives a CN to a request that has none.
func (c *CSR) DefaultCommonName(cn string) {
	if cn == "" || c.Subject.CommonName != "" {
		return
	}
	c.Subject.CommonName = cn
	c.Subject.Names = append(c.Subject.Names, pkix.AttributeTypeAndValue{Type: oidCommonName, Value: cn})
}

// readMailboxes adds to the names each emailAddress that the subject will have. Mail programs trust both alike, so the same rules
// must apply (RFC 5280 §4.1.2.6).
func (c *CSR) readMailboxes(p *Profile) error {
	if !p.Takes(dn.Email) {
		return nil
	}

	for _, address := range c.AskedSubject().Values(dn.Email) {
		n, err := san.Parse(san.Email, address)
		if err != nil {
			return refusal.New(refusal.BadCSR, "csr.subject."+dn.Email, "%s", refusal.As(err).Phrase())
		}
		if p.allowsKind(san.Email) {
			c.Add(n)
		}
	}

	return nil
}

// provenCSR reads a request whose key the profile allows, and whose signature proves possession of that key.
func provenCSR(der []byte, p *Profile) (*x509.CertificateRequest, error) {
	r, err := readCSR(der)
	if err != nil {
		return nil, err
	}

	// The key is checked before the signature, so that no signature is verified with a key of a size that the requester chose
	// freely.
	if err := CheckKey("csr.subjectPublicKeyInfo", r.PublicKey, p.Keys); err != nil {
		return nil, err
	}

	// A key is known by the hash of its encoding, so it must have only one encoding. With another encoding, a blocked key would pass for a
	// new key.
	spki, err := x509.MarshalPKIXPublicKey(r.PublicKey)
	canonical := err == nil && bytes.Equal(spki, r.RawSubjectPublicKeyInfo)
	if !canonical {
		return nil, refusal.New(refusal.BadPublicKey, "csr.subjectPublicKeyInfo", "the key is not encoded as RFC 3279 and RFC 5480 require")
	}
	if !slices.Contains(possessionAlgorithms, r.SignatureAlgorithm) {
		return nil, refusal.New(refusal.BadCSR, "csr.signatureAlgorithm",
			"sign the request with ECDSA or RSA and SHA-256, SHA-384 or SHA-512")
	}
	if err := r.CheckSignature(); err != nil {
		return nil, refusal.New(refusal.BadCSR, "csr.signature", "the request is not signed by the key that it carries (RFC 2986 §4.2)")
	}

	return r, nil
}

// readCSR parses a request, and checks only its syntax.
func readCSR(der []byte) (*x509.CertificateRequest, error) {
	if len(der) > maxCSR {
		return nil, refusal.New(refusal.BadCSR, "csr", "it has %d bytes, at most %d are accepted", len(der), maxCSR)
	}
	if at, wrong := StrictDER(der); wrong != "" {
		return nil, refusal.New(refusal.BadCSR, "csr",
			"it is not DER (X.690): %s, at byte %d; create a new one, e.g. with openssl req -new -outform DER", wrong, at)
	}

	spki, err := checkStructure(der)
	if err != nil {
		return nil, err
	}

	if err := checkKeyForm(spki); err != nil {
		return nil, err
	}

	r, err := certfile.ParseRequest(der)
	if err != nil {
		if _, malformed := x509.ParsePKIXPublicKey(spki); malformed != nil {
			return nil, refusal.New(refusal.BadPublicKey, "csr.subjectPublicKeyInfo",
				"the key is malformed, of an unknown kind, or a point that is not on its curve; generate a new key")
		}
		return nil, refusal.New(refusal.BadCSR, "csr",
			"it cannot be read as a PKCS #10 request (RFC 2986): %s; create a new one, e.g. with openssl req -new",
			phrase.Message(parseProblem(err)))
	}

	// PKCS #10 has only version 0. Some firmware, and Ruby's acme-client before late 2024, write a version of X.509 there. The number
	// does not reach the certificate.
	if r.Version < 0 || r.Version > maxVersionOfCSR {
		return nil, refusal.New(refusal.BadCSR, "csr", "its version is %d; there is only version 0 of PKCS #10 (RFC 2986 §4.1)", r.Version)
	}

	return r, nil
}

// ReadCSR parses a request for a caller that needs its content before the CA checks it. If it cannot be parsed, the error is the
// [*refusal.Error] that the CA would give.
func ReadCSR(der []byte) (*x509.CertificateRequest, error) {
	r, err := certfile.ParseRequest(der)
	if err != nil || r.PublicKey == nil {
		return readCSR(der)
	}
	return r, nil
}

// parseProblem says why crypto/x509 rejects a request, and the remedy where it is known.
func parseProblem(err error) string {
	why := refusal.Clip(strings.TrimPrefix(err.Error(), "x509: "))
	switch {
	case strings.Contains(why, "dNSName"), strings.Contains(why, "IA5String"):
		return why + " (non-ASCII letters are written as punycode, xn--…)"
	case strings.Contains(why, "IP address"), strings.Contains(why, "iPAddress"):
		return why + " (an address has 4 bytes, or 16 for IPv6)"
	}
	return why
}

// ReadNames collects the names in canonical form, each once, in the order dNSName, iPAddress, rfc822Name, URI, otherName.
func (c *CSR) ReadNames() error {
	others, err := san.OtherNames(c.Extensions)
	if err != nil {
		return asCSRRefusal(err)
	}

	written := append(san.Of(&x509.Certificate{
		DNSNames: c.DNSNames, IPAddresses: c.IPAddresses, EmailAddresses: c.EmailAddresses, URIs: c.URIs,
	}), others...)
	if len(written) > maxNames {
		return refusal.New(refusal.BadCSR, "csr.subjectAltName", "it asks for %d names, at most %d are allowed in one certificate",
			len(written), maxNames)
	}

	for _, w := range written {
		// A SID in the form of a URI names the account just the same, so it must pass the checks of a SID.
		if sid, ok := strings.CutPrefix(w.Value, san.SIDInURI); ok && w.Kind == san.URI {
			w = san.Name{Kind: san.SID, Value: sid}
		}
		n, err := san.ParsePrivate(w.Kind, w.Value)
		if err != nil {
			return asCSRRefusal(err)
		}
		c.Add(n)
	}

	return nil
}

// maxCommonName is ub-common-name of RFC 5280 appendix A.1.
const maxCommonName = 64

// ReadCommonName requires that the CN, if there is one, repeats a subject alternative name, and rewrites it to that name's
// spelling. So the CN never says more than the names do. In a request without names, a CN that is a host becomes the only name.
func (c *CSR) ReadCommonName() error {
	const field = "csr.subject.commonName"
	count := 0
	for _, a := range c.Subject.Names {
		if a.Type.Equal(oidCommonName) {
			count++
		}
	}

	cn := c.Subject.CommonName
	switch {
	case count == 0:
		return nil
	case count > 1:
		return refusal.New(refusal.BadCSR, field, "there are %d of them; leave them out or repeat one of the subject alternative names",
			count)
	case cn == "":
		return nil
	case len(cn) > maxCommonName:
		return refusal.New(refusal.BadCSR, field, "it has %d characters, at most %d are allowed; leave it out", len(cn), maxCommonName)
	}

	if n, err := san.ParsePrivate(san.DNS, cn); err == nil && len(c.Names) == 0 {
		c.Add(n) // old clients put their only name here (RFC 8555 §7.4)
	}

	n, repeats := nameRepeatedBy(c.Names, cn)
	if !repeats {
		return refusal.New(refusal.BadCSR, field,
			"%q is not among the subject alternative names; repeat one of them, or use a profile that takes any text there, such as person",
			refusal.Clip(cn))
	}

	for i, a := range c.Subject.Names {
		if a.Type.Equal(oidCommonName) {
			c.Subject.Names[i].Value = n.Value
		}
	}

	c.Subject.CommonName = n.Value
	return nil
}

// Rename replaces the names of the request. A CN that gets into the certificate must be one of them; under [MatchingName] any other CN is
// left out.
func (c *CSR) Rename(names []san.Name, p *Profile) error {
	if err := CheckNameCount(len(names)); err != nil {
		return err
	}

	c.Names = nil
	for _, n := range names {
		c.Add(n)
	}
	if err := c.readMailboxes(p); err != nil {
		return err
	}
	if p.FreeCommonName() {
		return nil
	}

	// A CN that repeats no name is harmless if the profile leaves it out. A template gets it in any case.
	leavesOutOtherCN := !p.Takes(dn.CN) || p.Subject.CommonName == MatchingName
	if leavesOutOtherCN && p.Template == "" {
		return nil
	}

	return c.ReadCommonName()
}

// CheckNameCount refuses more names than any certificate can have.
func CheckNameCount(n int) error {
	if n > maxNames {
		return refusal.New(refusal.BadCSR, "csr.subjectAltName", "%d names are requested, at most %d are allowed in one certificate",
			n, maxNames)
	}
	return nil
}

// Add gives the request a name that it does not have yet.
func (c *CSR) Add(n san.Name) {
	if !slices.Contains(c.Names, n) {
		c.Names = append(c.Names, n)
	}
}

// asCSRRefusal turns the refusal of a name into a refusal of the request's subjectAltName.
func asCSRRefusal(err error) error {
	if r, ok := err.(*refusal.Error); ok {
		return r.Recast(refusal.BadCSR, "csr.subjectAltName")
	}
	return err
}

// CheckExtension checks one requested extension against the profile. Whether it is marked critical makes no difference: allowed
// extensions are understood, and everything else is refused. An extension that passes is not thereby copied into the certificate.
func CheckExtension(id asn1.ObjectIdentifier, value []byte, p *Profile) error {
	switch {
	case slices.ContainsFunc(p.Copies, id.Equal), id.Equal(san.OIDSIDExtension): // a SID is checked with the names
		return nil
	case id.Equal(OIDSAN):
		return checkSANKinds(value)
	case p.writesItself(id):
		return nil
	case slices.ContainsFunc(ignoredExtensions, id.Equal), isNetscapeExtension(id):
		return nil
	case id.Equal(oidTLSFeature):
		// certbot and mod_md can ask for must-staple. It would break their site whenever the issuer has no OCSP responder, so it is
		// left out.
		return nil
	case id.Equal(OIDBasicConstraints):
		if !slices.Contains(endEntityConstraints, string(value)) {
			return refusal.New(refusal.BadCSR, "csr.basicConstraints",
				"it asks for a CA certificate or a path length; profile %s issues end-entity certificates", p.Name)
		}
		return nil
	case id.Equal(OIDKeyUsage):
		var bits asn1.BitString
		if !unmarshalsExactly(value, &bits) {
			return refusal.New(refusal.BadCSR, "csr.keyUsage", "it is not a key usage (RFC 5280 §4.2.1.3)")
		}
		const keyCertSign, cRLSign = 5, 6
		if bits.At(keyCertSign) != 0 || bits.At(cRLSign) != 0 {
			return refusal.New(refusal.BadCSR, "csr.keyUsage",
				"it asks for keyCertSign or cRLSign; profile %s issues end-entity certificates", p.Name)
		}
		return nil
	case id.Equal(OIDExtKeyUsage):
		var ekus []asn1.ObjectIdentifier
		if !unmarshalsExactly(value, &ekus) {
			return refusal.New(refusal.BadCSR, "csr.extKeyUsage", "it is not an extended key usage (RFC 5280 §4.2.1.12)")
		}
		for _, e := range ekus {
			if !slices.ContainsFunc(p.asksEKU, e.Equal) && !p.givesEKU(e) {
				return refusal.New(refusal.BadCSR, "csr.extKeyUsage", "it asks for %s, which profile %s does not allow", e, p.Name)
			}
		}
		return nil
	}

	return refusal.New(refusal.BadCSR, "csr.extensions", "extension %s is not allowed in a request; leave it out: the profile decides", id)
}

// writesItself reports whether an extension is one that an issuer writes, whatever is asked for. Clients that build their request
// from an old certificate repeat these, as libest does (est_client_reenroll) and openssl x509 -x509toreq can.
func (p *Profile) writesItself(id asn1.ObjectIdentifier) bool {
	ofProfile := slices.ContainsFunc(p.Extensions, func(e Extension) bool { return id.Equal(asn1.ObjectIdentifier(e.ID)) })
	return ofProfile || slices.ContainsFunc(issuersExtensions, id.Equal)
}

var issuersExtensions = []asn1.ObjectIdentifier{
	OIDSKI, oidAKI, oidAIA, oidCDP, oidFreshest, oidNoRevAvail, oidPolicies, oidIssuerAltName,
	{1, 3, 6, 1, 4, 1, 11129, 2, 4, 2}, // the timestamps of Certificate Transparency (RFC 6962 §3.3), from a public CA
}

// givesEKU reports whether the profile's certificates have an extended key usage.
func (p *Profile) givesEKU(id asn1.ObjectIdentifier) bool {
	if known, ok := knownEKU(id); ok {
		return slices.Contains(p.EKU, known)
	}
	return slices.ContainsFunc(p.OtherEKU, id.Equal)
}

// Extensions that programs add to every request and that users cannot turn off. They ask for nothing that a certificate
// needs: the profile decides.
var (
	ignoredExtensions = []asn1.ObjectIdentifier{
		{1, 2, 840, 113549, 1, 9, 15},   // sMIMECapabilities (RFC 8551 §2.5.2), from IIS Manager
		{1, 3, 6, 1, 4, 1, 311, 20, 2},  // template name, from certreq, like the next two ([MS-WCCE] §2.2.2.7.7)
		{1, 3, 6, 1, 4, 1, 311, 21, 7},  // a template's OID and version
		{1, 3, 6, 1, 4, 1, 311, 21, 10}, // application policies, which repeat extKeyUsage
		{1, 2, 840, 113533, 7, 65, 0},   // version of Entrust's clients
	}
	netscape = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1} // nsCertType, nsComment and others, from OPNsense and old openssl.cnf files
)

func isNetscapeExtension(id asn1.ObjectIdentifier) bool {
	return len(id) > len(netscape) && id[:len(netscape)].Equal(netscape)
}

// endEntityConstraints are the encodings of the BasicConstraints of an end entity (RFC 5280 §4.2.1.9): the empty SEQUENCE, and the
// FALSE that some clients write although it is the default.
var endEntityConstraints = []string{"\x30\x00", "\x30\x03\x01\x01\x00"}

// checkStructure refuses a request that two parsers could read differently: a request with fields that RFC 2986 §4 does not define, which
// crypto/x509 ignores, and a request with two extension requests. It returns the SubjectPublicKeyInfo.
func checkStructure(der []byte) (spki []byte, err error) {
	bad := refusal.New(refusal.BadCSR, "csr", "it is DER, but its fields are not those of a PKCS #10 request (RFC 2986 §4)")
	in := cryptobyte.String(der)
	var request, body, key, attrs cryptobyte.String

	// A CertificationRequest is the signed body, the signature's algorithm, and the signature.
	hasBody := in.ReadASN1(&request, cbasn1.SEQUENCE) && request.ReadASN1(&body, cbasn1.SEQUENCE)
	hasSignature := request.SkipASN1(cbasn1.SEQUENCE) && request.SkipASN1(cbasn1.BIT_STRING)
	if !hasBody || !hasSignature || !request.Empty() {
		return nil, bad
	}

	// The body is the version, the subject, the key, and the attributes.
	if !body.SkipASN1(cbasn1.INTEGER) || !body.SkipASN1(cbasn1.SEQUENCE) || !body.ReadASN1Element(&key, cbasn1.SEQUENCE) {
		return nil, bad
	}
	if !body.ReadOptionalASN1(&attrs, nil, cbasn1.Tag(0).ContextSpecific().Constructed()) || !body.Empty() {
		return nil, bad
	}

	requested := false
	for !attrs.Empty() {
		var attr, values, exts cryptobyte.String
		var id asn1.ObjectIdentifier
		if !attrs.ReadASN1(&attr, cbasn1.SEQUENCE) || !attr.ReadASN1ObjectIdentifier(&id) {
			return nil, bad
		}
		if !attr.ReadASN1(&values, cbasn1.SET) || !attr.Empty() {
			return nil, bad
		}
		if !id.Equal(certfile.ExtensionRequest) && !id.Equal(certfile.OldExtensionRequest) {
			continue
		}
		if requested {
			return nil, refusal.New(refusal.BadCSR, "csr.attributes", "there are two extension requests; only one is allowed")
		}

		requested = true
		if !values.ReadASN1(&exts, cbasn1.SEQUENCE) || !values.Empty() {
			return nil, bad
		}
		if err := checkExtensionList(exts); err != nil {
			return nil, err
		}
	}

	return key, nil
}

// checkExtensionList refuses a list of extensions (RFC 5280 §4.1) that is malformed or too long, or that has one of them twice.
func checkExtensionList(exts cryptobyte.String) error {
	seen := map[string]bool{}
	for !exts.Empty() {
		var ext cryptobyte.String
		var id asn1.ObjectIdentifier
		if !exts.ReadASN1(&ext, cbasn1.SEQUENCE) || !ext.ReadASN1ObjectIdentifier(&id) || !ext.SkipOptionalASN1(cbasn1.BOOLEAN) ||
			!ext.SkipASN1(cbasn1.OCTET_STRING) || !ext.Empty() {
			return refusal.New(refusal.BadCSR, "csr.extensions", "the requested extensions cannot be read (RFC 5280 §4.1)")
		}

		if len(seen) == maxExtensions {
			return refusal.New(refusal.BadCSR, "csr.extensions", "there are more than %d extensions", maxExtensions)
		}
		if seen[id.String()] {
			return refusal.New(refusal.BadCSR, "csr.extensions", "extension %s appears twice", id)
		}
		seen[id.String()] = true
	}

	return nil
}

// knownSANs are the tags of otherName, rfc822Name, dNSName, uniformResourceIdentifier and iPAddress
// (RFC 5280 §4.2.1.6).
var knownSANs = []cbasn1.Tag{
	cbasn1.Tag(0).ContextSpecific().Constructed(),
	cbasn1.Tag(1).ContextSpecific(), cbasn1.Tag(2).ContextSpecific(), cbasn1.Tag(6).ContextSpecific(), cbasn1.Tag(7).ContextSpecific(),
}

// checkSANKinds refuses the kinds of names that crypto/x509 silently ignores, such as directoryName and registeredID.
// [san.OtherNames] checks each otherName.
func checkSANKinds(value []byte) error {
	in := cryptobyte.String(value)
	var names cryptobyte.String
	if !in.ReadASN1(&names, cbasn1.SEQUENCE) || !in.Empty() {
		return refusal.New(refusal.BadCSR, "csr.subjectAltName", "it cannot be read (RFC 5280 §4.2.1.6)")
	}

	for !names.Empty() {
		var v cryptobyte.String
		var tag cbasn1.Tag
		if !names.ReadAnyASN1(&v, &tag) || !slices.Contains(knownSANs, tag) {
			return refusal.New(refusal.BadCSR, "csr.subjectAltName",
				"it contains a kind of name that is not allowed; allowed: dNSName, iPAddress, rfc822Name, uniformResourceIdentifier, UPN")
		}
	}

	return nil
}

// Requested returns what a request asks for, in the format of audit.TagAsked: the attributes of its subject, most of which no
// certificate carries, then the names in the order given.
func (c *CSR) Requested(names []san.Name) string {
	var lines []string
	for _, a := range c.Subject.Names {
		kind := a.Type.String()
		if s, ok := attributeNames[kind]; ok {
			kind = s
		}
		lines = append(lines, kind+"="+audit.Text(fmt.Sprint(a.Value), 1024))
	}

	for _, n := range names {
		lines = append(lines, n.String())
	}

	return strings.Join(lines, "\n")
}

// attributeNames are the usual names of attributes (RFC 4514 §3, RFC 2985 §5.2.1).
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.4": "SN", "2.5.4.5": "serialNumber", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET",
	"2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.12": "title", "2.5.4.17": "postalCode", "2.5.4.42": "GN", "0.9.2342.19200300.100.1.1": "UID",
	"0.9.2342.19200300.100.1.25": "DC", "1.2.840.113549.1.9.1": "emailAddress",
}

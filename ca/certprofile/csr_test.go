package certprofile_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// copiedExtension is the extension that serverProfile copies from requests.
var copiedExtension = asn1.ObjectIdentifier{1, 2, 3, 4}

// serverProfile returns a profile for TLS servers, with some members of its JSON replaced.
func serverProfile(t *testing.T, members string) *certprofile.Profile {
	t.Helper()
	const defaults = `"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"],
		"names": {"kinds": ["dns"]}, "csr_extensions": ["1.2.3.4"]`

	var all map[string]json.RawMessage
	for _, text := range []string{defaults, members} {
		if err := json.Unmarshal([]byte("{"+text+"}"), &all); err != nil {
			t.Fatalf("decoding %s: %v", text, err)
		}
	}

	p, err := certprofile.Read("server", must(json.Marshal(all)))
	if err != nil {
		t.Fatalf("reading a profile with %s: %v", members, err)
	}
	return p
}

// requestWith returns a request for a.lab after a change.
func requestWith(change func(*csrtest.Request)) []byte {
	r := csrtest.Asking(csrtest.DNS("a.lab"))
	change(&r)
	return r.DER()
}

// requestFor returns a request for a.lab with exactly these extensions.
func requestFor(extensions ...pkix.Extension) []byte {
	return csrtest.Request{Subject: csrtest.Subject("a.lab"), Attrs: [][]byte{csrtest.Extensions(extensions...)}}.DER()
}

func requestNamed(commonNames ...string) []byte {
	return requestWith(func(r *csrtest.Request) { r.Subject = csrtest.Subject(commonNames...) })
}

func extension(id asn1.ObjectIdentifier, value string) pkix.Extension {
	return csrtest.Ext(id, []byte(value))
}

func typedNames(text string) (names []san.Name) {
	for word := range strings.FieldsSeq(text) {
		names = append(names, must(san.Typed(word)))
	}
	return names
}

type requestCase struct {
	name   string
	der    []byte
	reason string
}

func checkRequests(t *testing.T, p *certprofile.Profile, cases []requestCase) {
	t.Helper()
	for _, c := range cases {
		_, err := certprofile.ParseCSR(c.der, p)
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestCSRMustProvePossessionOfAnAllowedKey(t *testing.T) {
	spkiOn := func(curve elliptic.Curve) []byte {
		return must(x509.MarshalPKIXPublicKey(must(ecdsa.GenerateKey(curve, rand.Reader)).Public()))
	}
	ecPublicKey := asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}
	p256 := asn1.ObjectIdentifier{1, 2, 840, 10045, 3, 1, 7}
	point := must(csrtest.ECKey().PublicKey.Bytes())
	withSHA256 := must(asn1.Marshal(asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}))
	withSHA224 := must(asn1.Marshal(asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 1}))

	checkRequests(t, serverProfile(t, ""), []requestCase{
		{"the signer's key", csrtest.WithKey(csrtest.OtherSPKI(point, ecPublicKey, p256)), ""},
		{"an extra parameter", csrtest.WithKey(csrtest.OtherSPKI(point, ecPublicKey, p256, p256)), "not encoded as RFC 3279"},
		{"half a point", csrtest.WithKey(csrtest.OtherSPKI(point[:33], ecPublicKey, p256)), "the key is malformed"},
		{"another key", csrtest.WithKey(spkiOn(elliptic.P256())), "not signed by the key"},
		{"another curve", csrtest.WithKey(spkiOn(elliptic.P384())), "the key is P-384"},
		{"SHA-224", bytes.Replace(csrtest.Good(), withSHA256, withSHA224, 1), "sign the request with"},
	})
}

func TestCSRMustBeUnambiguous(t *testing.T) {
	good := csrtest.Good()
	info := must(x509.ParseCertificateRequest(good)).RawTBSCertificateRequest
	withVersion := func(n byte) []byte {
		return csrtest.Request{}.Sign(bytes.Replace(info, []byte{asn1.TagInteger, 1, 0}, []byte{asn1.TagInteger, 1, n}, 1))
	}
	null := csrtest.Ext(copiedExtension, asn1.NullBytes)
	withFields := func(fields ...any) []byte {
		return csrtest.Request{Attrs: [][]byte{csrtest.Attribute(csrtest.OIDExtRequest, must(asn1.Marshal([]any{fields})))}}.DER()
	}

	encoded := must(asn1.Marshal(null))
	asSet := append([]byte{0x31}, encoded[1:]...)

	var many []pkix.Extension
	for n := range 33 {
		many = append(many, csrtest.Ext([]int{2, 16, 840, 1, 113730, 1, n}, asn1.NullBytes)) // Netscape's, which are ignored
	}

	checkRequests(t, serverProfile(t, ""), []requestCase{
		{"unchanged", good, ""},
		{"BER", csrtest.LongForm(good, 4), "it is not DER"},
		{"version 1", withVersion(1), ""},
		{"version 2", withVersion(2), ""},
		{"version 3", withVersion(3), "its version is 3"},
		{"too large", requestFor(csrtest.Ext(null.Id, must(asn1.Marshal(make([]byte, 64<<10))))), "at most 65536"},
		{"a field after the attributes", requestWith(func(r *csrtest.Request) { r.More = asn1.NullBytes }), "its fields are not"},
		{"a field after the signature", requestWith(func(r *csrtest.Request) { r.Tail = asn1.NullBytes }), "its fields are not"},
		{"two lists", requestWith(func(r *csrtest.Request) { r.Attrs = slices.Repeat(r.Attrs, 2) }), "two extension requests"},
		{"an extension once", requestFor(null), ""},
		{"an extension twice", requestFor(null, null), "appears twice"},
		{"an extension with two values", withFields(null.Id, null.Value, null.Value), "extensions cannot be read"},
		{"an extension as a SET", bytes.Replace(requestFor(null), encoded, asSet, 1), "extensions cannot be read"},
		{"an extension without a value", withFields(null.Id), "extensions cannot be read"},
		{"an extension with a number as ID", withFields(1, null.Value), "extensions cannot be read"},
		{"an extension in BER", requestFor(extension(null.Id, "\x05\x81\x00")), "1.2.3.4 is not DER"},
		{"32 extensions", requestFor(many[1:]...), ""},
		{"33 extensions", requestFor(many...), "more than 32 extensions"},
	})
}

func TestCSRCannotAskForMoreThanItsProfileGives(t *testing.T) {
	usages := func(ids ...asn1.ObjectIdentifier) []byte {
		return requestFor(csrtest.Ext(csrtest.OIDEKU, must(asn1.Marshal(ids))))
	}
	serverAuth := asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}
	codeSigning := asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 3}

	checkRequests(t, serverProfile(t, ""), []requestCase{
		{"an end entity", requestFor(extension(csrtest.OIDBasic, "\x30\x00")), ""},
		{"a CA", requestFor(extension(csrtest.OIDBasic, "\x30\x03\x01\x01\xff")), "asks for a CA certificate"},
		{"digitalSignature", requestFor(extension(csrtest.OIDKeyUsage, "\x03\x02\x07\x80")), ""},
		{"keyCertSign", requestFor(extension(csrtest.OIDKeyUsage, "\x03\x02\x02\x04")), "keyCertSign or cRLSign"},
		{"cRLSign", requestFor(extension(csrtest.OIDKeyUsage, "\x03\x02\x01\x02")), "keyCertSign or cRLSign"},
		{"a malformed key usage", requestFor(csrtest.Ext(csrtest.OIDKeyUsage, asn1.NullBytes)), "not a key usage"},
		{"serverAuth", usages(serverAuth), ""},
		{"codeSigning too", usages(serverAuth, codeSigning), "asks for 1.3.6.1.5.5.7.3.3"},
		{"a malformed extended key usage", requestFor(csrtest.Ext(csrtest.OIDEKU, asn1.NullBytes)), "not an extended key usage"},
		{"an unknown extension", requestFor(csrtest.Ext([]int{1, 2, 3, 5}, asn1.NullBytes)), "1.2.3.5 is not allowed"},
	})
}

func TestCSRMustHaveValidNames(t *testing.T) {
	withSecondName := func(tag int, value string) []byte {
		return csrtest.Asking(append(csrtest.DNS("a.lab"), csrtest.GeneralName{Tag: tag, Value: value})).DER()
	}
	withEmail := func(address string) []byte {
		return requestWith(func(r *csrtest.Request) { r.Subject = must(dn.Name{{Type: dn.Email, Value: address}}.DER()) })
	}

	checkRequests(t, serverProfile(t, `"subject": {"take": ["emailAddress"]}`), []requestCase{
		{"two hosts", withSecondName(2, "b.lab"), ""},
		{"an invalid host", withSecondName(2, "b..lab"), "csr.subjectAltName"},
		{"a short IP address", withSecondName(7, "abc"), "an address has 4 bytes"},
		{"a registered ID", withSecondName(8, "abc"), "kind of name that is not allowed"},
		{"100 names", csrtest.Good(slices.Repeat([]string{"a.lab"}, 100)...), ""},
		{"101 names", csrtest.Good(slices.Repeat([]string{"a.lab"}, 101)...), "asks for 101 names"},
		{"a name as common name", requestNamed("a.lab"), ""},
		{"another common name", requestNamed("bank.lab"), "not among the subject alternative names"},
		{"two common names", requestNamed("bank.lab", "a.lab"), "there are 2 of them"},
		{"a long common name", requestNamed(strings.Repeat("a", 61) + ".lab"), "it has 65 characters"},
		{"an email address", withEmail("jane@a.lab"), ""},
		{"an invalid email address", withEmail("jane@*.a.lab"), "not an email address"},
	})
}

func TestNumberOfReplacementNamesIsLimited(t *testing.T) {
	p := serverProfile(t, "")
	for count, reason := range map[int]string{0: "give the names", 100: "", 101: "101 names are requested"} {
		names := slices.Repeat(typedNames("b.lab"), count)
		_, err := certprofile.ParseCSRWith(csrtest.Good(), p, certprofile.Beside{Names: names, ReplaceNames: true})
		expect.Outcome(t, fmt.Sprint(count, " names"), err, reason)
	}
}

func TestRequestedNamesNeedsACSR(t *testing.T) {
	_, err := certprofile.RequestedNames(csrtest.Good())
	expect.Outcome(t, "a request", err, "")

	_, err = certprofile.RequestedNames(csrtest.Good()[:100])
	expect.Error(t, "a truncated request", err, "it is not DER")
}

func TestCSRForACAMustDescribeACA(t *testing.T) {
	p := serverProfile(t, "")
	withKeyID := func(size int) []byte {
		return requestFor(csrtest.Ext(certprofile.OIDSKI, must(asn1.Marshal(make([]byte, size)))))
	}

	for _, c := range []requestCase{
		{"a subject", requestNamed("Lab CA"), ""},
		{"not a CSR", []byte("x"), "it is not DER"},
		{"a malformed name", csrtest.Request{
			Subject: csrtest.Subject("Lab CA"), Attrs: csrtest.Asking(csrtest.DNS("a..lab")).Attrs,
		}.DER(), "a..lab"},
		{"no subject", requestNamed(), "a CA needs a name"},
		{"an empty attribute", requestNamed("Lab CA", ""), "could not read it"},
		{"a control character", requestNamed("Lab\rCA"), "could not read it"},
		{"a UPN", requestFor(san.AccountExtensions(typedNames("a.lab upn:jane@a.lab"), false)...), "cannot have the name upn:"},
		{"an end entity", requestFor(extension(csrtest.OIDBasic, "\x30\x00")), "asks for an end-entity certificate"},
		{"a key ID", withKeyID(64), ""},
		{"a long key ID", withKeyID(65), "at most 64 bytes"},
		{"a malformed key ID", requestFor(csrtest.Ext(certprofile.OIDSKI, asn1.NullBytes)), "must be an OCTET STRING"},
		{"an extension in BER", requestFor(extension(copiedExtension, "\x05\x81\x00")), "1.2.3.4 is not DER"},
	} {
		_, err := certprofile.ParseCARequest(c.der, p)
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestExistingCertificateIsCheckedLikeACSR(t *testing.T) {
	p := serverProfile(t, "")
	key := csrtest.ECKey().Public()
	truncated := []pkix.Extension{extension(csrtest.OIDSAN, "\x30\x03\x82\x05a")}
	malformed := []pkix.Extension{csrtest.Ext(csrtest.OIDSAN, append(csrtest.SANValue(csrtest.DNS("a.lab")...), 0))}

	for _, c := range []struct {
		name   string
		cert   x509.Certificate
		reason string
	}{
		{"an end entity", x509.Certificate{PublicKey: key}, ""},
		{"a CA", x509.Certificate{PublicKey: key, IsCA: true}, "the certificate of a CA"},
		{"another algorithm", x509.Certificate{PublicKey: ed25519.PublicKey{}}, "the key is Ed25519"},
		{"a truncated name", x509.Certificate{PublicKey: key, Extensions: truncated}, "kind of name that is not allowed"},
		{"no list of names", x509.Certificate{PublicKey: key, Extensions: []pkix.Extension{{Id: csrtest.OIDSAN}}}, "it cannot be read"},
		{"a byte after the names", x509.Certificate{PublicKey: key, Extensions: malformed}, "it cannot be read"},
	} {
		_, err := certprofile.RequestFor(&c.cert, p)
		expect.Outcome(t, c.name, err, c.reason)
	}
}

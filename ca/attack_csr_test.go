package ca_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/idna"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/refusal"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// Threat CA-01 (certificates): CSR with a bad signature. Defence: signature verified.
func TestAttack_CA_01_BadCSRSignature(t *testing.T) {
	h := home(t)
	csr := csrtest.Good()
	csr[len(csr)-1] ^= 1
	if r := h.Refuses(t, "one bit of the signature", func() error { return h.Prepare(csr) }, refusal.BadCSR); r.Field != "csr.signature" {
		t.Errorf("field %s", r.Field)
	}
	signed := csrtest.Asking(csrtest.DNS("www.lab.example")).DER()
	i := bytes.Index(signed, []byte("www.lab"))
	signed[i] = 'v'
	h.Refuses(t, "another name under the signature", func() error { return h.Prepare(signed) }, refusal.BadCSR)
}

// Threat CA-02 (certificates): CSR signed by another key. Defence: proof of possession.
func TestAttack_CA_02_CSRSignedByAnotherKey(t *testing.T) {
	h := home(t)
	other := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	for what, spki := range map[string][]byte{
		"another EC key": must(x509.MarshalPKIXPublicKey(other.Public())),
		"an RSA key":     must(x509.MarshalPKIXPublicKey(csrtest.RSAKey().Public())),
	} {
		if r := h.Refuses(t, what, func() error { return h.Prepare(csrtest.WithKey(spki)) }, refusal.BadCSR); r.Field != "csr.signature" {
			t.Errorf("%s: field %s", what, r.Field)
		}
	}

	issuing := must(x509.ParseCertificate(must(h.Authority.Registry.IssuerCertificate("issuing"))))
	h.Refuses(t, "the issuer's own key",
		func() error { return h.Prepare(csrtest.WithKey(issuing.RawSubjectPublicKeyInfo)) }, refusal.BadCSR)
}

// Threat CA-03 (certificates): Ambiguous DER, duplicate extensions. Defence: strict parsing.
func TestAttack_CA_03_AmbiguousDER(t *testing.T) {
	h := home(t)
	der := csrtest.Good()
	var outer asn1.RawValue
	must(asn1.Unmarshal(der, &outer))
	san := csrtest.Ext(csrtest.OIDSAN, csrtest.SANValue(csrtest.DNS("www.lab.example")...))
	twice := pkix.Extension{Id: csrtest.OIDSAN, Value: csrtest.SANValue(csrtest.DNS("evil.lab.example")...)}
	info := must(x509.ParseCertificateRequest(der)).RawTBSCertificateRequest
	var pieces bytes.Buffer // the SAN extension's OCTET STRING, in constructed form
	value := csrtest.SANValue(csrtest.DNS("www.lab.example")...)
	pieces.Write([]byte{0x24, byte(len(value) + 2), 0x04, byte(len(value))})
	pieces.Write(value)
	sanID := must(asn1.Marshal(csrtest.OIDSAN))
	extension := append(sanID, pieces.Bytes()...)
	extension = append([]byte{0x30, byte(len(extension))}, extension...)
	extension = append([]byte{0x30, byte(len(extension))}, extension...)
	null := []byte{5, 0}

	for what, tc := range map[string]struct {
		csr    []byte
		offset bool // the response says where
	}{
		"nothing":                  {nil, true},
		"cut short":                {der[:len(der)-1], true},
		"trailing octet":           {append(bytes.Clone(der), 0), true},
		"second request behind":    {append(bytes.Clone(der), der...), true},
		"length in three octets":   {csrtest.LongForm(der, 3), true},
		"length in five octets":    {csrtest.LongForm(der, 5), true},
		"indefinite length":        {append(append([]byte{0x30, 0x80}, outer.Bytes...), 0, 0), true},
		"long length inside":       {csrtest.Request{}.Sign(csrtest.LongForm(info, 3)), true},
		"indefinite length inside": {csrtest.Request{}.Sign(append(append([]byte{0x30, 0x80}, info[2:]...), 0, 0)), true},
		"octet string in pieces":   {csrtest.Request{Attrs: [][]byte{csrtest.Attribute(csrtest.OIDExtRequest, extension)}}.DER(), true},
		"long length in the SAN": {csrtest.Asking(nil,
			csrtest.Ext(asn1.ObjectIdentifier{2, 5, 29, 14}, csrtest.LongForm(must(asn1.Marshal([]int{1})), 2))).
			DER(), true},
		"trailing octet in the SAN": {csrtest.Request{Attrs: [][]byte{csrtest.Extensions(csrtest.Ext(csrtest.OIDSAN,
			append(csrtest.SANValue(csrtest.DNS("a.example")...), 0)))}}.DER(),
			true},
		"BOOLEAN 01": {csrtest.Asking(csrtest.DNS("a.example"),
			csrtest.Ext(csrtest.OIDBasic, []byte{0x30, 3, 1, 1, 1})).DER(), true},
		"duplicate SAN":          {csrtest.Request{Attrs: [][]byte{csrtest.Extensions(san, twice)}}.DER(), false},
		"two extension requests": {csrtest.Request{Attrs: [][]byte{csrtest.Extensions(san), csrtest.Extensions(twice)}}.DER(), false},
		"two sets of extensions in one": {csrtest.Request{
			Attrs: [][]byte{
				csrtest.Attribute(csrtest.OIDExtRequest,
					append(must(asn1.Marshal([]pkix.Extension{san})), must(asn1.Marshal([]pkix.Extension{twice}))...)),
			},
		}.DER(), false},
		"element behind the attributes": {csrtest.Request{Attrs: [][]byte{csrtest.Extensions(san)}, More: null}.DER(), false},
		"element behind the signature":  {csrtest.Request{Attrs: [][]byte{csrtest.Extensions(san)}, Tail: null}.DER(), false},
		"a certificate":                 {must(h.Authority.Registry.IssuerCertificate("root")), false},
		"another version":               {csrtest.Request{}.Sign(bytes.Replace(info, []byte{2, 1, 0}, []byte{2, 1, 3}, 1)), false},
		"PEM":                           {[]byte("-----BEGIN CERTIFICATE REQUEST-----\n"), true},
		"nested 10,000 deep": {csrtest.Request{Attrs: [][]byte{csrtest.Attribute(csrtest.OIDChallenge,
			csrtest.Nested(10_000))}}.DER(), true},
	} {
		r := h.Refuses(t, what, func() error { return h.Prepare(tc.csr) }, refusal.BadCSR)
		if tc.offset != strings.Contains(r.Detail, "at byte") {
			t.Errorf("%s: the refusal is %q; want that it names a byte: %t", what, r, tc.offset)
		}
	}
	if err := h.Prepare(der); err != nil {
		t.Error("the good one:", err)
	}
}

// Threat CA-04 (certificates): Leaf CSR asks for CA rights. Defence: the profile decides the content, not the CSR.
func TestAttack_CA_04_CSRAsksForCARights(t *testing.T) {
	h := home(t)
	usage := func(bits byte) pkix.Extension {
		return csrtest.Ext(csrtest.OIDKeyUsage, must(asn1.Marshal(asn1.BitString{Bytes: []byte{bits}, BitLength: 8})))
	}
	name := csrtest.DNS("www.lab.example")
	for what, e := range map[string]pkix.Extension{
		"CA:TRUE":              csrtest.Ext(csrtest.OIDBasic, []byte{0x30, 3, 1, 1, 0xff}),
		"CA:TRUE, pathLen 0":   csrtest.Ext(csrtest.OIDBasic, []byte{0x30, 6, 1, 1, 0xff, 2, 1, 0}),
		"pathLen without CA":   csrtest.Ext(csrtest.OIDBasic, []byte{0x30, 3, 2, 1, 0}),
		"CA:TRUE behind":       csrtest.Ext(csrtest.OIDBasic, []byte{0x30, 6, 2, 1, 0, 1, 1, 0xff}),
		"no constraints":       csrtest.Ext(csrtest.OIDBasic, []byte{5, 0}),
		"keyCertSign":          usage(0x04),
		"cRLSign":              usage(0x02),
		"keyCertSign and more": usage(0x86),
		"no key usage":         csrtest.Ext(csrtest.OIDKeyUsage, []byte{5, 0}),
	} {
		h.Refuses(t, what, func() error { return h.Prepare(csrtest.Asking(name, e).DER()) }, refusal.BadCSR)
		e.Critical = true
		h.Refuses(t, what+", critical", func() error { return h.Prepare(csrtest.Asking(name, e).DER()) }, refusal.BadCSR)
	}

	for what, e := range map[string]pkix.Extension{
		"CA:FALSE": csrtest.Ext(csrtest.OIDBasic, []byte{0x30, 0}), "CA:FALSE in full": csrtest.Ext(csrtest.OIDBasic,
			[]byte{0x30, 3, 1, 1, 0}),
		"digitalSignature": usage(0x80), "keyEncipherment": usage(0xa0),
	} {
		p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Asking(name, e).DER()})
		if err != nil {
			t.Errorf("Prepare with %s: %v", what, err)
			continue
		}
		if c := parseTBS(t, ca.TBSForTest(p)); c.IsCA || c.KeyUsage != x509.KeyUsageDigitalSignature {
			t.Errorf("%s: the certificate has CA %t and the usage %b, want no CA and only digitalSignature", what, c.IsCA, c.KeyUsage)
		}
	}

	for _, profile := range []string{"root", "issuing", "", "TLS-server", "../root", strings.Repeat("x", 1<<20)} {
		h.Refuses(t, "profile", func() error {
			_, err := h.Authority.Prepare(context.Background(), ca.Request{Profile: profile, CSR: csrtest.Good()})
			return err
		}, refusal.BadProfile)
	}
}

// Threat CA-05 (certificates): EKU outside the profile. Defence: rejected.
func TestAttack_CA_05_EKUOutsideProfile(t *testing.T) {
	h := home(t)
	eku := func(ids ...asn1.ObjectIdentifier) []byte {
		return csrtest.Asking(csrtest.DNS("www.lab.example"), csrtest.Ext(csrtest.OIDEKU, must(asn1.Marshal(ids)))).DER()
	}
	server, client := asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 1}, asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 3, 2}
	for what, id := range map[string]asn1.ObjectIdentifier{
		"codeSigning": {1, 3, 6, 1, 5, 5, 7, 3, 3}, "emailProtection": {1, 3, 6, 1, 5, 5, 7, 3, 4},
		"timeStamping": {1, 3, 6, 1, 5, 5, 7, 3, 8},
		"OCSPSigning":  {1, 3, 6, 1, 5, 5, 7, 3, 9}, "any": {2, 5, 29, 37, 0}, "unknown": {1, 2, 3, 4},
	} {
		h.Refuses(t, what, func() error { return h.Prepare(eku(id)) }, refusal.BadCSR)
		h.Refuses(t, what+" behind serverAuth", func() error { return h.Prepare(eku(server, id)) }, refusal.BadCSR)
	}

	p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: eku(server, client)})
	if err != nil {
		t.Fatal(err)
	}
	if c := parseTBS(t, ca.TBSForTest(p)); len(c.ExtKeyUsage) != 1 || c.ExtKeyUsage[0] != x509.ExtKeyUsageServerAuth ||
		len(c.UnknownExtKeyUsage) != 0 {
		t.Errorf("extended key usage %v %v", c.ExtKeyUsage, c.UnknownExtKeyUsage)
	}
}

// Threat CA-06 (certificates): Unknown or dangerous extension. Defence: allow-list.
func TestAttack_CA_06_UnknownExtension(t *testing.T) {
	h := home(t)
	name := csrtest.DNS("www.lab.example")
	for what, id := range map[string]asn1.ObjectIdentifier{
		"unknown": {1, 2, 3, 4}, "nameConstraints": {2, 5, 29, 30}, "policyMappings": {2, 5, 29, 33},
		"ocsp-nocheck": {1, 3, 6, 1, 5, 5, 7, 48, 1, 5}, "CT poison": {1, 3, 6, 1, 4, 1, 11129, 2, 4, 3},
	} {
		for _, critical := range []bool{false, true} {
			h.Refuses(t, what, func() error {
				return h.Prepare(csrtest.Asking(name, pkix.Extension{Id: id, Critical: critical, Value: []byte{5, 0}}).DER())
			}, refusal.BadCSR)
		}
	}

	// What an issuer writes itself may be repeated from an old certificate, and its value is never used.
	for what, id := range map[string]asn1.ObjectIdentifier{
		"policies": {2, 5, 29, 32}, "issuerAltName": {2, 5, 29, 18}, "authorityKeyId": {2, 5, 29, 35},
		"AIA": {1, 3, 6, 1, 5, 5, 7, 1, 1}, "CRL distribution points": {2, 5, 29, 31},
	} {
		value := []byte("\x04\x09requested")
		if c := h.Issue(t, h.Authority, csrtest.Asking(name, csrtest.Ext(id, value)).DER()); bytes.Contains(c.DER, value) {
			t.Errorf("the certificate has the requested %s, want it left out", what)
		}
	}

	// Must-staple is tolerated and left out: there is no OCSP responder to staple from.
	staple := pkix.Extension{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 24}, Value: []byte{0x30, 3, 2, 1, 5}}
	if err := h.Prepare(csrtest.Asking(name, staple).DER()); err != nil {
		t.Errorf("must-staple: %v", err)
	}
	prepared := must(h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Asking(name, staple).DER()}))
	if warning := prepared.Warning(); !strings.Contains(warning, "must-staple") {
		t.Errorf("the warning is %q, want one that names must-staple", warning)
	}

	otherName := append([]byte{0x30, 19, 0xa0, 17, 6, 10}, 0x2b, 6, 1, 4, 1, 0x82, 0x37, 0x14, 2, 3)
	otherName = append(otherName, 0xa0, 3, 0x0c, 1, 'x')
	for what, value := range map[string][]byte{
		"e-mail":        csrtest.SANValue(csrtest.GeneralName{Tag: 1, Value: "a@lab.example"}),
		"URI":           csrtest.SANValue(csrtest.GeneralName{Tag: 6, Value: (&url.URL{Scheme: "https", Host: "lab.example"}).String()}),
		"registeredID":  csrtest.SANValue(csrtest.GeneralName{Tag: 8, Value: "\x2a\x03"}),
		"UPN otherName": otherName,
		"directoryName": {0x30, 4, 0xa4, 2, 0x30, 0},
		"with e-mail":   csrtest.SANValue(append(csrtest.DNS("www.lab.example"), csrtest.GeneralName{Tag: 1, Value: "a@lab.example"})...),
		"IPv4-mapped": csrtest.SANValue(csrtest.GeneralName{Tag: 7,
			Value: "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xff\xff\xc0\x00\x02\x01"}),
		"IP of 5":      csrtest.SANValue(csrtest.GeneralName{Tag: 7, Value: "\xc0\x00\x02\x01\x00"}),
		"IP with mask": csrtest.SANValue(csrtest.GeneralName{Tag: 7, Value: "\xc0\x00\x02\x01\xff\xff\xff\x00"}),
		"empty SAN":    {0x30, 0},
		"no SEQUENCE":  {5, 0},
	} {
		h.Refuses(t, what, func() error {
			return h.Prepare(csrtest.Request{Attrs: [][]byte{csrtest.Extensions(csrtest.Ext(csrtest.OIDSAN, value))}}.DER())
		}, refusal.BadCSR)
	}

	h.Refuses(t, "no names at all", func() error { return h.Prepare(csrtest.Request{}.DER()) }, refusal.BadCSR)
	r := csrtest.Asking(name, csrtest.Ext(asn1.ObjectIdentifier{2, 5, 29, 14}, []byte{4, 1, 7}))
	r.Attrs = append(r.Attrs, csrtest.Attribute(csrtest.OIDChallenge, []byte{0x0c, 1, 'x'}))
	if err := h.Prepare(r.DER()); err != nil {
		t.Error("subject key id and challenge password:", err)
	}
}

// Threat CA-07 (certificates): NUL, control characters or bad lengths in names. Defence: name syntax checked.
func TestAttack_CA_07_MalformedNames(t *testing.T) {
	h := home(t)
	for _, name := range []string{
		"good.lab\x00.evil.com", "a\x01b.lab", "a\r\nb.lab", "a\n.lab", "a b.lab", " a.lab", "a.lab ", "a\t.lab", "a.lab.", ".a.lab",
		"a..lab", ".", "",
		strings.Repeat("a", 64) + ".lab", strings.Repeat("a.", 126) + "aa", strings.Repeat("a", 1000), "-a.lab", "a-.lab", "a_b.lab",
		"a/b.lab", "a:80.lab", "a@b.lab",
		"a.lab\x7f", "192.0.2.1", "a.1", "1.2.3", "[::1]", "ab--c.lab", "a%00.lab", "{{.Name}}.lab", "a\".lab",
	} {
		r := h.Refuses(t, name, func() error { return h.Prepare(csrtest.Good(name)) }, refusal.BadCSR)
		if strings.ContainsAny(r.Detail, "\x00\r\n\x01") || r.Field != "csr.subjectAltName" {
			t.Errorf("%q: answer %q", name, r)
		}
		// beside a good one, and as a name of the order
		h.Refuses(t, name, func() error { return h.Prepare(csrtest.Good("ok.lab", name)) }, refusal.BadCSR)
		h.Refuses(t, name, func() error { _, err := san.Parse(san.DNS, name); return err }, refusal.BadName)
	}

	for _, name := range []string{
		strings.Repeat("a", 63) + ".lab", strings.Repeat("a.", 126) + "a", "localhost", "a-b.lab", "1a.lab", "0.a",
	} {
		if err := h.Prepare(csrtest.Good(name)); err != nil {
			t.Errorf("Prepare for %s: %v", name, err)
		}
	}

	for _, name := range []string{"", "1.2.3", "1.2.3.4.5", "01.2.3.4", "::ffff:192.0.2.1", "fe80::1%eth0", "::1 ", "a.lab", "1.2.3.4/24"} {
		h.Refuses(t, name, func() error { _, err := san.Parse(san.IP, name); return err }, refusal.BadName)
	}
	h.Refuses(t, "kind", func() error { _, err := san.Parse("x400", "a@b"); return err }, refusal.BadName)
}

// Threat CA-08 (certificates): Raw Unicode, bad punycode. Defence: only valid A-labels.
func TestAttack_CA_08_UnicodeAndPunycode(t *testing.T) {
	h := home(t)
	a := func(u string) string { return must(idna.Punycode.ToASCII(u)) } // encodes nearly anything
	for what, name := range map[string]string{
		"raw UTF-8":            "bücher.lab",
		"full stop look-alike": "a。lab",
		"mixed scripts, raw":   "p\u0430ypal.lab",
		"Latin and Cyrillic":   a("p\u0430ypal") + ".lab",
		"Latin and Greek":      a("g\u03bfod") + ".lab",
		"no punycode":          "xn--a-ä.lab",
		"bad punycode":         "xn--99999999.lab",
		"empty":                "xn--.lab",
		"decodes to ASCII":     "xn--abc-.lab",
		"not NFC":              a("bu\u0308cher") + ".lab",
		"upper case inside":    a("B\u00dcCHER") + ".lab",
		"zero-width joiner":    a("a\u200db") + ".lab",
		"right-to-left mark":   a("a\u200fb") + ".lab",
		"bidi rule":            a("a\u05d0") + ".lab",
		"symbol":               a("a\u2603") + ".lab",
		"emoji":                a("\U0001f4a9") + ".lab",
		"begins with a mark":   "xn--a-wbb.lab", // U+0301 and a, which the library no longer encodes
	} {
		h.Refuses(t, what, func() error { return h.Prepare(csrtest.Good(name)) }, refusal.BadCSR)
	}

	for _, name := range []string{
		"xn--bcher-kva.lab", a("пример") + ".lab", a("日本語example") + ".lab", a("αβγ") + ".lab", "*.xn--bcher-kva.lab",
	} {
		if err := h.Prepare(csrtest.Good(name)); err != nil {
			t.Errorf("Prepare for %s: %v", name, err)
		}
	}
}

// Threat CA-09 (certificates): Misleading common name. Defence: must be one of the names, unless the profile allows any. See also
// TestFreeCommonNameOfServers.
func TestAttack_CA_09_MisleadingCommonName(t *testing.T) {
	h := home(t)
	long := strings.Repeat("a", 60) + ".lab.example"
	for what, tc := range map[string]struct {
		names []csrtest.GeneralName
		cns   []string
	}{
		"another name":           {csrtest.DNS("ok.lab"), []string{"evil.com"}},
		"an address":             {csrtest.DNS("ok.lab"), []string{"192.0.2.1"}},
		"an address alone":       {nil, []string{"192.0.2.1"}},
		"NUL":                    {csrtest.DNS("ok.lab"), []string{"ok.lab\x00evil.com"}},
		"over 64":                {csrtest.DNS(long), []string{long}},
		"two":                    {csrtest.DNS("ok.lab"), []string{"ok.lab", "evil.com"}},
		"two, the good one last": {csrtest.DNS("ok.lab"), []string{"evil.com", "ok.lab"}},
		"two, empty":             {csrtest.DNS("ok.lab"), []string{"ok.lab", ""}},
		"text":                   {csrtest.DNS("ok.lab"), []string{"My Server"}},
		"wildcard of it":         {csrtest.DNS("ok.lab"), []string{"*.ok.lab"}},
		"trailing dot":           {csrtest.DNS("ok.lab"), []string{"ok.lab."}},
	} {
		r := csrtest.Asking(tc.names)
		if tc.names == nil {
			r = csrtest.Request{}
		}
		r.Subject = csrtest.Subject(tc.cns...)
		got := h.Refuses(t, what, func() error { return h.Prepare(r.DER()) }, refusal.BadCSR)
		expect.Equal(t, what+": the field that is refused", got.Field, "csr.subject.commonName")
	}

	for what, r := range map[string]csrtest.Request{
		"one of the names": {Subject: csrtest.Subject("ok.lab"), Attrs: csrtest.Asking(csrtest.DNS("a.lab", "ok.lab")).Attrs},
		"in other case":    {Subject: csrtest.Subject("OK.lab"), Attrs: csrtest.Asking(csrtest.DNS("ok.lab")).Attrs},
		"alone":            {Subject: csrtest.Subject("ok.lab")},
		"empty":            {Subject: csrtest.Subject(""), Attrs: csrtest.Asking(csrtest.DNS("ok.lab")).Attrs},
		"one of the IPs":   {Subject: csrtest.Subject("192.0.2.1"), Attrs: csrtest.Asking(csrtest.IP("192.0.2.1")).Attrs},
		"IP and other text": {
			Subject: must(asn1.Marshal(pkix.Name{Organization: []string{catest.OddName}, CommonName: "ok.lab"}.ToRDNSequence())),
			Attrs:   csrtest.Asking(csrtest.DNS("ok.lab")).Attrs,
		},
	} {
		p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: r.DER()})
		if err != nil {
			t.Errorf("%s: Prepare: %v", what, err)
			continue
		}

		c := parseTBS(t, ca.TBSForTest(p))
		if !slices.Contains([]string{"CN=ok.lab", "CN=192.0.2.1"}, c.Subject.String()) != (what == "empty") {
			t.Errorf("%s: subject %v", what, c.Subject)
		}
	}
}

// Threat CA-10 (certificates): Case variants of a name. Defence: lower-cased and deduplicated.
func TestAttack_CA_10_CaseVariants(t *testing.T) {
	h := home(t)
	r := csrtest.Asking(append(csrtest.DNS("OK.Lab", "b.lab", "ok.lab", "B.LAB"), csrtest.IP("192.0.2.1", "192.0.2.1", "2001:db8::1")...))
	p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: r.DER()})
	if err != nil {
		t.Fatal(err)
	}

	c := parseTBS(t, ca.TBSForTest(p))
	if strings.Join(c.DNSNames, " ") != "ok.lab b.lab" || len(c.IPAddresses) != 2 {
		t.Errorf("the names are %v and %v, want ok.lab, b.lab and two addresses", c.DNSNames, c.IPAddresses)
	}

	// Entitled names: exactly these, in their own order, and a copy of them.
	names := []san.Name{{Kind: san.DNS, Value: "b.lab"}, {Kind: san.DNS, Value: "ok.lab"}}
	p, err = h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good("OK.lab", "b.lab"), Names: names})
	if err != nil {
		t.Fatal(err)
	}

	names[0].Value = "evil.lab"
	got, err := h.Authority.Issue(t.Context(), p, ca.RowChanges{})
	if err != nil {
		t.Fatal(err)
	}

	stored, err := h.Authority.Inventory.Certificate(t.Context(), got.Serial)
	if err != nil || stored.Names[0].Value != "b.lab" {
		t.Errorf("stored names %v, %v", stored.Names, err)
	}

	for _, names := range [][]san.Name{
		{}, {{Kind: san.DNS, Value: "ok.lab"}}, {{Kind: san.DNS, Value: "ok.lab"}, {Kind: san.DNS, Value: "ok.lab"}},
		{{Kind: san.DNS, Value: "ok.lab"}, {Kind: san.IP, Value: "b.lab"}},
		{{Kind: san.DNS, Value: "ok.lab"}, {Kind: san.DNS, Value: "b.lab"}, {Kind: san.DNS, Value: "c.lab"}},
	} {
		h.Refuses(t, "other names", func() error {
			_, err := h.Authority.Prepare(context.Background(),
				ca.Request{Profile: "tls-server", CSR: csrtest.Good("ok.lab", "b.lab"), Names: names})
			return err
		}, refusal.BadCSR)
	}
}

// Threat CA-11 (certificates): Malformed or forbidden wildcard. Defence: rejected.
func TestAttack_CA_11_BadWildcards(t *testing.T) {
	h := home(t)
	for _, name := range []string{
		"*", "*.", "*.*.lab", "f*.lab", "*f.lab", "a.*.lab", "**.lab", "*.lab.", "*..lab", "a.*", "*.192.0.2.1", "xn--*.lab",
	} {
		h.Refuses(t, name, func() error { return h.Prepare(csrtest.Good(name)) }, refusal.BadCSR)
	}

	if err := h.Prepare(csrtest.Good("*.svc.lab", "svc.lab")); err != nil {
		t.Error(err)
	}
	defer hooks(h.Authority).SwapProfile("tls-server", func(p *certprofile.Spec) { p.Names.Wildcards = false })()

	if r := h.Refuses(t, "profile without wildcards", func() error {
		return h.Prepare(csrtest.Good("svc.lab", "*.lab"))
	}, refusal.BadName); r.Subject == nil || r.Subject.(san.Name).Value != "*.lab" {
		t.Errorf("the answer does not name the wildcard: %v", r)
	}
}

// within checks that f takes less than d of CPU time in the best of three runs. d is meant for a processor that
// hashes 8 MiB with SHA-512 in 10 ms; a slower one gets proportionally more. The race detector slows a parser several times,
// but not the assembly code of the hash, so the test must have called [tier.WithoutRace].
func within(t *testing.T, what string, d time.Duration, f func()) {
	t.Helper()

	best := time.Hour
	for range 3 {
		best = min(best, await.CPUTime(f))
	}
	if best <= d {
		return
	}

	data := bytes.Repeat([]byte{1}, 8<<20)
	hashing := await.CPUTime(func() { sha512.Sum512(data) })
	allowed := max(d, d*hashing/(10*time.Millisecond))
	if best > allowed {
		t.Errorf("%s took %v, at most %v are allowed", what, best, allowed)
	}
}

// Threat CA-18 (certificates): Weak RSA key. Defence: size, exponent, factor and ROCA checks.
func TestAttack_CA_18_WeakRSAKey(t *testing.T) {
	tier.Alone(t)
	tier.WithoutRace(t)

	h := home(t)
	one := big.NewInt(1)
	random := func(bits int) *big.Int { // odd, of exactly that many bits
		n := must(rand.Int(rand.Reader, new(big.Int).Lsh(one, uint(bits))))
		return n.SetBit(n.SetBit(n, bits-1, 1), 0, 1)
	}
	sound := csrtest.RSAKey().N
	p := must(rand.Prime(rand.Reader, 1024))
	q := new(big.Int).Add(p, big.NewInt(2))
	for !q.ProbablyPrime(10) {
		q.Add(q, big.NewInt(2))
	}

	// The ROCA form: a power of 65537 modulo the product of the first 39 primes.
	m := big.NewInt(1)
	for n, found := int64(2), 0; found < 39; n++ {
		if big.NewInt(n).ProbablyPrime(10) {
			m.Mul(m, big.NewInt(n))
			found++
		}
	}

	roca := new(big.Int).Exp(big.NewInt(65537), big.NewInt(123456789), m)
	k := new(big.Int).Div(new(big.Int).Sub(new(big.Int).Lsh(one, 2048), one), m)
	roca.Add(roca, k.Mul(k.Sub(k, one), m))

	for what, tc := range map[string]struct {
		n *big.Int
		e int64
	}{
		"1024 bits": {random(1024), 65537}, "2047 bits": {random(2047), 65537}, "2049 bits": {random(2049), 65537},
		"16385 bits": {random(16385), 65537}, "8 bits": {big.NewInt(187), 65537},
		"400,000 bits": {random(400_000), 65537},
		"e = 1":        {sound, 1}, "e = 2": {sound, 2}, "e = 3": {sound, 3}, "e even": {sound, 65538}, "e = 65535": {sound, 65535},
		"even":         {new(big.Int).Add(sound, one), 65537},
		"small factor": {new(big.Int).Mul(must(rand.Prime(rand.Reader, 2038)), big.NewInt(751)), 65537},
		"close primes": {new(big.Int).Mul(p, q), 65537},
		"square":       {new(big.Int).Mul(p, p), 65537},
		"ROCA":         {roca, 65537},
	} {
		csr := csrtest.WithKey(csrtest.RSASPKI(tc.n, tc.e))
		h.Refuses(t, what, func() error { return h.Prepare(csr) }, refusal.BadPublicKey)
		within(t, what, 50*time.Millisecond, func() { _ = h.Prepare(csr) })
	}

	r := h.Refuses(t, "close primes",
		func() error { return h.Prepare(csrtest.WithKey(csrtest.RSASPKI(new(big.Int).Mul(p, q), 65537))) }, refusal.BadPublicKey)
	expect.Error(t, "close primes", r, "close together")

	r = h.Refuses(t, "ROCA", func() error { return h.Prepare(csrtest.WithKey(csrtest.RSASPKI(roca, 65537))) }, refusal.BadPublicKey)
	expect.Error(t, "a ROCA key", r, "ROCA")

	sane := csrtest.Asking(csrtest.DNS("www.lab.example"))
	sane.Signer = csrtest.RSAKey()
	if err := h.Prepare(sane.DER()); err != nil {
		t.Error("a sound key:", err)
	}
}

// Threat CA-20 (certificates): Key type outside the profile. Defence: rejected.
func TestAttack_CA_20_KeyTypeOutsideProfile(t *testing.T) {
	h := home(t)
	_, ed, _ := ed25519.GenerateKey(rand.Reader)
	ecdsaID := asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}
	point := must(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)).PublicKey.Bytes())
	off := bytes.Clone(point)
	off[64] ^= 1

	spki := must(x509.MarshalPKIXPublicKey(csrtest.ECKey().Public()))
	for what, key := range map[string][]byte{
		"Ed25519":        must(x509.MarshalPKIXPublicKey(ed.Public())),
		"X25519":         csrtest.OtherSPKI(make([]byte, 32), asn1.ObjectIdentifier{1, 3, 101, 110}),
		"Ed448":          csrtest.OtherSPKI(make([]byte, 57), asn1.ObjectIdentifier{1, 3, 101, 113}),
		"SLH-DSA":        csrtest.OtherSPKI(make([]byte, 32), asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 3, 20}),
		"HashML-DSA":     csrtest.OtherSPKI(make([]byte, 1952), asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 3, 33}),
		"ML-KEM-768":     csrtest.OtherSPKI(make([]byte, 1184), asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 4, 2}),
		"P-224":          must(x509.MarshalPKIXPublicKey(must(ecdsa.GenerateKey(elliptic.P224(), rand.Reader)).Public())),
		"secp256k1":      csrtest.OtherSPKI(point, ecdsaID, asn1.ObjectIdentifier{1, 3, 132, 0, 10}),
		"DSA":            dsaSPKI(),
		"point off":      csrtest.OtherSPKI(off, ecdsaID, asn1.ObjectIdentifier{1, 2, 840, 10045, 3, 1, 7}),
		"compressed":     csrtest.OtherSPKI(append([]byte{2}, point[1:33]...), ecdsaID, asn1.ObjectIdentifier{1, 2, 840, 10045, 3, 1, 7}),
		"infinity":       csrtest.OtherSPKI([]byte{0}, ecdsaID, asn1.ObjectIdentifier{1, 2, 840, 10045, 3, 1, 7}),
		"no curve":       csrtest.OtherSPKI(point, ecdsaID),
		"element behind": append([]byte{0x30, spki[1] + 2}, append(bytes.Clone(spki[2:]), 5, 0)...),
	} {
		r := h.Refuses(t, what, func() error { return h.Prepare(csrtest.WithKey(key)) }, refusal.BadPublicKey)
		if what != "element behind" && !strings.Contains(r.Detail, "P-256") && !strings.Contains(r.Detail, "point") {
			t.Errorf("%s: the refusal is %q, want that it names the allowed keys or the point", what, r)
		}
		if strings.ContainsAny(r.Detail, "*<") {
			t.Errorf("%s: the refusal is %q, want one without a type or value of Go", what, r)
		}
	}
}

func dsaSPKI() []byte {
	var out csrtest.Builder
	csrtest.Seq(&out, func(b *csrtest.Builder) {
		csrtest.Seq(b, func(b *csrtest.Builder) {
			b.AddASN1ObjectIdentifier(asn1.ObjectIdentifier{1, 2, 840, 10040, 4, 1})
			csrtest.Seq(b, func(b *csrtest.Builder) { b.AddASN1Int64(23); b.AddASN1Int64(11); b.AddASN1Int64(4) })
		})
		b.AddASN1BitString([]byte{2, 1, 8})
	})
	return out.BytesOrPanic()
}

// Threat CA-34 (certificates): Huge or deeply nested CSR. Defence: size limits.
func TestAttack_CA_34_HugeOrNestedCSR(t *testing.T) {
	tier.Alone(t)
	tier.WithoutRace(t)

	h := home(t)
	many := make([]string, 10_000)
	for i := range many {
		many[i] = "a.b"
	}

	var exts []pkix.Extension
	for i := range 3000 {
		exts = append(exts, csrtest.Ext(asn1.ObjectIdentifier{1, 2, 3, i}, []byte{5, 0}))
	}

	var attrs [][]byte
	for range 3000 {
		attrs = append(attrs, csrtest.Attribute(csrtest.OIDChallenge, []byte{5, 0}))
	}

	var cns []string
	for range 3000 {
		cns = append(cns, "a.b")
	}

	full := csrtest.Asking(csrtest.DNS("a.b"))
	full.Subject = csrtest.Subject(cns...)

	for what, csr := range map[string][]byte{
		"1 MiB":             append(csrtest.Good(), make([]byte, 1<<20)...),
		"1 MiB, right":      csrtest.Asking(csrtest.DNS(strings.Repeat("a", 1<<20))).DER(),
		"10,000 names":      csrtest.Good(many...),
		"101 names":         csrtest.Good(many[:101]...),
		"3,000 extensions":  csrtest.Asking(csrtest.DNS("a.b"), exts...).DER(),
		"3,000 CNs":         full.DER(),
		"10,000 levels":     csrtest.Request{Attrs: [][]byte{csrtest.Attribute(csrtest.OIDChallenge, csrtest.Nested(10_000))}}.DER(),
		"10,000 unfinished": bytes.Repeat([]byte{0x30, 0x82, 0xff, 0xff}, 10_000),
		"lengths of 2^24":   {0x30, 0x84, 0x7f, 0xff, 0xff, 0xff},
		"CSR in CSR":        csrtest.Request{Attrs: [][]byte{csrtest.Extensions(csrtest.Ext(csrtest.OIDSAN, csrtest.Nested(9_000)))}}.DER(),
	} {
		h.Refuses(t, what, func() error { return h.Prepare(csr) }, refusal.BadCSR)
		within(t, what, 20*time.Millisecond, func() { _ = h.Prepare(csr) })
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_ = h.Prepare(csr)
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; n > 8<<20 {
			t.Errorf("%s: %d bytes of heap", what, n)
		}
	}

	if err := h.Prepare(csrtest.Request{Attrs: append(attrs[:10], csrtest.Asking(csrtest.DNS("a.b")).Attrs...)}.DER()); err != nil {
		t.Error("attributes that are known to nobody:", err)
	}

	distinct := make([]string, 100)
	for i := range distinct {
		distinct[i] = strings.Repeat("a", i%60+1) + string(rune('a'+i/60)) + "x.lab.example"
	}
	if err := h.Prepare(csrtest.Good(distinct...)); err != nil {
		t.Error("100 names:", err)
	}
}

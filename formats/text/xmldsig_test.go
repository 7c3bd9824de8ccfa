package text_test

import (
	"bytes"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/text"
	"chancery/internal/signedtext"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// documents are written in all the ways that canonical form makes the same or must keep apart.
var documents = map[string]string{
	"small": "<a/>",
	"order": `<?xml version="1.0" encoding="UTF-8"?>` +
		"\r\n<?style  sheet ?>\n<!-- c --><p:a xmlns:p='urn:p' xmlns='urn:d' xmlns:b='urn:b' z='1' b:y=\"2\" p:y='3' a=' " +
		"\t&#9;&#10;&quot;&lt;> '>\r\n <b xmlns=''/><c xmlns='urn:d' xmlns:p='urn:q' p:x='é'/><!-- between --></p:a >\n<?end?><!-- c -->\n",
	"text": "\ufeff<a b = 'x' >x &amp; y &#x3c; z &gt; ]] &#13;愛😀<c>\n<![CDATA[<raw> ]] & \r\n]]></c></a>",
	"type": `<order xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xmlns:p="urn:price" xml:lang="en"><sum ` +
		`xsi:type="p:euro">100</sum><none xmlns="urn:x"><in xmlns=""/></none></order>`,
	"names": "<été·1 _ü='1'><ns:x xmlns:ns='http://example.org/?a=1;b=2'/></été·1>",
}

// xmlsec has the third-party program check a signature by the certificate of its signer.
func xmlsec(t *testing.T, s *signer, path string) (string, error) {
	t.Helper()
	root := write(t, "root.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.certificate.Raw}))
	return foreign(t, "xmlsec1", "", "xmlsec1", "--verify", "--enabled-key-data", "x509", "--trusted-pem", root, path)
}

func TestXML(t *testing.T) {
	tier.Real(t)

	each(t, func(t *testing.T, s *signer) {
		for name, document := range documents {
			signed := write(t, "signed.xml", sign(t, s, text.XML{}, write(t, "plain.xml", []byte(document)), formats.Options{}))
			if out, err := xmlsec(t, s, signed); err != nil {
				b, _ := os.ReadFile(signed)
				t.Errorf("xmlsec1 refuses the document %q: %v: %s\n%s", name, err, out, b)
				continue
			}
			held(t, s, text.XML{}, signed, nil)
		}

		b := sign(t, s, text.XML{}, write(t, "plain.xml", []byte(documents["type"])), formats.Options{})
		for _, change := range [][2]string{
			{">100<", ">900<"}, {`"urn:price"`, `"urn:other"`}, {"</order>", " </order>"}, {`lang="en"`, `lang="de"`},
		} {
			changed := write(t, "changed.xml", bytes.Replace(b, []byte(change[0]), []byte(change[1]), 1))
			if out, err := xmlsec(t, s, changed); err == nil {
				t.Errorf("xmlsec1 takes a document with %s: %s", change[1], out)
			}
			tampered(t, text.XML{}, changed, nil)
		}
	})
}

func TestXMLBesideFile(t *testing.T) {
	tier.Real(t)

	each(t, func(t *testing.T, s *signer) {
		path := write(t, "any file +ü.bin", []byte("octets\x00\xff"))
		signature := sign(t, s, text.XML{}, path, formats.Options{Detached: true, Hash: 6})
		beside := filepath.Join(filepath.Dir(path), "it.xmlsig")
		if err := os.WriteFile(beside, signature, 0o600); err != nil {
			t.Fatal(err)
		}

		t.Chdir(filepath.Dir(path)) // where xmlsec1 looks for the file
		if out, err := xmlsec(t, s, beside); err != nil {
			t.Errorf("xmlsec1 refuses the signature: %v: %s\n%s", err, out, signature)
		}

		held(t, s, text.XML{}, path, signature)
		if err := os.WriteFile(path, []byte("octets\x00\xfe"), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := xmlsec(t, s, beside); err == nil {
			t.Errorf("xmlsec1 takes a changed file: %s", out)
		}
		tampered(t, text.XML{}, path, signature)
	})
}

// XML that could be read in two ways is neither signed nor trusted, and nothing is fetched for it.
//
// Threat SIG-11 (signing): XML entities, signature wrapping. Defence: whole document only; nothing fetched.
func TestAttack_SIG_11_AmbiguousXML(t *testing.T) {
	s := signers()["P-256"]
	secret := write(t, "secret", []byte("secret"))
	for name, document := range map[string]string{
		"external entity":      `<!DOCTYPE a [<!ENTITY x SYSTEM "file://` + secret + `">]><a>&x;</a>`,
		"billion laughs":       `<!DOCTYPE a [<!ENTITY b "bbbbbbbbbb"><!ENTITY c "&b;&b;&b;&b;&b;&b;&b;&b;">]><a>&c;</a>`,
		"defaulted attribute":  `<!DOCTYPE a [<!ATTLIST a id ID "x">]><a/>`,
		"entity without DTD":   `<a>&x;</a>`,
		"comment in a text":    `<a><user>admin<!-- -->.evil</user></a>`,
		"comment before it":    `<a><!-- --> admin</a>`,
		"CDATA in a text":      `<a><user>admin<![CDATA[.evil]]></user></a>`,
		"text behind CDATA":    `<a><user><![CDATA[admin]]>.evil</user></a>`,
		"CDATA twice":          `<a><user><![CDATA[admin]]><![CDATA[.evil]]></user></a>`,
		"empty CDATA":          `<a><user><![CDATA[]]>admin.evil</user></a>`,
		"swallowed character":  `<a>10&#x000000309</a>`,
		"swallowed, at first":  `<?xml version="1.0"` + strings.Repeat(" ", 186) + `x><a/>`,
		"ASCII that is none":   `<?xml version="1.0" encoding="US-ASCII"?><a>é</a>`,
		"two elements":         `<a/><b/>`,
		"text behind":          `<a/>x`,
		"not closed":           `<a><b></a></b>`,
		"UTF-16":               "\xfe\xff\x00<\x00a\x00/\x00>",
		"Latin-1":              `<?xml version="1.0" encoding="ISO-8859-1"?><a/>`,
		"UTF-7":                `<?xml version="1.0" encoding="UTF-7"?><a/>`,
		"XML 1.1":              `<?xml version="1.1"?><a/>`,
		"NUL":                  "<a>\x00</a>",
		"attribute twice":      `<a b="1" b="2"/>`,
		"the same by prefixes": `<a xmlns:p="urn:x" xmlns:q="urn:x" p:b="1" q:b="2"/>`,
		"unknown prefix":       `<p:a/>`,
		"relative namespace":   `<a xmlns="x"/>`,
		"namespace with &":     `<a xmlns="http://example.org/?a&amp;b"/>`,
		"xml rebound":          `<a xmlns:xml="urn:x"/>`,
		"prefix taken back":    `<a xmlns:p="urn:x"><b xmlns:p=""/></a>`,
		"deep":                 strings.Repeat("<a>", 300) + strings.Repeat("</a>", 300),
		"nothing":              "",
	} {
		path := write(t, "x.xml", []byte(document))
		if _, err := (text.XML{}).Prepare(open(t, path), formats.Options{Signer: s.certificate}); !errors.Is(err, formats.ErrMalformed) &&
			!errors.Is(err, formats.ErrUnsupported) {
			t.Errorf("ATTACK WORKED: %s is signed: %v", name, err)
		}
	}

	// Anyone who has a signed document cannot use its signature for anything else.
	signed := string(sign(t, s, text.XML{}, write(t, "plain.xml", []byte("<pay><to>Alice</to></pay>")), formats.Options{}))
	at := strings.Index(signed, "<ds:Signature ")
	signature := signed[at : len(signed)-len("</pay>")]
	for name, document := range map[string]string{
		"wrapped":            "<pay><to>Mallory</to>" + signed + "</pay>",
		"wrapped, and again": "<pay><to>Mallory</to><old>" + signed + "</old>" + signature + "</pay>",
		"two signatures":     signed[:at] + signature + signature + "</pay>",
		"within a text":      "<pay><to>Al" + signature + "ice</to></pay>",
		"not at the end":     "<pay>" + signature + "<to>Alice</to></pay>",
		"comment in a text":  strings.Replace(signed, "Alice", "Al<!-- -->ice", 1),
		"CDATA in a text":    strings.Replace(signed, "Alice", "Al<![CDATA[ice]]>", 1),
		"a character more":   strings.Replace(signed, "Alice", "&#x00000041Xlice", 1),
		"XSLT": strings.Replace(signed, "http://www.w3.org/TR/2001/REC-xml-c14n-20010315",
			"http://www.w3.org/TR/1999/REC-xslt-19991116", 1),
		"remote reference":     strings.Replace(signed, `URI=""`, `URI="http://127.0.0.1/x"`, 1),
		"reference by id":      strings.Replace(signed, `URI=""`, `URI="#x"`, 1),
		"local file":           strings.Replace(signed, `URI=""`, `URI="file:///etc/passwd"`, 1),
		"HMAC with public key": strings.Replace(signed, "xmldsig-more#ecdsa-sha256", "xmldsig-more#hmac-sha256", 1),
		"SHA-1":                strings.Replace(signed, "xmlenc#sha256", "../09/xmldsig#sha1", 1),
		"no reference":         strings.Replace(signed, `<ds:Reference URI="">`, "", 1),
		"an object more":       strings.Replace(signed, "</ds:Signature>", "<ds:Object><to>Mallory</to></ds:Object></ds:Signature>", 1),
		"the signature alone":  signature,
	} {
		if document == signed {
			t.Fatalf("%s changes nothing", name)
		}
		all, err := text.XML{}.Signatures(open(t, write(t, "x.xml", []byte(document))), nil)
		if err == nil && all[0].Err == nil {
			t.Errorf("ATTACK WORKED: %s is believed", name)
		}
	}
	// A detached signature cannot be used as an enveloped one, and vice versa.
	_, err := text.XML{}.Signatures(open(t, write(t, "x.xml", []byte("<pay><to>Alice</to></pay>"))), []byte(signature))
	expect.Error(t, "an enveloped signature beside its document", err, "enveloped but used as detached")

	for _, file := range []string{"../x", "http://x", "a/b", "x\"", "..", "#x", "..%2Fx", "%2e%2e", "a%5Cb", "%00", "%zz"} {
		_, err := signedtext.XML(signedtext.SignedInfo{Algorithm: "rsa-sha256", Hash: "sha256", Digest: make([]byte, 32), File: file})
		expect.Error(t, "a signature that refers to "+file, err, "a name without folders is expected")
	}
}

package report

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json/v2"
	"math/big"
	"net"
	"net/url"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/verifier/check"
	"chancery/verifier/leaf"
)

func TestNamesMatch(t *testing.T) {
	for wanted, x := range map[string]struct{ yes, no string }{
		"Pay.Example.com.": {
			"pay.example.com PAY.example.com. a.b.pay.example.com *.pay.example.com *.example.com p*.example.com " +
				"ada@pay.example.com spiffe://pay.example.com/api https://eve@a.pay.example.com:8443/",
			"example.com repay.example.com pay.example.com.evil *.com *.other.example.com " +
				"pay.example.com@evil https://evil/pay.example.com",
		},
		"intranet":                  {"intranet a.intranet", "intranet.example"},
		"10.20.0.0/16":              {"10.20.3.4 ::ffff:10.20.3.4 https://10.20.3.4/", "10.21.0.1"},
		"2001:DB8::1":               {"2001:db8:0::1 https://[2001:db8::1]/", "2001:db8::2"},
		"@example.com":              {"Ada@Example.com", "example.com ada@sub.example.com"},
		"ada@example.com":           {"ADA@example.com", "eve@example.com nada@example.com"},
		"spiffe://example.com/pay/": {"spiffe://example.com/pay spiffe://example.com/pay/api", "spiffe://example.com/payroll example.com"},
		"email:ada@example.com":     {"ada@example.com", "eve@example.com"},
		"uri:spiffe://a.example":    {"spiffe://a.example/x", "spiffe://b.example"},
		"DNS:a.example":             {"a.example", "b.example"},
		"CN:Builder":                {"builder", "builder2 a.builder"},
	} {
		var names Names
		expect.ErrorIs(t, "Add "+wanted, names.Add(wanted), nil)
		for value := range strings.FieldsSeq(x.yes) {
			expect.Equal(t, wanted+" matches "+value, names.match(name{"cn", value}), true)
		}
		for value := range strings.FieldsSeq(x.no) {
			expect.Equal(t, wanted+" matches "+value, names.match(name{"cn", value}), false)
		}
	}
}

func TestNamesThatWouldMatchNothingAreRefused(t *testing.T) {
	for _, text := range []string{"", "cn:", "@", "a..b", "a b", "a,b", "bücher.example", "10.0.0.0/33", "10.0.0.256", "dns:"} {
		expect.Error(t, "Add "+text, new(Names).Add(text), "it must be one domain")
	}
}

func certificate(t testing.TB, template x509.Certificate) []byte {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template.SerialNumber = big.NewInt(7)
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, key.Public(), key)
	expect.ErrorIs(t, "making a certificate", err, nil)
	return der
}

// eventsOf returns those of a certificate for the team of pay.example.com and 10.0.0.1.
func eventsOf(t testing.TB, der []byte) []Event {
	var filter Filter
	expect.ErrorIs(t, "Add", filter.Names.Add("pay.example.com"), nil)
	expect.ErrorIs(t, "Add", filter.Names.Add("10.0.0.1"), nil)
	done := &leaf.Leaf{Kind: leaf.Done, Op: leaf.OpCertificate, Closes: 1}
	return NewHistory().Read(check.Entry{Index: 2, Leaf: done, Certificate: der}, &filter)
}

// principalName is a subjectAltName with the logon name a@pay.example.com.
const principalName = "\x30\x23\xa0\x21\x06\x0a\x2b\x06\x01\x04\x01\x82\x37\x14\x02\x03\xa0\x13\x0c\x11a@pay.example.com"

func TestEachPlaceOfANameIsRead(t *testing.T) {
	twoCommonNames := []pkix.AttributeTypeAndValue{{Type: oidCommonName, Value: "pay.example.com"}, {Type: oidCommonName, Value: "other"}}
	mailInSubject := []pkix.AttributeTypeAndValue{{Type: oidEmail, Value: "b@pay.example.com"}}

	for subject, template := range map[string]x509.Certificate{
		"dns:*.example.com":            {DNSNames: []string{"other.example", "*.example.com"}},
		"ip:10.0.0.1":                  {IPAddresses: []net.IP{{10, 0, 0, 1}}},
		"email:a@pay.example.com":      {EmailAddresses: []string{"a@pay.example.com"}},
		"email:b@pay.example.com":      {Subject: pkix.Name{ExtraNames: mailInSubject}},
		"uri:spiffe://pay.example.com": {URIs: []*url.URL{{Scheme: "spiffe", Host: "pay.example.com"}}},
		"upn:a@pay.example.com":        {ExtraExtensions: []pkix.Extension{{Id: oidAltName, Value: []byte(principalName)}}},
		"cn:pay.example.com":           {Subject: pkix.Name{ExtraNames: twoCommonNames}},
		"CN=Any CA":                    {Subject: pkix.Name{CommonName: "Any CA"}, IsCA: true, BasicConstraintsValid: true},
		"unreadable certificate":       {ExtraExtensions: []pkix.Extension{{Id: oidAltName, Value: []byte("\x30\x03\x82\x01\xff")}}},
	} {
		events := eventsOf(t, certificate(t, template))
		if len(events) != 1 {
			t.Fatalf("%s: %d events, want 1", subject, len(events))
		}
		expect.Equal(t, "the subject", events[0].Data.Subject, subject)
	}

	expect.Equal(t, "the events of another name", len(eventsOf(t, certificate(t, x509.Certificate{DNSNames: []string{"example.com"}}))), 0)
}

func TestKeysAreFollowedThroughTheirVersions(t *testing.T) {
	memory, filter := NewHistory(), &Filter{Keys: []string{"Release"}}
	use := func(key leaf.Hash, op leaf.Op) []Event {
		callers := leaf.Field{Tag: leaf.TagCallers, Value: []byte("\x00\x08sign eve\x00\x08sign ada")}
		intent := &leaf.Leaf{Kind: leaf.Intent, Op: op, Closes: leaf.None, Fields: []leaf.Field{callers}}
		memory.Read(check.Entry{Index: 8, Leaf: intent}, filter)
		return memory.Read(check.Entry{Index: 9, Leaf: &leaf.Leaf{Kind: leaf.Done, Op: op, Closes: 8}, Key: key, Uses: 3}, filter)
	}
	bring := func(key leaf.Hash, name string) {
		fields := []leaf.Field{{Tag: leaf.TagKey, Value: key[:]}, {Tag: leaf.TagKeyName, Value: []byte(name)}}
		memory.Read(check.Entry{Leaf: &leaf.Leaf{Kind: leaf.Event, Op: leaf.OpKeyGenerate, Closes: leaf.None, Fields: fields}}, nil)
	}
	bring(leaf.Hash{1}, "release.v2")
	bring(leaf.Hash{1}, "renamed")
	bring(leaf.Hash{2}, "release-candidate")

	batch := use(leaf.Hash{1}, leaf.OpDigestBatch)
	expect.Equal(t, "a batch", batch[0].Data.Text, "key release.v2 was used 3 times (digest-batch) for ada, eve")
	expect.Equal(t, "the events of another key", len(use(leaf.Hash{2}, leaf.OpDigestBatch)), 0)
	expect.Equal(t, "the events of a self-test", len(use(leaf.Hash{1}, leaf.OpKeyProof)), 0)
	filter.SelfTests = true
	expect.Equal(t, "the events of a self-test on request", len(use(leaf.Hash{1}, leaf.OpKeyProof)), 1)

	expect.Equal(t, "the unknown keys", memory.UnknownKeys([]string{"release", "release.v3", "renamed"}), []string{"release.v3", "renamed"})
	expect.Equal(t, "the intents that are remembered", len(memory.Intents), 0)
}

func TestNamesStayText(t *testing.T) {
	const hostile = "\x1b[2J\n\u202e\U000e0041"
	e := Event{Type: CertificateIssued, Data: Data{Subject: hostile, Text: hostile + "\xff"}}
	expect.Contains(t, "the line", e.Line(), `\u001b[2J\u000a\u202e\udb40\udc41`)

	line, err := e.JSON()
	expect.ErrorIs(t, "JSON", err, nil)
	expect.Lacks(t, "the JSON", string(line), "\u202e")

	var back Event
	expect.ErrorIs(t, "decoding", json.Unmarshal(line, &back), nil)
	expect.Equal(t, "the subject", back.Data.Subject, hostile)
}

func FuzzNames(f *testing.F) {
	for _, seed := range []string{"pay.example.com", "10.0.0.0/8", "@example.com", "spiffe://a/b", "cn:A B"} {
		f.Add(seed, "*.example.com")
	}
	f.Fuzz(func(t *testing.T, wanted, value string) {
		var names Names
		if names.Add(wanted) != nil {
			return
		}
		names.match(name{"cn", value})
		for _, domain := range names.domains {
			expect.Equal(t, "a subdomain of "+domain+" matches", names.match(name{"dns", "www." + domain}), true)
		}
	})
}

// No certificate may keep a watch from reporting, or write a line of its own.
func FuzzCertificate(f *testing.F) {
	f.Add(certificate(f, x509.Certificate{ExtraExtensions: []pkix.Extension{{Id: oidAltName, Value: []byte(principalName)}}}))
	f.Fuzz(func(t *testing.T, der []byte) {
		for _, e := range eventsOf(t, der) {
			line, err := e.JSON()
			expect.ErrorIs(t, "JSON", err, nil)
			expect.Equal(t, "the number of lines", strings.Count(string(line)+e.Line(), "\n"), 2)
		}
	})
}

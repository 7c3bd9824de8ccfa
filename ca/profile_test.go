package ca_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json/v2"
	"errors"
	"net/url"
	"strings"
	"testing"

	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/internal/refusal"
)

// Each shipped profile can be read, and what it certifies passes its own lints with every kind of
// key that it allows.
func TestShippedProfiles(t *testing.T) {
	h := home(t)
	names := map[string]*x509.CertificateRequest{
		"tls-server": {DNSNames: []string{"a.lab", "*.a.lab"}},
		"tls-client": {
			DNSNames: []string{"a.lab"}, EmailAddresses: []string{"a.b+c@Mail.lab"},
			URIs: []*url.URL{must(url.Parse("spiffe://lab.internal/ns/build"))},
		},
		"mtls":        {URIs: []*url.URL{must(url.Parse("spiffe://lab.internal/ns/build"))}},
		"short-lived": {DNSNames: []string{"a.lab"}},
		"code-signing": {
			Subject: pkix.Name{Country: []string{"DE"}, Organization: []string{"Bücher & Söhne, \"Lab\""}, CommonName: "Releases"},
		},
		"document-signing": {Subject: pkix.Name{CommonName: "Zoë Müller"}, EmailAddresses: []string{"zoe@lab.internal"}},
		"smime":            {Subject: pkix.Name{CommonName: "Zoë Müller"}, EmailAddresses: []string{"zoe@lab.internal"}},
		"time-stamping":    {Subject: pkix.Name{CommonName: "Time-stamps"}},
	}
	keys := map[certprofile.KeyAlgorithm]any{
		"P-256": ecKey(), "P-384": must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)), "RSA-2048": rsaKey(),
		"RSA-3072": must(rsa.GenerateKey(rand.Reader, 3072)),
	}
	shipped := 0
	for _, p := range must(h.authority.Registry.Profiles(t.Context())) {
		shipped++
		if !p.For(certprofile.Requests) {
			continue
		}
		r := names[p.Name]
		if r == nil {
			t.Errorf("%s: no request to try it with", p.Name)
			continue
		}
		for _, alg := range p.Keys {
			key := keys[alg]
			if key == nil {
				continue
			}
			prep, err := h.authority.Prepare(t.Context(),
				ca.Request{Profile: p.Name, CSR: must(x509.CreateCertificateRequest(rand.Reader, r, key)), Requester: "test"})
			if err != nil {
				t.Errorf("%s %s: %v", p.Name, alg, err)
				continue
			}
			c := parseTBS(t, prep.TBS())
			if got := c.Subject.CommonName; got != r.Subject.CommonName {
				t.Errorf("%s: CN %q", p.Name, got)
			}
			if len(c.CRLDistributionPoints) == 0 != (p.Revocation != certprofile.ByCRL) {
				t.Errorf("%s: CRL at %v", p.Name, c.CRLDistributionPoints)
			}
		}
	}
	if shipped != len(certprofile.ShippedProfiles()) || shipped < 12 {
		t.Errorf("%d profiles", shipped)
	}
}

// An error in a profile is refused with the member and the remedy.
func TestProfileMistakes(t *testing.T) {
	good := `{"keys":["P-256"],"validity":"1d","key_usage":["digitalSignature"],"names":{"kinds":["dns"]}}`
	if _, err := certprofile.Read("x", []byte(good)); err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]string{
		"key_usages": `"key_usages":["digitalSignature"]`,
		"names.wildcard is not known; did you mean wildcards?": `"names":{"kinds":["dns"],"wildcard":true}`,
		"digitalSignature":  `"key_usage":["digital signature"]`,
		"keyCertSign":       `"key_usage":["keyCertSign"]`,
		"validity":          `"validity":"0s"`,
		"duration":          `"validity":"90"`,
		"Ed25519":           `"keys":["DSA-1024"]`,
		"serverAuth":        `"ext_key_usage":["serverauth"]`,
		"dns:":              `"names":{"kinds":["dns"],"permit":["lab.internal"]}`,
		"kind of name":      `"names":{"kinds":["dns"],"permit":["ip:10.0.0.0/8"]}`,
		"lint":              `"lints":{"skip":["e_nothing"]}`,
		"7d":                `"revocation":"none","validity":"30d"`,
		"dedicated profile": `"extensions":[{"id":"2.5.29.17","value":"BQA="}]`,
		"DER":               `"extensions":[{"id":"1.2.3.4","value":"BQAB"}]`,
		"path_len":          `"path_len":0`,
		"cluster-keys":      `"key_purpose":"issuer"`,
		"subject.fixed.C":   `"subject":{"fixed":{"C":"Germany"}}`,
		"function":          `"template":"{{ nothing }}"`,
		"notBefore":         `"template":"{\"notBefore\":\"2020\"}"`,
		"commmonName":       `"template":"{\"subject\":{\"commmonName\":\"x\"}}"`,
	} {
		member, _, _ := strings.Cut(change, ":")
		var all map[string]any
		if err := json.Unmarshal([]byte(good), &all); err != nil {
			t.Fatal(err)
		}
		delete(all, strings.Trim(member, `"`))
		if strings.Contains(change, `"validity":"30d"`) {
			delete(all, "validity")
		}
		rest := string(must(json.Marshal(all)))
		_, err := certprofile.Read("x", []byte("{"+change+","+rest[1:]))
		if err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 900 {
			t.Errorf("%s: %v", change, err)
		}
	}
}

// A refusal says which rule of the profile, or of the issuer's certificate, it follows.
func TestNameRules(t *testing.T) {
	h := home(t)
	defer h.authority.SwapProfile("tls-client", func(p *certprofile.Spec) {
		for _, r := range []string{"dns:lab.internal", "ip:10.0.0.0/8", "email:.lab.internal", "uri:spiffe://lab.internal/build"} {
			p.Names.Permit = append(p.Names.Permit, must(certprofile.ParseNameRule(r)))
		}
		p.Names.Deny = []certprofile.NameRule{
			must(certprofile.ParseNameRule("dns:secret.lab.internal")), must(certprofile.ParseNameRule("ip:10.1.0.0/16")),
		}
		p.Names.Wildcards = true
	})()
	ask := func(names ...general) error {
		_, err := h.authority.Prepare(t.Context(), ca.Request{Profile: "tls-client", CSR: asking(names).der(), Requester: "test"})
		return err
	}
	uri := func(s string) general { return general{6, s} }
	mail := func(s string) general { return general{1, s} }
	for _, good := range [][]general{
		dns("lab.internal", "a.b.lab.internal", "*.b.lab.internal"), ip("10.2.3.4"), {mail("a@x.lab.internal")},
		{uri("spiffe://lab.internal/build")}, {uri("SPIFFE://LAB.internal/build/7")},
	} {
		if err := ask(good...); err != nil {
			t.Errorf("%v: %v", good, err)
		}
	}
	for rule, bad := range map[string][]general{
		"deny dns:secret.lab.internal":  dns("x.secret.lab.internal"),
		"deny dns:secret.lab.internal ": dns("*.lab.internal"), // it would cover the secret one
		"permits it":                    dns("evillab.internal"),
		"permits it ":                   dns("lab.internal.evil.com"),
		"deny ip:10.1.0.0/16":           ip("10.1.2.3"),
		"ip:10.0.0.0/8":                 ip("192.0.2.1"),
		"email:.lab.internal":           {mail("a@lab.internal")},
		"uri:spiffe://lab.internal":     {uri("spiffe://lab.internal/buildx")},
	} {
		var r *refusal.Error
		if err := ask(bad...); !errors.As(err, &r) || r.Code != refusal.BadName || !strings.Contains(r.Detail, strings.TrimSpace(rule)) {
			t.Errorf("%s: %v", rule, err)
		}
	}
}

func TestTemplateProfile(t *testing.T) {
	h := home(t)
	defer h.authority.SwapProfile("tls-server", func(p *certprofile.Spec) {
		p.Template =
			`{"subject": {"commonName": {{ toJson (first .SANs).Value }}, "organization": "Lab"}, ` +
				`"sans": {{ toJson .SANs }}, "extKeyUsage": ["serverAuth", "1.3.6.1.5.5.7.3.17"],
			"extensions": [{"id": "1.3.6.1.4.1.99999.7", "value": "{{ asn1Enc "utf8:rack 7" }}"}]}`
	})()
	c := parseTBS(t, must(h.authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: good("a.lab"), Requester: "test"})).TBS())
	if c.Subject.String() != "CN=a.lab,O=Lab" || len(c.UnknownExtKeyUsage) != 1 || c.DNSNames[0] != "a.lab" {
		t.Errorf("%v %v %v", c.Subject, c.UnknownExtKeyUsage, c.DNSNames)
	}
	// Text from the requester cannot break out of the template.
	csr := must(x509.CreateCertificateRequest(rand.Reader,
		&x509.CertificateRequest{Subject: pkix.Name{CommonName: `a","sans":["evil"]`}, DNSNames: []string{"a.lab"}}, ecKey()))
	h.refuses(t, "quotes", func() error {
		_, err := h.authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csr, Requester: "test"})
		return err
	}, refusal.BadCSR)
}

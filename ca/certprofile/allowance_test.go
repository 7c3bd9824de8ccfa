package certprofile_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin/signlimit"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/test/kit/expect"
)

func profileWith(t *testing.T, members string) *certprofile.Profile {
	t.Helper()

	p, err := certprofile.Read("lab", []byte(`{"keys": ["Ed25519"], "validity": "1d", `+members+`}`))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// evaluatedBy checks a certificate against a signing limit with one allowance.
func evaluatedBy(t *testing.T, bounds *signlimit.Certificates, c *x509.Certificate) (signlimit.Verdict, error) {
	t.Helper()

	issuer := signlimit.Allowance{Keys: []string{"ca"}, PerHour: signlimit.UsualRate, CA: &signlimit.CA{Name: "ca"}}
	set, err := signlimit.NewSet(signlimit.Entries{"all": {Version: 1, Allowances: []signlimit.Allowance{issuer, {Certificates: bounds}}}})
	if err != nil {
		t.Fatal(err)
	}

	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	c.SerialNumber = big.NewInt(1)
	c.NotBefore = time.Now()
	c.NotAfter = c.NotBefore.Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err == nil {
		c, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}

	q := signlimit.Request{Key: "ca", Form: signlimit.OfCertificate, Messages: [][]byte{c.RawTBSCertificate}}
	return set.Check(q, signlimit.ServerClock(time.Now()))
}

func certificateFor(n san.Name) *x509.Certificate {
	c := &x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature, ExtraExtensions: san.AccountExtensions([]san.Name{n}, false)}
	switch n.Kind {
	case san.DNS:
		c.DNSNames = []string{n.Value}
	case san.IP:
		c.IPAddresses = append(c.IPAddresses, n.Addr().AsSlice())
	case san.Email:
		c.EmailAddresses = []string{n.Value}
	case san.URI:
		u, _ := url.Parse(n.Value)
		c.URIs = append(c.URIs, u)
	}
	return c
}

// The signer cannot link this package, and has its own code for the rules.
func TestSigningLimitsJudgeNamesAsProfilesDo(t *testing.T) {
	rules := strings.Fields(`dns:lab.example dns:.lab.example dns:a.lab.example ip:10.0.0.0/8 ip:fd00::/8 email:lab.example
		email:.lab.example email:jane@lab.example uri:lab.example uri:.lab.example uri:spiffe://lab.example/build uri:urn:line:4
		upn:lab.example upn:Jane@lab.example sid:S-1-5-21-1-2-3 device:LAB-* device:LAB-1`)
	names := strings.Fields(`dns:lab.example dns:a.lab.example dns:*.lab.example dns:*.a.lab.example dns:xlab.example dns:_x.lab.example
		ip:10.1.2.3 ip:11.1.2.3 ip:fd00::1 email:jane@lab.example email:Jane@lab.example email:joe@a.lab.example
		uri:spiffe://lab.example/build uri:spiffe://lab.example/build/7 uri:spiffe://lab.example/builder uri:https://a.lab.example:8443/x
		uri:urn:line:4:a uri:urn:line:42 upn:jane@lab.example upn:jörg@other.example sid:S-1-5-21-1-2-3-500 sid:S-1-5-21-1-2-33
		device:lab-1 device:LAB-2/1.2.3 device:OTHER`)
	names = append(names, "uri:ID:Microsoft Endpoint Manager:GUID:7")

	for _, rule := range rules {
		for _, list := range []string{"permit", "deny"} {
			p := profileWith(t, fmt.Sprintf(`"key_usage": ["digitalSignature"], "names": {"wildcards": true, %q: [%q], `+
				`"kinds": ["dns", "ip", "email", "uri", "upn", "sid", "device"]}`, list, rule))

			for _, text := range names {
				kind, value, _ := strings.Cut(text, ":")
				n, err := san.ParsePrivate(san.Kind(kind), value)
				if err != nil {
					t.Fatal(err)
				}

				byProfile := p.CheckNamesOf([]san.Name{n})
				if _, bySigningLimit := evaluatedBy(t, p.BoundsOfRequests(),
					certificateFor(n)); (byProfile == nil) != (bySigningLimit == nil) {
					t.Errorf("%s %s, %s: the profile says %v, and its ceiling %v", list, rule, text, byProfile, bySigningLimit)
				}
			}
		}
	}
}

func TestSigningLimitOfAFreeCommonName(t *testing.T) {
	p := profileWith(t, `"key_usage": ["digitalSignature"], "subject": {"common_name": "any"}, `+
		`"names": {"kinds": ["dns"], "min": 0, "permit": ["dns:lab.example"]}`)
	for cn, refusal := range map[string]string{"Printer 7": "", "a.lab.example": "", "bank.example": "attribute", "10.0.0.1": "attribute"} {
		c := &x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature, Subject: pkix.Name{CommonName: cn}}
		_, err := evaluatedBy(t, p.BoundsOfRequests(), c)
		expect.Outcome(t, "the CN "+cn, err, refusal)
	}
}

func TestSigningLimitOfATemplateBoundsTheCommonName(t *testing.T) {
	p := profileWith(t, `"key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"], "template": "{}", `+
		`"names": {"kinds": ["dns"], "permit": ["dns:lab.example"]}`)
	for cn, refusal := range map[string]string{"a.lab.example": "", "bank.example": "attribute"} {
		c := &x509.Certificate{
			KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
			Subject: pkix.Name{CommonName: cn},
		}
		_, err := evaluatedBy(t, p.BoundsOfRequests(), c)
		expect.Outcome(t, "the CN "+cn, err, refusal)
	}
}

func TestSigningLimitOfATemplate(t *testing.T) {
	const members = `"key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"], "names": {"kinds": ["dns"]}, ` +
		`"template": "{\"extKeyUsage\": [\"clientAuth\"]}"`
	expect.Equal(t, "the usages with a sample's", profileWith(t, members).BoundsOfRequests().ExtKeyUsage,
		[]string{"1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2"})

	stated := profileWith(t, members+`, "ceiling": {"ext_key_usage": ["emailProtection"], "extensions": ["1.2.3"]}`).BoundsOfRequests()
	expect.Equal(t, "whether a stated usage is allowed", slices.Contains(stated.ExtKeyUsage, "1.3.6.1.5.5.7.3.4"), true)
	expect.Equal(t, "the stated extensions", stated.Extensions, []string{"1.2.3"})

	_, err := certprofile.Read("lab", []byte(`{"keys": ["P-256"], "validity": "1d", "key_usage": ["digitalSignature"], "ceiling": {}}`))
	expect.Error(t, "bounds without a template", err, "applies only to a template")
}

func TestConstrainedCAFitsItsSigningLimit(t *testing.T) {
	p := profileWith(t, `"certifies": ["issuers"], "key_usage": ["keyCertSign", "cRLSign"], "ext_key_usage": ["serverAuth"], `+
		`"path_len": 0, "name_constraints": {"permit": ["uri:mesh.example", "ip:10.0.0.0/8"], "deny": ["dns:a.mesh.example"]}`)
	c := certificateFor(san.Name{Kind: san.URI, Value: "spiffe://mesh.example"})
	c.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	c.ExtKeyUsage = p.EKU
	c.BasicConstraintsValid = true
	c.IsCA = true
	c.MaxPathLenZero = true
	p.Constraints.Constrain(c)

	v, err := evaluatedBy(t, p.BoundsOfCAs(), c)
	expect.Outcome(t, "the CA", err, "")
	expect.Equal(t, "the warrants that it needs", len(v.SignedApprovals), 0)
}

package certpath_test

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/ca/certpath"
	"chancery/internal/certfile"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type authority struct {
	cert *x509.Certificate
	key  crypto.Signer
}

// sign returns a CA below a, or a root if a is empty.
func (a authority) sign(name string, change func(*x509.Certificate)) authority {
	key := csrtest.NewExternalCA(time.Now()).Key
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	change(c)
	if a.cert == nil {
		a = authority{c, key}
	}
	return authority{must(certfile.Parse(must(x509.CreateCertificate(rand.Reader, c, a.cert, key.Public(), a.key)))), key}
}

func plain(*x509.Certificate) {}

func with(e pkix.Extension) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.ExtraExtensions = append(c.ExtraExtensions, e) }
}

func TestEachRefusalHasItsCause(t *testing.T) {
	sha1 := func(c *x509.Certificate) { c.SignatureAlgorithm = x509.ECDSAWithSHA1 }
	usage := func(u x509.KeyUsage) func(*x509.Certificate) { return func(c *x509.Certificate) { c.KeyUsage = u } }
	for _, c := range []struct {
		root, middle, issuer func(*x509.Certificate)
		want                 string
	}{
		{plain, plain, plain, ""},
		{sha1, usage(x509.KeyUsageCertSign), plain, ""},
		{plain, sha1, plain, "CN=Middle CA is signed with ECDSA-SHA1"},
		{plain, plain, usage(x509.KeyUsageCertSign), "lacks cRLSign"},
		{usage(x509.KeyUsageCRLSign), plain, plain, "CN=Root CA lacks keyCertSign"},
		{plain, func(c *x509.Certificate) { c.IsCA = false }, plain, "CN=Middle CA lacks basicConstraints"},
		{plain, with(pkix.Extension{Id: []int{1, 2, 3}, Critical: true, Value: asn1.NullBytes}), plain, "critical extension 1.2.3"},
		{func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) }, plain, plain, "CN=Root CA is not valid before"},
		{func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }, plain, plain, "CN=Root CA expired"},
		{func(c *x509.Certificate) { c.MaxPathLen = 2 }, plain, plain, ""},
		{func(c *x509.Certificate) { c.MaxPathLen = 1 }, plain, plain, "(pathLen), and this would make 2"},
		{plain, with(csrtest.NameConstraints("+o:Corp")), plain, "only subjects within O=Corp"},
	} {
		root := authority{}.sign("Root CA", c.root)
		middle := root.sign("Middle CA", c.middle)
		err := certpath.Check(middle.sign("Issuing CA", c.issuer).cert, []*x509.Certificate{middle.cert, root.cert}, time.Now())
		if c.want != "" {
			expect.Error(t, "Check", err, c.want)
		} else if err != nil {
			t.Errorf("Check of a good chain: %v", err)
		}
	}
}

func TestSHA1IsNotCalledAnUnknownAuthority(t *testing.T) {
	root := authority{}.sign("Root", plain)
	middle := root.sign("Middle", func(c *x509.Certificate) { c.SignatureAlgorithm = x509.ECDSAWithSHA1 })
	trust := x509.VerifyOptions{Roots: certfile.Pool(root.cert.Raw)}
	_, err := certfile.Verify(middle.sign("Signer", plain).cert, []*x509.Certificate{middle.cert}, trust)
	if err == nil || !strings.HasPrefix(err.Error(), "CN=Middle is signed with ECDSA-SHA1") {
		t.Errorf("Verify = %v, want an error that begins with the certificate that is signed with SHA-1", err)
	}
}

func TestChainsInAnyOrder(t *testing.T) {
	root, namesake := authority{}.sign("Root", plain), authority{}.sign("Root", plain)
	middle := root.sign("Middle", plain)
	issuer := middle.sign("Issuing", plain).cert
	file := []*x509.Certificate{root.cert, issuer, middle.cert, root.cert}
	if certpath.Lowest(file) != issuer {
		t.Error("the issuer is not the lowest")
	}

	above := certpath.Above(issuer, slices.Insert(file, 0, namesake.cert))
	if !slices.Equal(above, []*x509.Certificate{middle.cert, root.cert}) {
		t.Errorf("%d certificates above it", len(above))
	}

	wrong := []*x509.Certificate{namesake.cert}
	unknown := *issuer
	unknown.SignatureAlgorithm = x509.UnknownSignatureAlgorithm

	for want, err := range map[string]error{
		"add the certificate of CN=Root": certpath.CheckSignatures(issuer, above[:1]),
		"give the chain nearest first":   certpath.CheckSignatures(issuer, above[1:]),
		"was not signed with the key":    certpath.CheckSignatures(middle.cert, certpath.Above(middle.cert, wrong)),
		"cannot be checked here":         certpath.CheckSignatures(&unknown, above),
	} {
		expect.Error(t, "CheckSignatures", err, want)
	}
}

// crypto/x509 implements all of RFC 5280 §6.1 for policies, so it is the reference for every combination.
func TestPoliciesAsGoJudgesThem(t *testing.T) {
	a, b, anyPolicy := must(x509.ParseOID("1.2.3.1")), must(x509.ParseOID("1.2.3.2")), must(x509.ParseOID("2.5.29.32.0"))
	lists := [][]x509.OID{nil, {a}, {b}, {anyPolicy}}
	limits := [][]pkix.Extension{
		nil, {csrtest.RequirePolicy(0)}, {csrtest.RequirePolicy(1)}, {csrtest.RequirePolicy(2)},
		{csrtest.RequirePolicy(0), {Id: []int{2, 5, 29, 54}, Value: []byte{2, 1, 0}}},
		{{Id: []int{2, 5, 29, 33}, Value: must(asn1.Marshal([][]asn1.ObjectIdentifier{{{1, 2, 3, 1}, {1, 2, 3, 2}}}))}},
	}

	root := authority{}.sign("Root", plain)
	below := func(up authority, name string) (all []authority) {
		for n := range len(lists) * len(limits) {
			all = append(all, up.sign(name, func(c *x509.Certificate) {
				c.Policies = lists[n%len(lists)]
				c.ExtraExtensions = limits[n/len(lists)]
			}))
		}
		return all
	}

	for _, middle := range below(root, "Middle") {
		for n, issuer := range below(middle, "Issuing") {
			leaf := issuer.sign("Leaf", func(c *x509.Certificate) {
				c.IsCA = false
				c.Policies = lists[n%3]
			}).cert
			options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
			options.Roots.AddCert(root.cert)

			var path certpath.Path
			for _, c := range []*x509.Certificate{issuer.cert, middle.cert, root.cert} {
				options.Intermediates.AddCert(c)
				path = append(path, must(certpath.Read(c.Subject.CommonName, c)))
			}

			_, theirs := leaf.Verify(options)
			if ours := path.Allows(leaf, nil); (ours == nil) != (theirs == nil) {
				t.Errorf("%v under %v under %v: here %v, Go %v",
					leaf.Policies, issuer.cert.Extensions, middle.cert.Extensions, ours, theirs)
			}
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add(csrtest.NameConstraints("+o:Corp", "-upn:corp.test", "+dns:").Value)
	f.Add(authority{}.sign("Root", plain).cert.Raw)

	f.Fuzz(func(t *testing.T, value []byte) {
		cert := &x509.Certificate{RawSubject: value, Extensions: []pkix.Extension{{Id: []int{2, 5, 29, 30}, Value: value}}}
		certpath.WithPlainNames(value, true, true)
		_, _ = certfile.ParseCRL(value)
		c, err := certpath.Read("fuzzed", cert)
		if err != nil {
			return
		}

		_ = certpath.Path{c}.Allows(cert, nil)
		if _, err := (certpath.Path{c}).SubjectFor("a"); err != nil {
			t.Error(err)
		}
	})
}

package ca_test

import (
	"cmp"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	mathrand "math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// outside is a CA whose issuer "outer" gets one chain after another, each from a root and an intermediate of others.
type outside struct {
	*catest.CA
	t       *testing.T
	request *x509.CertificateRequest
	chain   [][]byte // from outer's certificate to the root
}

func newOutside(t *testing.T) *outside {
	h := catest.New(t)
	// A profile that takes all kinds of names, so that only the chain refuses.
	hooks(h.Authority).SwapProfile("person", func(p *certprofile.Spec) {
		yes := true
		p.Names.Kinds, p.Names.Wildcards, p.Names.Underscores, p.Names.URNs = san.Kinds, true, &yes, &yes
		p.Subject.Require = nil
	})
	csr := must(h.Authority.CreateCSR(t.Context(), "odd", nil, "test"))
	return &outside{CA: h, t: t, request: must(x509.ParseCertificateRequest(csr))}
}

type limit = func(*x509.Certificate)

func unlimited(*x509.Certificate) {}

func constrained(rules ...string) limit {
	return func(c *x509.Certificate) {
		if len(rules) > 0 {
			c.ExtraExtensions = append(c.ExtraExtensions, csrtest.NameConstraints(rules...))
		}
	}
}

// moveBelow gives the issuer a chain below a root, which may be nil. Like those of old CAs, its certificate has no keyUsage and no key
// identifier, and its basicConstraints are not critical.
func (o *outside) moveBelow(root []byte, rootKey crypto.Signer, middle, own limit) error {
	if root == nil {
		made := csrtest.NewExternalCA(o.Now())
		root, rootKey = made.Cert.Raw, made.Key
	}

	middleKey := csrtest.NewExternalCA(o.Now()).Key
	sign := func(c x509.Certificate, change limit, key crypto.PublicKey, parent []byte, by crypto.Signer) []byte {
		c.SerialNumber, c.NotBefore, c.NotAfter = big.NewInt(time.Now().UnixNano()), o.Now().Add(-time.Hour), o.Now().AddDate(3, 0, 0)
		c.ExtraExtensions = []pkix.Extension{{Id: csrtest.OIDBasic, Value: []byte{0x30, 3, 1, 1, 0xff}}}
		change(&c)
		return must(x509.CreateCertificate(rand.Reader, &c, must(certfile.Parse(parent)), key, by))
	}

	between := sign(x509.Certificate{Subject: pkix.Name{CommonName: "Policy CA"}}, middle, middleKey.Public(), root, rootKey)
	in := adopt.Issuer{
		Name: "outer", KeyName: "odd", Above: [][]byte{between, root}, Renews: o.chain != nil,
		DER: sign(x509.Certificate{RawSubject: o.request.RawSubject}, own, o.request.PublicKey, between, middleKey),
	}
	err := o.Adoptions.Adopt(o.t.Context(), must(admin.Genesis(audit.Head{}, []string{must(in.Act())})), in)
	if err == nil {
		o.chain = [][]byte{in.DER, between, root}
	}

	return err
}

// issue returns a certificate, or nil and the refusal. A request is a profile, then names and attributes of the subject.
func (o *outside) issue(request string) ([]byte, error) {
	words := strings.Fields(request)
	r := ca.Request{Profile: words[0], Issuer: "outer", Requester: quorum.AdminToken, OverrideNames: true}
	ids := map[string][]int{"O": {2, 5, 4, 10}, "OU": {2, 5, 4, 11}, "CN": {2, 5, 4, 3}, "E": {1, 2, 840, 113549, 1, 9, 1}}

	var subject pkix.Name
	for _, word := range words[1:] {
		if attribute, value, found := strings.Cut(word, "="); found {
			one := pkix.AttributeTypeAndValue{Type: ids[attribute], Value: strings.ReplaceAll(value, "+", " ")}
			subject.ExtraNames = append(subject.ExtraNames, one)
			continue
		}
		kind, value, _ := strings.Cut(word, ":")
		r.Names = append(r.Names, must(san.ParsePrivate(san.Kind(kind), value)))
	}

	r.CSR = csrtest.WithSubject(subject, x509.CertificateRequest{})
	p, err := o.Authority.Prepare(o.t.Context(), r)
	if err != nil {
		if refusal.As(err) == nil {
			o.t.Errorf("%s would get a 500: %v", request, err)
		}
		return nil, err
	}

	c := must(o.Authority.Issue(o.t.Context(), p, ca.RowChanges{}))
	for _, der := range o.chain {
		if up := must(certfile.Parse(der)); c.NotBefore.Before(up.NotBefore) || c.NotAfter.After(up.NotAfter) {
			o.t.Errorf("%s lasts beyond %s", request, up.Subject)
		}
	}

	return c.DER, nil
}

// verify shows certificates of the present chain to OpenSSL and Go; they are keyed by their requests.
func (o *outside) verify(about string, issued map[string][]byte) {
	root := catest.WritePEM(o.t, "root.pem", "CERTIFICATE", o.chain[2])
	args := []string{"verify", "-auth_level", "2", "-policy_check", "-policy", "2.5.29.32.0", "-CAfile", root,
		"-untrusted", catest.WritePEM(o.t, "between.pem", "CERTIFICATE", o.chain[:2]...)}
	options := x509.VerifyOptions{
		Roots: certfile.Pool(o.chain[2]), Intermediates: certfile.Pool(certfile.PEM(o.chain[:2]...)),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	for request, der := range issued {
		args = append(args, catest.WritePEM(o.t, strings.ReplaceAll(request[:min(len(request), 200)], "/", "|"), "CERTIFICATE", der))
		leaf := must(x509.ParseCertificate(der))
		// Go does not read a UPN, so under any chain it refuses a certificate that has no other name.
		leaf.UnhandledCriticalExtensions = slices.DeleteFunc(leaf.UnhandledCriticalExtensions, certprofile.OIDSAN.Equal)
		if _, err := leaf.Verify(options); err != nil {
			o.t.Errorf("%s: Go refuses %s: %v", about, request, err)
		}
	}

	if len(issued) > 0 && strings.Count(catest.RunTool(o.t, true, "openssl", args...), ": OK") != len(issued) {
		o.t.Errorf("%s: OpenSSL refuses", about)
	}
}

func TestChainsUnderOutsideRoots(t *testing.T) {
	t.Parallel()

	o := newOutside(t)
	policy := func(c *x509.Certificate) { c.Policies = []x509.OID{must(x509.ParseOID("1.2.3.4"))} }
	hooks(o.Authority).SwapProfile("tls-client", func(p *certprofile.Spec) {
		p.Policies = []certprofile.PolicyID{{ID: certprofile.OID{1, 2, 3, 4}}}
	})

	oldKey := must(rsa.GenerateKey(rand.Reader, 2048))
	var paths []string
	for about, c := range map[string]struct {
		root            []byte
		middle, own     limit
		issued, refused []string
	}{
		"a root of version 1 with MD5": {catest.Version1Root(oldKey, x509.MD5WithRSA, 0, "Old Root"), unlimited, unlimited,
			[]string{"tls-server dns:a.test"}, nil},
		"a short intermediate": {nil, func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = o.Now().Add(-time.Minute), o.Now().Add(time.Hour)
		}, unlimited, []string{"tls-server dns:a.test"}, nil},
		"hosts": {nil, constrained("+dns:corp.test", "-dns:secret.a.corp.test"), unlimited,
			[]string{"tls-server dns:corp.test ip:10.0.0.1", "tls-server dns:*.b.corp.test", "person CN=Jane+Doe email:j@else.test"},
			[]string{"tls-server dns:xcorp.test", "tls-server dns:*.a.corp.test", "person CN=else.test", "person CN=jane",
				"person uri:urn:a:b"}},
		"a leading dot": {nil, unlimited, constrained("+dns:.corp.test"),
			[]string{"tls-server dns:www.corp.test"}, []string{"tls-server dns:corp.test"}},
		"mailboxes": {nil, constrained("+email:.corp.test", "-email:x.corp.test"), unlimited,
			[]string{"person CN=Jane+Doe E=j@a.corp.test email:j@a.corp.test"},
			[]string{"person email:j@corp.test", "person email:j@y.x.corp.test", "person CN=Jane+Doe E=j@else.test"}},
		"URIs and addresses": {nil, constrained("+uri:mesh.test", "+ip:10.0.0.0/8"), unlimited,
			[]string{"person uri:spiffe://mesh.test/a ip:10.1.1.1"},
			[]string{"person uri:spiffe://a.mesh.test/a", "person ip:fd00::1", "person CN=11.0.0.1"}},
		"subjects": {nil, constrained("+o:Test"), constrained("+o:Test"),
			[]string{"person O=Test CN=Jane+Doe"}, []string{"person O=Else CN=Jane+Doe", "person CN=Jane+Doe O=Test"}},
		"other names": {nil, constrained("+upn:corp.test"), unlimited, []string{"person CN=Jane+Doe"}, []string{"person upn:j@else.test"}},
		"usages": {nil, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }, unlimited,
			[]string{"tls-client dns:a.test"}, []string{"tls-server dns:a.test"}},
		"a required policy": {nil, func(c *x509.Certificate) {
			policy(c)
			c.ExtraExtensions = append(c.ExtraExtensions, csrtest.RequirePolicy(0))
		}, policy, []string{"tls-client dns:a.test"}, []string{"tls-server dns:a.test"}},
	} {
		if err := o.moveBelow(c.root, oldKey, c.middle, c.own); err != nil {
			t.Fatalf("%s: adopting the issuer: %v", about, err)
		}

		for _, request := range c.refused {
			_, err := o.issue(request)
			expect.Error(t, about+": issuing "+request, err, "issuer ")
		}

		issued := map[string][]byte{}
		for _, request := range c.issued {
			der, err := o.issue(request)
			if err != nil {
				t.Fatalf("%s: issuing %s: %v", about, request, err)
			}
			issued[request] = der
			paths = append(paths, catest.WritePEM(t, about, "CERTIFICATE", slices.Concat([][]byte{der}, o.chain)...))
			o.askGnuTLSAndNSS(about, der)
		}

		o.verify(about, issued)
	}

	out := catest.RunTool(t, true, "java", append([]string{"testdata/Verify.java"}, paths...)...)
	if strings.Count(out, ": OK") != len(paths) {
		t.Errorf("Java refuses:\n%s", out)
	}
	o.FreshCRLs(t, o.Authority)
}

func (o *outside) askGnuTLSAndNSS(about string, der []byte) {
	file := func(ders ...[]byte) string { return catest.WritePEM(o.t, about, "CERTIFICATE", ders...) }
	catest.RunTool(o.t, true, "certtool", "--verify", "--load-ca-certificate", file(o.chain[2]),
		"--infile", file(der, o.chain[0], o.chain[1]))
	usage := "0" // client
	if slices.Contains(must(x509.ParseCertificate(der)).ExtKeyUsage, x509.ExtKeyUsageServerAuth) {
		usage = "1"
	}

	nss := o.t.TempDir()
	catest.RunTool(o.t, true, "certutil", "-N", "-d", nss, "--empty-password")
	catest.RunTool(o.t, true, "certutil", "-A", "-d", nss, "-n", "root", "-t", "CT,C,C", "-i", file(o.chain[2]))
	catest.RunTool(o.t, true, "vfychain", "-d", nss, "-u", usage, "-a", file(der), "-a", file(o.chain[0]), "-a", file(o.chain[1]))
}

// For random constraints and requests, whatever is issued verifies, and every other answer is a refusal.
func TestWhateverIsIssuedVerifies(t *testing.T) {
	tier.WithoutRace(t)
	t.Parallel()

	o := newOutside(t)
	seed := must(strconv.ParseUint(cmp.Or(os.Getenv("CHANCERY_SEED"), "1"), 10, 64))
	random := mathrand.New(mathrand.NewPCG(seed, 0))
	some := func(most int, choices string) (out []string) {
		all := strings.Fields(choices)
		for _, n := range random.Perm(len(all))[:random.IntN(most+1)] {
			out = append(out, all[n])
		}
		return out
	}

	const rules = `+dns:corp.test +dns:.corp.test +dns:A.Corp.test +dns: -dns:x.corp.test -dns:.a.corp.test -dns:_b.corp.test -dns:
		+email:corp.test +email:.corp.test +email:j@corp.test +email: -email:a.corp.test -email:J@corp.test -email:
		+uri:corp.test +uri:.corp.test +uri: -uri:corp.test -uri:.a.corp.test +ip:10.0.0.0/8 +ip:fd00::/8 -ip:10.1.0.0/16 -ip:0.0.0.0/0
		+o:Test +o:TEST -o:Else +upn:corp.test -upn:a.corp.test`
	const names = `dns:corp.test dns:a.corp.test dns:*.corp.test dns:*.a.corp.test dns:x.corp.test dns:_b.corp.test dns:else.test
		ip:10.1.0.1 ip:10.2.0.1 ip:fd00::1 email:j@corp.test email:j@a.corp.test email:j@b.a.corp.test uri:https://corp.test/a
		uri:spiffe://a.corp.test/a:b uri:https://b.corp.test:8/ uri:https://corp.test?a uri:urn:corp:a upn:j@corp.test
		sid:S-1-5-21-1-2-3-1104`
	const attributes = `O=Test O=test O=Else OU=A CN=a.corp.test CN=else.test CN=jane CN=Jane+Doe CN=10.2.0.1 CN=a_b.test CN=*.corp.test
		E=j@corp.test E=j@a.corp.test`
	profiles := strings.Fields("person person person person person tls-server tls-client service vpn wifi smartcard-logon smime")

	total := 0
	for range 40 {
		middle, own := some(3, rules), some(3, rules)
		if err := o.moveBelow(nil, nil, constrained(middle...), constrained(own...)); err != nil {
			t.Fatalf("adopting an issuer with %v below %v: %v", own, middle, err)
		}

		issued := map[string][]byte{}
		for range 25 {
			request := strings.Join(slices.Concat([]string{profiles[random.IntN(len(profiles))]}, some(2, attributes), some(2, names)), " ")
			if der, err := o.issue(request); err == nil {
				issued[request] = der
			}
		}

		o.verify(fmt.Sprintf("seed %d, %v below %v", seed, own, middle), issued)
		total += len(issued)
	}

	if total < 100 {
		t.Errorf("only %d of 1000 requests were issued", total)
	}
}

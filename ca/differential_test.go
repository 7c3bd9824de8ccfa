package ca_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	mrand "math/rand/v2"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/ca"
	"chancery/ca/internal/csrtest"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
)

// chance makes requests at random, from a seed that the test names when it fails.
type chance struct{ *mrand.Rand }

func (c chance) of(s string) string { return s[c.IntN(len(s)):][:1] }

func (c chance) word(alphabet string, maxLength int) string {
	var b strings.Builder
	for range 1 + c.IntN(maxLength) {
		b.WriteString(c.of(alphabet))
	}
	return b.String()
}

func (c chance) host(below string) string {
	const letters = "abcdefghijklmnopqrstuvwxyzABCXYZ0123456789"
	labels := []string{"x" + c.word(letters, 62)}
	for range c.IntN(4) {
		labels = append(labels,
			[]string{c.word(letters, 3) + "-" + c.word(letters, 9), "xn--bcher-kva", "_srv"[1:], c.word(letters, 20)}[c.IntN(4)])
	}
	return strings.Join(labels, ".") + "." + below
}

func (c chance) ip(limited bool) net.IP {
	b := make([]byte, []int{4, 16}[c.IntN(2)])
	for i := range b {
		b[i] = byte(c.IntN(256))
	}
	if limited {
		b = []byte{10, 20, b[0] | 0x80, b[1]}
	}
	return b
}

const textual = "abc ABC 012 -.,:'\"/\\+=<>#()@*&%$ÄöüßéŁжя漢字かな한🙂"

func (c chance) text(maxLength int) string {
	runes := []rune(textual)
	out := []rune{'t'}
	for range c.IntN(maxLength) {
		out = append(out, runes[c.IntN(len(runes))])
	}
	return strings.TrimSpace(string(out))
}

// person is a common name, which may read as a host.
func (c chance) person(below string) string {
	if c.IntN(4) == 0 {
		return c.word("abcABC019", 20) + "." + below
	}
	return strings.TrimSpace(strings.ReplaceAll(c.text(60), ".", " "))
}

// asked is a request that the CA has no reason to refuse.
func (c chance) asked(limited bool) (profile string, r *x509.CertificateRequest) {
	below := []string{"lab.example", "internal.lab", "t"}[c.IntN(3)]
	if limited {
		below = "lab.internal"
	}
	r = &x509.CertificateRequest{}
	mail := func() string { return c.word("abcXYZ019!#$%&'*+/=?^_`{|}~-", 20) + "@" + c.host(below) }
	link := func() *url.URL {
		return must(url.Parse(c.word("ab", 1) + c.word("abz019+-.", 5) + "://" + c.host(below) + "/p" + c.word("abcXYZ019-._~", 20)))
	}
	switch profile = []string{
		"tls-server", "tls-server", "tls-client", "mtls", "short-lived", "smime", "document-signing", "code-signing",
	}[c.IntN(8)]; profile {
	case "tls-server", "short-lived":
		for range 1 + c.IntN(6) {
			r.DNSNames = append(r.DNSNames, c.host(below))
		}
		if profile == "tls-server" && c.IntN(3) == 0 {
			r.DNSNames = append(r.DNSNames, "*."+c.host(below))
		}
		for range c.IntN(3) {
			r.IPAddresses = append(r.IPAddresses, c.ip(limited))
		}
	case "mtls":
		r.DNSNames, r.URIs = []string{c.host(below)}, []*url.URL{link()}
	case "tls-client":
		r.EmailAddresses, r.URIs = []string{mail()}, []*url.URL{link()}
	case "smime", "document-signing":
		r.EmailAddresses, r.Subject = []string{mail()}, pkix.Name{CommonName: c.person(below)}
	case "code-signing":
		r.Subject = pkix.Name{CommonName: c.person(below), Organization: []string{c.text(60)}, Country: []string{"JP"}}
	}
	return profile, r
}

// hostile is a request of well-formed but malicious parts, or a good one with bytes changed.
func (c chance) hostile() []byte {
	octets := func(maxLength int) string {
		b := make([]byte, c.IntN(maxLength))
		for i := range b {
			b[i] = byte(c.IntN(256))
		}
		return string(b)
	}
	names := []string{
		"www.lab.example", "lab.example.", ".lab.example", "a..lab", "*", "*.*.lab", "a*.lab", "xn--", "xn--a.lab", "10.0.0.1",
		"a.lab\x00.evil", " a.lab", "a.lab\n", "Ａ.lab", "a_b.lab", "-a.lab", "a-.lab", "AB--c.lab",
		"a@b", "a@b@c", "\"a b\"@c.lab", "https://u@a.lab/", "https://a.lab#f", "https://[::1%25x]/", "spiffe://a", "\x7f\x00\x00\x01",
		"\x00\x00", strings.Repeat("a", 64) + ".lab", strings.Repeat("a.", 130) + "lab", octets(40),
	}
	var sans []csrtest.GeneralName
	for range 1 + c.IntN(3) {
		sans = append(sans, csrtest.GeneralName{Tag: []int{1, 2, 2, 2, 6, 7, 8, c.IntN(31)}[c.IntN(8)], Value: names[c.IntN(len(names))]})
	}
	r := csrtest.Asking(sans)
	if c.IntN(2) == 0 {
		r = csrtest.Request{
			Subject: csrtest.Subject(names[c.IntN(len(names))]), Attrs: [][]byte{csrtest.Extensions(csrtest.Ext(csrtest.OIDSAN,
				csrtest.SANValue(csrtest.DNS("www.lab.example")...)),
				csrtest.Ext([...][]int{csrtest.OIDBasic, csrtest.OIDKeyUsage, csrtest.OIDEKU, csrtest.OIDSAN, {2, 5, 29, 30},
					{1, 2, 3, 4}}[c.IntN(6)], []byte(octets(20))))},
		}
	}
	der := r.DER()
	if c.IntN(3) == 0 {
		der = csrtest.Good()
		for range 1 + c.IntN(4) {
			der[c.IntN(len(der))] ^= byte(1 << c.IntN(8))
		}
	}
	return der
}

// Whatever the CA issues, other people's programs accept, and so does its own standard library; a request that is not for a
// certificate is refused with a reason. Each of the slow programs sees a part of the certificates; CHANCERY_ALL=1 makes four
// times as many and shows them all.
func TestVerifiersAgree(t *testing.T) {
	requests, bad := 500, 500
	if os.Getenv("CHANCERY_ALL") != "" {
		requests, bad = 2000, 2000
	}
	h := home(t)
	authority := h.Another(t, "issuing", time.Now, h.DB.CA()) // certtool can only verify at the current time
	root := must(authority.Registry.IssuerCertificate("root"))
	issuers := map[string][]byte{
		"issuing": must(authority.Registry.IssuerCertificate("issuing")), "limited": must(authority.Registry.IssuerCertificate("limited")),
	}
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(must(x509.ParseCertificate(root)))
	var chain [][]byte
	for _, der := range issuers {
		between.AddCert(must(x509.ParseCertificate(der)))
		chain = append(chain, der)
	}
	rootFile, chainFile, dir := catest.WritePEM(t, "root.pem", "CERTIFICATE", root), catest.WritePEM(t, "chain.pem", "CERTIFICATE",
		chain...), t.TempDir()
	nss := filepath.Join(dir, "nss")
	if err := os.Mkdir(nss, 0o700); err != nil {
		t.Fatal(err)
	}
	catest.RunTool(t, true, "certutil", "-N", "-d", nss, "--empty-password")
	catest.RunTool(t, true, "certutil", "-A", "-d", nss, "-n", "root", "-t", "CT,C,C", "-i", rootFile)

	keys := []*ecdsa.PrivateKey{csrtest.ECKey()}
	for _, c := range []elliptic.Curve{elliptic.P256(), elliptic.P384()} {
		keys = append(keys, must(ecdsa.GenerateKey(c, rand.Reader)))
	}
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	var lock sync.Mutex
	var files []string
	refused := 0
	judge := func(i int, what, issuer string, c *ca.Certificate) {
		leaf, err := x509.ParseCertificate(c.DER)
		if err == nil {
			_, err = leaf.Verify(x509.VerifyOptions{
				Roots: roots, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
			})
		}
		if err != nil {
			t.Errorf("Go refuses %s %d: %v", what, i, err)
		}
		file := filepath.Join(dir, fmt.Sprintf("%s-%d.pem", what, i))
		pair := append(catest.PEM("CERTIFICATE", c.DER), catest.PEM("CERTIFICATE", issuers[issuer])...)
		if err := os.WriteFile(file, pair, 0o600); err != nil {
			t.Error(err)
		}
		lock.Lock()
		files = append(files, file)
		lock.Unlock()
		if i%10 != 0 && os.Getenv("CHANCERY_ALL") == "" {
			return
		}
		catest.RunTool(t, true, "certtool", "--verify", "--load-ca-certificate", rootFile, "--infile", file)
		leafFile, between := file+".leaf", file+".issuer"
		for name, der := range map[string][]byte{leafFile: c.DER, between: issuers[issuer]} {
			if err := os.WriteFile(name, der, 0o600); err != nil {
				t.Error(err)
			}
		}
		usage := map[x509.ExtKeyUsage]string{
			x509.ExtKeyUsageClientAuth: "0", x509.ExtKeyUsageServerAuth: "1", x509.ExtKeyUsageEmailProtection: "4",
		}
		// NSS does not know document signing, and accepts code signing only from CAs made for it
		if len(leaf.ExtKeyUsage) > 0 && usage[leaf.ExtKeyUsage[0]] != "" {
			catest.RunTool(t, true, "vfychain", "-d", nss, "-u", usage[leaf.ExtKeyUsage[0]], leafFile, between)
		}
	}
	ask := func(i int, what string, r ca.Request) error {
		p, err := authority.Prepare(t.Context(), r)
		if err != nil {
			return err
		}
		c, err := authority.Issue(t.Context(), p, ca.Projections{})
		if err != nil {
			t.Errorf("%s %d: %v", what, i, err)
			return nil
		}
		judge(i, what, r.Issuer, c)
		return nil
	}
	var wg sync.WaitGroup
	for worker := range 4 * runtime.NumCPU() {
		wg.Go(func() {
			for i := worker; i < max(requests, bad); i += 4 * runtime.NumCPU() {
				c := chance{mrand.New(mrand.NewPCG(seed, uint64(i)))}
				issuer := []string{"issuing", "limited"}[i%2]
				profile, r := c.asked(issuer == "limited")
				if i < requests {
					if err := ask(i, "request", ca.Request{
						Profile: profile, Issuer: issuer, CSR: must(x509.CreateCertificateRequest(rand.Reader, r, keys[i%len(keys)])),
						Requester: "test",
					}); err != nil {
						t.Errorf("request %d for %s by %s: %v\n%+v", i, profile, issuer, err, r)
					}
				}
				if i >= bad {
					continue
				}
				profile = []string{"tls-server", "tls-client", "mtls", "smime", "code-signing"}[c.IntN(5)]
				if err := ask(i, "hostile", ca.Request{
					Profile: profile, Issuer: "issuing", CSR: c.hostile(), Requester: "test",
				}); err != nil {
					var why *refusal.Error
					if !errors.As(err, &why) || why.Field == "" || why.Detail == "" {
						t.Errorf("hostile %d: %v", i, err)
					}
					lock.Lock()
					refused++
					lock.Unlock()
				}
			}
		})
	}
	wg.Wait()
	if refused < bad/2 || len(files) < requests {
		t.Errorf("%d hostile requests refused, %d certificates", refused, len(files))
	}
	t.Logf("%d certificates, %d hostile requests refused", len(files), refused)
	for len(files) > 0 {
		n := min(500, len(files))
		out := catest.RunTool(t, true, "openssl",
			append([]string{"verify", "-x509_strict", "-CAfile", rootFile, "-untrusted", chainFile}, files[:n]...)...)
		if got := strings.Count(out, ": OK"); got != n {
			t.Errorf("openssl takes %d of %d", got, n)
		}
		files = files[n:]
	}
}

package ca_test

import (
	"cmp"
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
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/ca"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/tier"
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

// verifiers are Go, GnuTLS, NSS and OpenSSL, which evaluate what an authority issues.
type verifiers struct {
	authority                     *catest.Node
	issuers                       map[string][]byte
	roots, between                *x509.CertPool
	dir, nss, rootFile, chainFile string

	mu    sync.Mutex
	files []string // of the certificates that OpenSSL has yet to see
}

// everyCertificate makes four times as many requests, and shows each certificate to the slow programs too.
var everyCertificate = os.Getenv("CHANCERY_ALL") != ""

func newVerifiers(t *testing.T) *verifiers {
	t.Helper()

	h := home(t)
	v := &verifiers{issuers: map[string][]byte{}, roots: x509.NewCertPool(), between: x509.NewCertPool(), dir: t.TempDir()}
	v.authority = h.Another(t, "issuing", time.Now, h.DB.CA()) // certtool can only verify at the current time
	root := must(v.authority.Registry.IssuerCertificate("root"))
	v.roots.AddCert(must(x509.ParseCertificate(root)))

	var chain [][]byte
	for _, name := range []string{"issuing", "limited"} {
		der := must(v.authority.Registry.IssuerCertificate(name))
		v.issuers[name] = der
		v.between.AddCert(must(x509.ParseCertificate(der)))
		chain = append(chain, der)
	}

	v.rootFile = catest.WritePEM(t, "root.pem", "CERTIFICATE", root)
	v.chainFile = catest.WritePEM(t, "chain.pem", "CERTIFICATE", chain...)
	v.nss = t.TempDir()
	catest.RunTool(t, true, "certutil", "-N", "-d", v.nss, "--empty-password")
	catest.RunTool(t, true, "certutil", "-A", "-d", v.nss, "-n", "root", "-t", "CT,C,C", "-i", v.rootFile)
	return v
}

// ask returns the refusal of request number i, or has its certificate evaluated.
func (v *verifiers) ask(t *testing.T, i int, r ca.Request) error {
	p, err := v.authority.Prepare(t.Context(), r)
	if err != nil {
		return err
	}

	c, err := v.authority.Issue(t.Context(), p, ca.RowChanges{})
	if err != nil {
		t.Errorf("request %d: %v", i, err)
		return nil
	}

	v.evaluate(t, i, r.Issuer, c)
	return nil
}

// evaluate shows a certificate to Go, and every tenth to GnuTLS and NSS.
func (v *verifiers) evaluate(t *testing.T, i int, issuer string, c *ca.Certificate) {
	leaf, err := x509.ParseCertificate(c.DER)
	if err == nil {
		_, err = leaf.Verify(x509.VerifyOptions{
			Roots: v.roots, Intermediates: v.between, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		})
	}
	if err != nil {
		t.Errorf("Go refuses certificate %d: %v", i, err)
	}

	file := filepath.Join(v.dir, fmt.Sprintf("%d.pem", i))
	pair := append(catest.PEM("CERTIFICATE", c.DER), catest.PEM("CERTIFICATE", v.issuers[issuer])...)
	if err := os.WriteFile(file, pair, 0o600); err != nil {
		t.Error(err)
	}

	v.mu.Lock()
	v.files = append(v.files, file)
	v.mu.Unlock()
	if i%10 != 0 && !everyCertificate {
		return
	}

	catest.RunTool(t, true, "certtool", "--verify", "--load-ca-certificate", v.rootFile, "--infile", file)
	leafFile, between := file+".leaf", file+".issuer"
	for name, der := range map[string][]byte{leafFile: c.DER, between: v.issuers[issuer]} {
		if err := os.WriteFile(name, der, 0o600); err != nil {
			t.Error(err)
		}
	}

	usage := map[x509.ExtKeyUsage]string{
		x509.ExtKeyUsageClientAuth: "0", x509.ExtKeyUsageServerAuth: "1", x509.ExtKeyUsageEmailProtection: "4",
	}

	// NSS does not know document signing, and accepts code signing only from CAs made for it
	if len(leaf.ExtKeyUsage) > 0 && usage[leaf.ExtKeyUsage[0]] != "" {
		catest.RunTool(t, true, "vfychain", "-d", v.nss, "-u", usage[leaf.ExtKeyUsage[0]], leafFile, between)
	}
}

// askOpenSSL shows it all certificates, many at once.
func (v *verifiers) askOpenSSL(t *testing.T) {
	for files := range slices.Chunk(v.files, 500) {
		out := catest.RunTool(t, true, "openssl",
			append([]string{"verify", "-x509_strict", "-CAfile", v.rootFile, "-untrusted", v.chainFile}, files...)...)
		if got := strings.Count(out, ": OK"); got != len(files) {
			t.Errorf("openssl takes %d of %d", got, len(files))
		}
	}
}

// atRandom calls f for some hundred numbers, several at once, and returns how many. The seed is fixed, unless CHANCERY_SEED
// names another.
func atRandom(t *testing.T, f func(i int, c chance)) (n int) {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("CHANCERY_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("CHANCERY_SEED: %v", err)
	}

	t.Logf("CHANCERY_SEED=%d", seed)
	n = 500
	if everyCertificate {
		n *= 4
	}

	var wg sync.WaitGroup
	workers := 4 * runtime.NumCPU()
	for worker := range workers {
		wg.Go(func() {
			for i := worker; i < n; i += workers {
				f(i, chance{mrand.New(mrand.NewPCG(seed, uint64(i)))})
			}
		})
	}
	wg.Wait()
	return n
}

// Whatever the CA issues, other people's programs accept, and so does its own standard library.
//
// Threat (certificates): Verifiers read a name differently. Defence: compared in Go, OpenSSL, GnuTLS and NSS.
func TestVerifiersAgree(t *testing.T) {
	tier.WithoutRace(t)

	v := newVerifiers(t)
	keys := []*ecdsa.PrivateKey{csrtest.ECKey()}
	for _, c := range []elliptic.Curve{elliptic.P256(), elliptic.P384()} {
		keys = append(keys, must(ecdsa.GenerateKey(c, rand.Reader)))
	}

	n := atRandom(t, func(i int, c chance) {
		issuer := []string{"issuing", "limited"}[i%2]
		profile, r := c.asked(issuer == "limited")
		csr := must(x509.CreateCertificateRequest(rand.Reader, r, keys[i%len(keys)]))
		if err := v.ask(t, i, ca.Request{Profile: profile, Issuer: issuer, CSR: csr, Requester: "test"}); err != nil {
			t.Errorf("request %d for %s by %s: %v\n%+v", i, profile, issuer, err, r)
		}
	})

	if len(v.files) < n {
		t.Errorf("%d certificates for %d requests", len(v.files), n)
	}
	v.askOpenSSL(t)
}

// A hostile request is refused with a reason, or gets a certificate that all verifiers accept.
func TestVerifiersAgreeOnHostileRequests(t *testing.T) {
	tier.WithoutRace(t)

	v := newVerifiers(t)
	var refused atomic.Int64
	n := atRandom(t, func(i int, c chance) {
		profile := []string{"tls-server", "tls-client", "mtls", "smime", "code-signing"}[c.IntN(5)]
		err := v.ask(t, i, ca.Request{Profile: profile, Issuer: "issuing", CSR: c.hostile(), Requester: "test"})
		if err == nil {
			return
		}
		refused.Add(1)
		if why, ok := errors.AsType[*refusal.Error](err); !ok || why.Field == "" || why.Detail == "" {
			t.Errorf("request %d: got %v, want a refusal with a field and a detail", i, err)
		}
	})

	if int(refused.Load()) < n/2 {
		t.Errorf("only %d of %d were refused", refused.Load(), n)
	}
	v.askOpenSSL(t)
}

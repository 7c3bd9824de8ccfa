package ca_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// What is issued satisfies three independent verifiers, and their CRL checks too.
func TestGoldenPath(t *testing.T) {
	h := home(t)
	r := csrtest.Asking(append(csrtest.DNS("www.lab.example", "*.svc.lab.example", "xn--bcher-kva.lab"),
		csrtest.IP("192.0.2.7", "2001:db8::7")...))
	c := h.Issue(t, h.Authority, r.DER())
	revoked := h.Issue(t, h.Authority, csrtest.GoodWithNewKey("lost.lab.example"))
	h.Revoke(t, revoked.Serial, ca.KeyCompromise)
	h.fresh(t)
	rootDER, issuingDER := must(h.Authority.Registry.IssuerCertificate("root")), must(h.Authority.Registry.IssuerCertificate("issuing"))
	if len(c.Chain) != 1 || string(c.Chain[0]) != string(issuingDER) || string(h.Authority.Registry.Roots()[0]) != string(rootDER) {
		t.Error("the chain is not the issuing CA alone")
	}

	leaf := must(x509.ParseCertificate(c.DER))
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(must(x509.ParseCertificate(rootDER)))
	between.AddCert(must(x509.ParseCertificate(issuingDER)))
	for _, name := range []string{"www.lab.example", "a.svc.lab.example", "192.0.2.7", "2001:db8::7"} {
		if _, err := leaf.Verify(x509.VerifyOptions{
			DNSName: name, Roots: roots, Intermediates: between, CurrentTime: h.Now(),
		}); err != nil {
			t.Errorf("verifying the certificate for %s: %v", name, err)
		}
	}
	expect.Equal(t, "notBefore", leaf.NotBefore, c.NotBefore)
	expect.Equal(t, "notAfter", leaf.NotAfter, c.NotAfter)
	expect.Equal(t, "the CRL's URL", leaf.CRLDistributionPoints, []string{"http://ca.example:8080/crl/issuing.crl"})
	expect.Equal(t, "the issuer's URL", leaf.IssuingCertificateURL, []string{"http://ca.example:8080/ca/issuing.cer"})
	if len(leaf.IPAddresses) == 0 || !leaf.IPAddresses[0].Equal(net.IPv4(192, 0, 2, 7)) {
		t.Errorf("the addresses are %v, want 192.0.2.7 first", leaf.IPAddresses)
	}

	root, issuing := catest.WritePEM(t, "root.pem", "CERTIFICATE", rootDER), catest.WritePEM(t, "issuing.pem", "CERTIFICATE", issuingDER)
	at := strconv.FormatInt(h.Now().Unix(), 10)
	crls := catest.WritePEM(t, "crls.pem", "X509 CRL", h.served(t, "root", 0), h.served(t, "issuing", 0))
	for _, tc := range []struct {
		c  *ca.Certificate
		ok bool
	}{{c, true}, {revoked, false}} {
		file := catest.WritePEM(t, "leaf.pem", "CERTIFICATE", tc.c.DER)
		catest.RunTool(t, true, "openssl", "verify", "-x509_strict", "-purpose", "sslserver", "-attime", at, "-CAfile", root,
			"-untrusted", issuing, file)
		catest.RunTool(t, tc.ok, "openssl", "verify", "-x509_strict", "-crl_check_all", "-attime", at, "-CAfile", root, "-untrusted",
			issuing,
			"-CRLfile", crls, file)
	}
	// certtool can only verify at the current time.
	now := h.Issue(t, h.Another(t, "issuing", time.Now, h.DB.CA()), r.DER())
	chain := catest.WritePEM(t, "chain.pem", "CERTIFICATE", now.DER, issuingDER)
	catest.RunTool(t, true, "certtool", "--verify", "--load-ca-certificate", root, "--infile", chain)
	catest.RunTool(t, true, "certtool", "--verify", "--verify-hostname", "www.lab.example", "--load-ca-certificate", root, "--infile",
		chain)
	catest.RunTool(t, false, "certtool", "--verify", "--verify-hostname", "evil.example", "--load-ca-certificate", root, "--infile", chain)
	for name, by := range map[string]string{"root": root, "issuing": issuing} {
		one := filepath.Join(t.TempDir(), "crl.der")
		if err := os.WriteFile(one, h.served(t, name, 0), 0o600); err != nil {
			t.Fatal(err)
		}
		if out := catest.RunTool(t, true, "openssl", "crl", "-inform", "DER", "-in", one, "-verify", "-CAfile", by,
			"-noout", "-text"); !strings.Contains(out, "verify OK") {
			t.Errorf("CRL of %s: %s", name, out)
		}
	}
	got := must(h.Authority.Inventory.CertificateByDER(t.Context(), c.DER))
	expect.Equal(t, "the serial that CertificateByDER finds", got.Serial, c.Serial)
	expect.Equal(t, "its done entry", got.Done, c.Done)
	expect.Equal(t, "the receipt's entry", c.Receipt.Index, c.Done)
	expect.Equal(t, "the receipt's origin", c.Receipt.Origin, h.Ledger.Origin())
	other := must(x509.CreateCertificate(rand.Reader, leaf, leaf, csrtest.ECKey().Public(), csrtest.ECKey())) // same serial, other bytes
	for what, der := range map[string][]byte{
		"trailing byte": append(bytes.Clone(c.DER), 0), "nothing": nil, "no certificate": csrtest.Good(), "same serial": other,
		"unknown": h.foreign(),
	} {
		h.Refuses(t, what, func() error {
			_, err := h.Authority.Inventory.CertificateByDER(context.Background(), der)
			return err
		}, refusal.NotFound)
	}
	h.Verify(t)
}

// foreign is a certificate of another CA.
func (h *fixture) foreign() []byte {
	c := &x509.Certificate{SerialNumber: new(big.Int).SetBytes(ca.NewSerial()), NotAfter: h.Now()}
	return must(x509.CreateCertificate(rand.Reader, c, c, csrtest.ECKey().Public(), csrtest.ECKey()))
}

// served is the newest CRL of a shard, DER.
func (h *fixture) served(t testing.TB, issuer string, shard uint64) []byte {
	t.Helper()
	return must(h.Authority.Publisher.CRL(t.Context(), issuer, shard, false)).DER
}

// Every kind of key and name that a profile lets through passes its lints: a lint
// that fails is a defect of ours, and the requester could do nothing about it.
func TestAllowedRequestsPassLint(t *testing.T) {
	tier.WithoutRace(t)

	h := home(t)
	names := [][]csrtest.GeneralName{
		csrtest.DNS("localhost"), csrtest.DNS("a.lab"), csrtest.DNS("*.lab"), csrtest.DNS("a.test", "b.internal", "c.local",
			"d.onion"), csrtest.IP("10.0.0.1"),
		csrtest.IP("::1", "fe80::1"), csrtest.IP("127.0.0.1", "255.255.255.255"),
		csrtest.DNS("1.2.lab"), csrtest.DNS(strings.Repeat("a.", 126) + "a"),
		append(csrtest.DNS("xn--bcher-kva.lab"), csrtest.IP("0.0.0.0")...),
		csrtest.DNS("0x7f.lab", "example.com", "www.example.co.uk"),
	}

	for _, n := range names {
		if err := h.Prepare(csrtest.Asking(n).DER()); err != nil {
			t.Errorf("Prepare for %v: %v", n, err)
		}
	}

	for _, k := range []elliptic.Curve{elliptic.P256(), elliptic.P384(), elliptic.P521()} {
		r := csrtest.Asking(names[1])
		r.Signer = must(ecdsa.GenerateKey(k, rand.Reader))
		if err := h.Prepare(r.DER()); err != nil {
			t.Errorf("Prepare with a key on %s: %v", k.Params().Name, err)
		}
	}

	for _, bits := range []int{3072, 4096} {
		r := csrtest.Asking(names[1])
		r.Signer = must(rsa.GenerateKey(rand.Reader, bits))
		if err := h.Prepare(r.DER()); err != nil {
			t.Errorf("RSA-%d: %v", bits, err)
		}
	}

	for _, alg := range []x509.SignatureAlgorithm{x509.SHA256WithRSAPSS, x509.SHA512WithRSA} {
		csr := must(x509.CreateCertificateRequest(rand.Reader,
			&x509.CertificateRequest{SignatureAlgorithm: alg, DNSNames: []string{"a.lab"}}, csrtest.RSAKey()))
		if err := h.Prepare(csr); err != nil {
			t.Errorf("Prepare of a request signed with %v: %v", alg, err)
		}
	}
}

// A template that is wrong in a way that the read-back does not look for is caught
// by the lints, before there is an intent.
func TestLintCatchesBadTemplate(t *testing.T) {
	h := home(t)
	const lints, names, usage = "would fail these lints", "unexpected names", "unexpected usage"
	for what, tc := range map[string]struct {
		change func(*x509.Certificate)
		reason string
	}{
		"CN beside the names": {func(c *x509.Certificate) { c.RawSubject = csrtest.Subject("evil.com") }, lints},
		"underscore":          {func(c *x509.Certificate) { c.DNSNames = []string{"a_b.lab"} }, names},
		"AIA without scheme":  {func(c *x509.Certificate) { c.IssuingCertificateURL = []string{"ca.example/ca.cer"} }, lints},
		"no usage":            {func(c *x509.Certificate) { c.KeyUsage = 0 }, usage},
		"certSign":            {func(c *x509.Certificate) { c.KeyUsage |= x509.KeyUsageCertSign }, usage},
		"CA":                  {func(c *x509.Certificate) { c.IsCA = true }, usage},
		"any usage":           {func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageAny} }, usage},
		"another name":        {func(c *x509.Certificate) { c.DNSNames = append(c.DNSNames, "evil.com") }, names},
		"e-mail":              {func(c *x509.Certificate) { c.EmailAddresses = []string{"a@b.c"} }, names},
		"no key id":           {func(c *x509.Certificate) { c.AuthorityKeyId = nil }, "key identifiers"},
	} {
		h.Untouched(t, func() {
			p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
			if err != nil {
				t.Fatal(err)
			}
			expect.Error(t, "encoding a bad template: "+what, ca.ReencodeForTest(p, tc.change), tc.reason)
		})
	}
}

func TestPreparedIsSpentOnce(t *testing.T) {
	tier.Journey(t)

	h := home(t)
	p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
	if err != nil {
		t.Fatal(err)
	}

	signed := h.Signatures(t)
	var wg sync.WaitGroup
	var mu sync.Mutex

	done, spent := 0, 0
	for range 8 {
		wg.Go(func() {
			_, err := h.Authority.Issue(context.Background(), p, ca.RowChanges{})
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				done++
			} else if errors.Is(err, ca.ErrSpent) {
				spent++
			}
		})
	}

	wg.Wait()
	if done != 1 || spent != 7 || h.Signatures(t) != signed+1 {
		t.Errorf("issued %d times, refused %d times, %d signatures", done, spent, h.Signatures(t)-signed)
	}

	// A request that is refused gives nothing that could be issued.
	p, err = h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good("a..b")})
	expect.Error(t, "Prepare for a..b", err, "an empty label")
	if p != nil {
		t.Errorf("Prepare for a..b returns %v, want nothing", p)
	}
}

// spentInvitation stands for a row of the caller's that another request has used up.
type spentInvitation struct{}

func (spentInvitation) RowChange() {}

// Those who run the database can keep what a failed transaction has written.
func TestDatabaseNeverSeesTheCertificateOfASpentInvitation(t *testing.T) {
	h := &fixture{catest.New(t)}
	var sawCertificate atomic.Bool
	watch := func(p audit.RowChange) error {
		switch p.(type) {
		case spentInvitation:
			return audit.ErrConflict
		case ca.PutCertificate:
			sawCertificate.Store(true)
		}
		return nil
	}
	h.DB.Fail.Store(&watch)

	prepared := must(h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()}))
	_, err := h.Authority.Issue(t.Context(), prepared, ca.RowChanges{Done: []audit.RowChange{spentInvitation{}}})
	expect.ErrorIs(t, "Issue", err, audit.ErrConflict)
	expect.Equal(t, "whether the database has seen the certificate", sawCertificate.Load(), false)
}

func TestParallelIssue(t *testing.T) {
	h := home(t)
	from := h.Ledger.Head().Size
	const workers, each = 2, 100
	serials := make([][]string, workers)
	run := strings.ToLower(rand.Text()) + ".example"
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			csr := csrtest.Good("w" + strconv.Itoa(w) + "." + run)
			for range each {
				p, err := h.Authority.Prepare(context.Background(), ca.Request{Profile: "tls-server", CSR: csr, Requester: "test"})
				if err != nil {
					t.Error(err)
					return
				}

				c, err := h.Authority.Issue(context.Background(), p, ca.RowChanges{})
				if err != nil {
					t.Error(err)
					return
				}
				serials[w] = append(serials[w], c.Serial)
			}
		})
	}

	wg.Wait()
	seen := map[string]bool{}
	for _, s := range append(serials[0], serials[1]...) {
		seen[s] = true
	}
	if len(seen) != workers*each {
		t.Errorf("%d distinct serials of %d", len(seen), workers*each)
	}

	n := h.Leaves(t, from)
	if n["certificate intent"] != workers*each || n["certificate done"] != workers*each ||
		n["certificate orphan"]+n["certificate failed"] != 0 {
		t.Errorf("leaves %v", n)
	}
	if r := h.Verify(t); r.Open != 0 {
		t.Errorf("%d intents are open", r.Open)
	}

	page, err := h.Authority.Inventory.Certificates(t.Context(),
		ca.Query{Limit: 500, Terms: []certsearch.Term{{Key: certsearch.BySAN, Text: "w1." + run, ASCII: "w1." + run}}})
	if err != nil || len(page.Certificates) != each {
		t.Errorf("%d certificates listed, %v", len(page.Certificates), err)
	}
}

// With the ledger unavailable nothing is signed and nothing is lost.
func TestLedgerAway(t *testing.T) {
	h := home(t)
	repair := catest.BreakOn[ca.RevokeSerial](t, h.CA, audit.ErrUnavailable)
	c := h.Issue(t, h.Authority, csrtest.Good())
	h.Untouched(t, func() {
		err := h.Authority.Revoker.Revoke(t.Context(), revocation.Request{Serial: c.Serial})
		expect.ErrorIs(t, "Revoke while the ledger is away", err, audit.ErrUnavailable)
	})

	repair()
	h.Revoke(t, c.Serial, ca.Unspecified)
	repair = catest.BreakOn[ca.BeginCRL](t, h.CA, audit.ErrUnavailable)
	h.Advance(2 * time.Second)
	h.Untouched(t, func() {
		expect.ErrorIs(t, "FreshCRLs while the ledger is away", h.Authority.Publisher.FreshCRLs(t.Context()), audit.ErrUnavailable)
	})

	repair()
	h.fresh(t)
	if _, entries := h.crl(t); len(entries) == 0 {
		t.Error("the revocation is lost")
	}
}

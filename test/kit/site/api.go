package site

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/test/kit/await"
)

func (s *Site) URL(path string) string {
	_, port, _ := net.SplitHostPort(s.HTTPS)
	return "https://localhost:" + port + path
}

// Client trusts the root of the CA and nothing else.
func (s *Site) Client() *http.Client {
	s.T.Helper()
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(s.Read("root.pem"))) {
		s.T.Fatal("root.pem holds no certificate")
	}
	trust := &tls.Config{RootCAs: pool, Time: s.Now}
	return &http.Client{Timeout: await.Patience, Transport: &http.Transport{TLSClientConfig: trust, MaxIdleConnsPerHost: 64}}
}

func (s *Site) Token() string { return strings.TrimSpace(s.Read("admin.token")) }

// API sends a request with the admin token and decodes a JSON answer.
func (s *Site) API(c *http.Client, token, method, path string, body any, into any) (int, error) {
	var r io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return 0, err
		}
		r = bytes.NewReader(b)
	}

	req, err := http.NewRequest(method, s.URL(path), r)
	if err != nil {
		return 0, err
	}

	req.Header.Set("Authorization", "Bearer "+token)
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}

	resp, err := c.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return resp.StatusCode, err
	}
	if into != nil && resp.StatusCode/100 == 2 {
		return resp.StatusCode, json.Unmarshal(b, into)
	}
	if resp.StatusCode/100 != 2 {
		return resp.StatusCode, fmt.Errorf("%s %s: %d %s", method, path, resp.StatusCode, b)
	}

	return resp.StatusCode, nil
}

// Issued is the answer of POST /api/v1/certificates.
type Issued struct {
	Serial, Certificate, Chain string
	Receipt                    audit.Receipt
}

// NewCSR makes a request for one name with a fresh P-256 key.
func NewCSR(name string) (string, error) {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{name}}, k)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})), err
}

// Issue gets one certificate through the API.
func (s *Site) Issue(c *http.Client, token, name string) (Issued, error) {
	var out Issued
	csr, err := NewCSR(name)
	if err != nil {
		return out, err
	}
	_, err = s.API(c, token, "POST", "/api/v1/certificates", map[string]string{"csr": csr, "profile": "tls-server"}, &out)
	return out, err
}

// Published returns what the plain HTTP listener serves.
func (s *Site) Published(path string) []byte {
	s.T.Helper()

	resp, err := await.Client.Get("http://" + s.HTTP + path)
	if err != nil {
		s.T.Fatal(err)
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != 200 {
		s.T.Fatalf("GET %s = %d, %v; want 200: %s", path, resp.StatusCode, err, b)
	}

	return b
}

func Revokes(l *x509.RevocationList, serial string) bool {
	n, ok := new(big.Int).SetString(serial, 16)
	for _, e := range l.RevokedCertificateEntries {
		if ok && e.SerialNumber.Cmp(n) == 0 {
			return true
		}
	}
	return false
}

func Certificate(t testing.TB, path string) *x509.Certificate {
	t.Helper()

	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	block, _ := pem.Decode(b)
	if block == nil {
		t.Fatalf("%s holds no PEM", path)
	}

	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}

	return c
}

// CRL fetches the CRL of an issuer over plain HTTP and has openssl verify it.
func (s *Site) CRL(issuer string) *x509.RevocationList {
	s.T.Helper()

	resp, err := await.Client.Get("http://" + s.HTTP + "/crl/" + issuer + ".crl")
	if err != nil {
		s.T.Fatal(err)
	}
	defer resp.Body.Close()

	der, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != "application/pkix-crl" {
		s.T.Fatalf("CRL of %s: %s, %v", issuer, resp.Status, err)
	}
	l, err := x509.ParseRevocationList(der)
	if err != nil {
		s.T.Fatal(err)
	}

	return l
}

func (s *Site) OnCRL(issuer, serial string) bool {
	s.T.Helper()
	return Revokes(s.CRL(issuer), serial)
}

// AwaitRevoked waits until the CRL carries these serials.
func (s *Site) AwaitRevoked(serials ...string) {
	s.T.Helper()
	l := s.CRL("issuing")
	for _, serial := range serials {
		if !Revokes(l, serial) {
			await.Until(s.T, "serial "+serial+" is on the CRL", func() bool { l = s.CRL("issuing"); return Revokes(l, serial) })
		}
	}
}

// Get returns the status and the text of a page.
func (s *Site) Get(c *http.Client, path string) (int, string) {
	s.T.Helper()

	resp, err := c.Get(s.URL(path))
	if err != nil {
		s.T.Fatal(err)
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(resp.Body)
	if err != nil {
		s.T.Fatal(err)
	}

	return resp.StatusCode, string(b)
}

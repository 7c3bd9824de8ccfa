package web_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"testing"
	"time"

	"chancery/ca"
	. "chancery/test/kit/webtest"
)

// A client that sends its certificate alone gets in with any issuer of this CA, except a revoked one.
func TestClientAnchors(t *testing.T) {
	now := time.Now()
	issuer := func(name string) (ca.IssuerInfo, tls.Certificate) {
		key, own := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
		up := &x509.Certificate{
			SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(time.Hour),
			IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		}
		der := Must(x509.CreateCertificate(rand.Reader, up, up, key.Public(), key))
		leaf := &x509.Certificate{
			SerialNumber: big.NewInt(2), NotBefore: up.NotBefore, NotAfter: up.NotAfter,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		}
		return ca.IssuerInfo{Name: name, DER: der}, tls.Certificate{
			Certificate: [][]byte{Must(x509.CreateCertificate(rand.Reader, leaf, Must(x509.ParseCertificate(der)), own.Public(), key))},
			PrivateKey:  own,
		}
	}
	successor, good := issuer("issuing-2")
	old, bad := issuer("issuing")
	old.Revoked = true
	_, stranger := issuer("elsewhere")

	l := Must(net.Listen("tcp", "127.0.0.1:0"))
	r := RunWith(t, l, func(c *Parts) { c.CA = WithIssuers{FakeCA: c.CA.(*FakeCA), List: []ca.IssuerInfo{old, successor}} })
	for _, c := range []struct {
		name string
		cert tls.Certificate
		in   bool
	}{{"of the successor", good, true}, {"of the revoked issuer", bad, false}, {"of a stranger", stranger, false}} {
		resp, err := r.Client(func(cfg *tls.Config) {
			cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.cert, nil }
		}).Get("https://" + l.Addr().String() + "/healthz")
		if err == nil {
			resp.Body.Close()
		}
		if (err == nil) != c.in {
			t.Errorf("a client with a certificate %s: got %v, want it let in: %t", c.name, err, c.in)
		}
	}
}

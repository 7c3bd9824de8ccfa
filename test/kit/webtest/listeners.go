package webtest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"net"
	"net/http"
	"testing"
	"time"

	"chancery/web"
)

// Running is a server on real sockets.
type Running struct {
	*Fixture
	HTTPSAddr, HTTPAddr string
	Stop                func() error
	roots               *x509.CertPool
}

// RunWith is run with an admin listener, or without one.
func RunWith(t *testing.T, admin net.Listener, edit ...func(*Parts)) *Running {
	t.Helper()

	key := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"ca.example"}, IsCA: true,
		BasicConstraintsValid: true,
	}
	der := Must(x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key))
	own := &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	r := &Running{roots: x509.NewCertPool()}
	r.roots.AddCert(Must(x509.ParseCertificate(der)))
	r.Fixture = NewFixture(t, append(edit, func(c *Parts) {
		c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return own, nil }
	})...)

	a, b := Must(net.Listen("tcp", "127.0.0.1:0")), Must(net.Listen("tcp", "127.0.0.1:0"))
	r.HTTPSAddr, r.HTTPAddr = a.Addr().String(), b.Addr().String()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- r.Run(ctx, web.Listeners{HTTPS: a, HTTP: b, Admin: admin}) }()

	stopped := false
	r.Stop = func() error {
		if stopped {
			return nil
		}
		stopped = true
		cancel()
		return <-ended
	}

	t.Cleanup(func() {
		if err := r.Stop(); err != nil {
			t.Error(err)
		}
	})

	return r
}

// Client returns a client that trusts the server.
func (r *Running) Client(edit ...func(*tls.Config)) *http.Client {
	cfg := &tls.Config{RootCAs: r.roots, ServerName: "ca.example"}
	for _, e := range edit {
		e(cfg)
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: cfg, ForceAttemptHTTP2: true, DisableKeepAlives: true}}
}

package web

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"sync"
	"time"

	"chancery/internal/certfile"
)

// anchors are what client certificates must chain to: the roots of this CA, and its issuers, as many clients send theirs
// without the one above it (RFC 8446 §4.4.2). A revoked issuer is not an anchor, and its successor becomes one at the next
// refresh. A client that also sends the revoked issuer still chains to a root, so a certificate's access is looked up with
// each request (ca.Certificate.Cut).
type anchors struct {
	mu   sync.Mutex
	at   time.Time
	pool *x509.CertPool
}

// anchorTime is how long the anchors are cached.
const anchorTime = 10 * time.Second

func (a *anchors) currentPool(ctx context.Context, authority Registry) (*x509.CertPool, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.pool != nil && time.Since(a.at) < anchorTime {
		return a.pool, nil
	}
	ders := authority.Roots()
	issuers, err := authority.Issuers(ctx)
	if err != nil {
		return nil, err
	}
	for _, i := range issuers {
		if !i.Revoked {
			ders = append(ders, i.DER)
		}
	}
	pool := x509.NewCertPool()
	for _, der := range ders {
		if cert, err := certfile.Parse(der); err == nil {
			pool.AddCert(cert)
		}
	}
	a.pool, a.at = pool, time.Now()
	return pool, nil
}

// clientTLS requires a client certificate that chains to an anchor.
func (s *Server) clientTLS() *tls.Config {
	c := tlsConfig(s.cfg.GetCertificate)
	c.MinVersion, c.CipherSuites = tls.VersionTLS13, nil
	c.ClientAuth, c.ClientCAs, c.SessionTicketsDisabled = tls.RequireAndVerifyClientCert, x509.NewCertPool(), true
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		pool, err := s.anchors.currentPool(hello.Context(), s.cfg.Registry)
		if err != nil {
			s.site.Log.Error("no client certificate can be accepted", "err", err)
			return nil, err
		}
		one := c.Clone()
		one.ClientCAs, one.GetConfigForClient = pool, nil
		return one, nil
	}
	return c
}

package web

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"chancery/internal/certfile"
)

// anchors are what client certificates must chain to: the roots of this CA, and its issuers, as many clients send theirs without the issuer
// above it (RFC 8446 §4.4.2). A revoked issuer is not an anchor, and its successor becomes an anchor at the next refresh. A client that
// also sends the revoked issuer still chains to a root, so a certificate's access is looked up with each request (ca.Certificate.Cut).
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

	a.pool, a.at = certfile.PoolOf(ders), time.Now()
	return a.pool, nil
}

// peer is what the handshake of one connection found out.
type peer struct {
	certificate *x509.Certificate     // chains to an anchor, for some use and at some time
	chains      [][]*x509.Certificate // nil unless it is valid now, and for TLS clients
}

type peerKey struct{}

// verify accepts every certificate of this CA. Certificates that the TLS library would refuse, as they have expired or are for servers,
// identify nobody, but can renew themselves or be told in words why not.
func (p *peer) verify(sent []*x509.Certificate, pool *x509.CertPool) (err error) {
	leaf := sent[0]
	how := x509.VerifyOptions{Roots: pool, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, c := range sent[1:] {
		how.Intermediates.AddCert(c)
	}

	if p.chains, err = leaf.Verify(how); err != nil {
		how.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageAny}
		if time.Now().After(leaf.NotAfter) {
			how.CurrentTime = leaf.NotAfter
		}
		_, err = leaf.Verify(how)
	}
	if err == nil {
		p.certificate = leaf
	}

	return err
}

// Presented returns the certificate of this CA whose key the client of the admin listener has, or nil. It may have expired,
// be revoked, or be for another use.
func Presented(c Context) *x509.Certificate {
	r := c.Request()
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		return r.TLS.VerifiedChains[0][0]
	}
	if p, ok := r.Context().Value(peerKey{}).(*peer); ok {
		return p.certificate
	}
	return nil
}

// only serves a part of the HTTPS listener to clients that may have a certificate. That listener asks for none, as browsers would
// prompt their users.
func (s *Server) only(prefix string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.EscapedPath(), prefix) {
			http.Error(w, "this address serves only "+prefix+"; everything else is at "+s.site.Base, http.StatusNotFound)
			return
		}
		s.https.ServeHTTP(w, r)
	})
}

// estPrefix is where RFC 7030 §3.2.2 puts EST.
const estPrefix = "/.well-known/est/"

// estServer speaks TLS 1.2 too, and takes any client certificate whose key the client has: each provisioner has its own roots.
func (s *Server) estServer(ctx context.Context) *http.Server {
	srv := s.server(ctx, s.only(estPrefix))
	srv.TLSConfig = tlsConfig(s.cfg.GetCertificate)
	srv.TLSConfig.ClientAuth = tls.RequestClientCert
	srv.TLSConfig.SessionTicketsDisabled = true // a ticket would stand for the certificate that has just been replaced
	// strongSwan reads a body from at most one more record than its header.
	srv.TLSConfig.DynamicRecordSizingDisabled = true
	return srv
}

// peerServer serves a listener that asks for client certificates.
func (s *Server) peerServer(ctx context.Context, auth tls.ClientAuthType, h http.Handler) *http.Server {
	srv := s.server(ctx, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p, ok := r.Context().Value(peerKey{}).(*peer); ok && r.TLS != nil {
			state := *r.TLS // shared by the connection's requests
			state.VerifiedChains = p.chains
			r = r.WithContext(r.Context())
			r.TLS = &state
		}
		h.ServeHTTP(w, r)
	}))
	srv.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, peerKey{}, new(peer))
	}
	srv.TLSConfig = s.clientTLS(auth)
	return srv
}

// clientTLS asks for a client certificate that chains to an anchor. If it is not required, any other certificate merely identifies nobody.
func (s *Server) clientTLS(auth tls.ClientAuthType) *tls.Config {
	c := tlsConfig(s.cfg.GetCertificate)
	c.MinVersion, c.CipherSuites = tls.VersionTLS13, nil
	c.ClientAuth, c.ClientCAs, c.SessionTicketsDisabled = auth, x509.NewCertPool(), true

	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		pool, err := s.anchors.currentPool(hello.Context(), s.cfg.Registry)
		if err != nil {
			s.site.Log.Error("no client certificate can be accepted", "err", err)
			return nil, err
		}

		p, ok := hello.Context().Value(peerKey{}).(*peer)
		if !ok {
			return nil, errors.New("web: a connection that the admin listener did not accept")
		}

		one := c.Clone()
		one.VerifyConnection = func(state tls.ConnectionState) error {
			if len(state.PeerCertificates) == 0 {
				return nil
			}
			if err := p.verify(state.PeerCertificates, pool); err != nil && auth == tls.RequireAnyClientCert {
				return err
			}
			return nil
		}

		one.ClientCAs, one.GetConfigForClient = pool, nil
		return one, nil
	}

	return c
}

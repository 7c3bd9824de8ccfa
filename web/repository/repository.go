// Package repository serves what relying parties fetch without authentication: roots, issuer certificates, CRLs and OCSP.
package repository

import (
	"context"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"chancery/api"
	"chancery/ca/lostissuer"
	"chancery/ca/responder"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/web"
)

// Handlers holds what these routes need.
type Handlers struct {
	Registry  Registry
	Publisher Publisher
	Responder Responder
	Keyless   lostissuer.Issuers

	site    web.Site
	bundles bundles
}

// Routes implements [web.Handlers].
func (s *Handlers) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Get("/roots.pem", api.Public, s.roots).At(web.ListenerHTTPS | web.ListenerHTTP),
		web.Get("/roots.p7c", api.Public, s.rootsPKCS7).At(web.ListenerHTTPS | web.ListenerHTTP),
		web.Get("/roots.mobileconfig", api.Public, s.rootsProfile).At(web.ListenerHTTPS | web.ListenerHTTP),
		web.Get("/crl/{issuer}.crl", api.Public, s.crl).At(web.ListenerHTTP),
		web.Get("/crl/{issuer}/{file}", api.Public, s.crlOf).At(web.ListenerHTTP),
		web.Get("/ca/{issuer}.cer", api.Public, s.issuerCertificate).At(web.ListenerHTTP),
		web.Post("/ocsp", api.Public, s.ocspPost).At(web.ListenerHTTP),
		web.Get("/ocsp/{path}", api.Public, s.ocspGet).At(web.ListenerHTTP),
	}
}

// Publisher holds the newest CRLs.
type Publisher interface {
	// CRL returns the newest CRL of a shard of an issuer, or its delta CRL.
	CRL(ctx context.Context, issuer string, shard uint64, delta bool) (*revocation.Published, error)
	// CRLs calls fn for every CRL that checks an issuer's certificates with their chain.
	CRLs(ctx context.Context, issuer string, fn func(*revocation.Published) error) error
}

// Registry knows the issuers and profiles in force.
type Registry interface {
	// IssuerCertificate returns the certificate of an issuer, DER.
	IssuerCertificate(name string) ([]byte, error)
	// Roots returns the certificates of all roots, DER, in any order.
	Roots() [][]byte
}

// Responder answers OCSP requests.
type Responder interface {
	// OCSP responses an OCSPRequest, DER, that came from an address. It always returns a response.
	OCSP(ctx context.Context, request []byte, from netip.Addr) *responder.Answer
}

// crl handles GET /crl/{issuer}.crl (RFC 5280 §4.2.1.13, RFC 2585 §4).
func (s *Handlers) crl(c web.Context) error {
	issuer := web.Param(c, "issuer", ".crl")
	if issuer == "" {
		return web.ErrNoRoute
	}
	return s.serveCRL(c, issuer, 0, false)
}

// crlOf handles GET /crl/{issuer}/{file}: the CRL of a shard, N.crl, its delta CRL, N-delta.crl, or all.pem, which servers
// like nginx need.
func (s *Handlers) crlOf(c web.Context) error {
	issuer, file := web.Param(c, "issuer", ""), web.Param(c, "file", "")
	if issuer == "" {
		return web.ErrNoRoute
	}
	if file == "all.pem" {
		return s.allCRLs(c, issuer)
	}

	name, ok := strings.CutSuffix(file, ".crl")
	number, delta := strings.CutSuffix(name, "-delta")
	shard, err := strconv.ParseUint(number, 10, 63)
	if !ok || err != nil || strconv.FormatUint(shard, 10) != number || shard == 0 && !delta { // shard 0 has one URL
		return web.ErrNoRoute
	}

	return s.serveCRL(c, issuer, shard, delta)
}

func (s *Handlers) serveCRL(c web.Context, issuer string, shard uint64, delta bool) error {
	p, err := s.Publisher.CRL(c.Request().Context(), issuer, shard, delta)
	if err != nil {
		return err
	}
	return web.ServeTagged(c, "application/pkix-crl", p.DER, p.Hash, p.ThisUpdate, min(web.CRLAge, time.Until(p.NextUpdate)))
}

// allCRLs handles GET /crl/{issuer}/all.pem. Its ETag is over the hashes of the CRLs, so that what has not changed is neither
// read nor written into PEM.
func (s *Handlers) allCRLs(c web.Context, issuer string) error {
	if _, err := s.Registry.IssuerCertificate(issuer); err != nil { // so that unknown names take no memory
		return err
	}
	l, err := s.bundles.forIssuer(issuer).current(c.Request().Context(), s.Publisher, issuer)
	if err != nil {
		return err
	}
	return web.ServeTagged(c, "application/x-pem-file", l.pem, l.sum, l.modified, l.age)
}

// issuerCertificate handles GET /ca/{issuer}.cer (RFC 5280 §4.2.2.1, RFC 2585 §4).
func (s *Handlers) issuerCertificate(c web.Context) error {
	issuer := web.Param(c, "issuer", ".cer")
	if issuer == "" { // which the CA would take for its default
		return web.ErrNoRoute
	}

	der, err := s.Registry.IssuerCertificate(issuer)
	if k := s.Keyless.Named(issuer); k != nil && refusal.Is(err, refusal.NotFound) {
		der, err = k.Certificate, nil
	}
	if err != nil {
		return err
	}

	return web.ServeBytes(c, "application/pkix-cert", der, time.Time{}, web.IssuerAge)
}

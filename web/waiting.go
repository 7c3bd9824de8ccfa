package web

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"path"

	"github.com/labstack/echo/v5"

	"chancery/api"
	"chancery/web/problem"
)

// Waiting describes a server whose start waits. It checks no credentials, and writes nothing.
type Waiting struct {
	PublicURL   string
	Dev         bool
	Certificate *tls.Certificate   // nil: handshakes fail
	Files       map[string][]byte  // CRLs and CA certificates, by path
	Cause       func() api.Finding // is public
}

var waitingTypes = map[string]string{".crl": "application/pkix-crl", ".cer": "application/pkix-cert"} // RFC 2585 §4

// Run answers /healthz and serves the files, until ctx is done. Every other request gets status 503 with the cause. It closes the two
// listeners that it uses.
func (w Waiting) Run(ctx context.Context, l Listeners) error {
	s := &Server{site: Site{Base: w.PublicURL, Dev: w.Dev, Log: slog.New(slog.DiscardHandler)}}
	s.cfg.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return w.Certificate, nil }

	answer := func(c Context) error {
		at := c.Request().URL.Path
		if at == "/healthz" {
			return s.healthz(c)
		}
		if file, ok := w.Files[at]; ok {
			c.Response().Header().Set("Cache-Control", "no-store")
			return c.Blob(http.StatusOK, waitingTypes[path.Ext(at)], file)
		}

		cause := w.Cause()
		p := problem.New(problem.NotReady, "%s %s", cause.Text, cause.Remedy)
		p.Part = "ledger"
		p.Findings = []api.Finding{cause}
		return p
	}

	handler := func(d Listener) http.Handler {
		e := echo.New()
		e.Logger = s.site.Log
		e.HTTPErrorHandler = s.fail
		e.Use(s.identify(d), func(echo.HandlerFunc) echo.HandlerFunc { return answer })
		return e
	}
	s.https = handler(ListenerHTTPS)
	s.http = handler(ListenerHTTP)
	return s.Run(ctx, Listeners{HTTPS: l.HTTPS, HTTP: l.HTTP})
}

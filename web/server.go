package web

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"chancery/admin"
	"chancery/api"
	"chancery/audit"
	"chancery/feature"
	"chancery/web/bodies"
)

// Config is what the HTTP server itself needs, mostly to find out who is asking. Every field without a remark must be set.
type Config struct {
	Features        feature.Set // the zero value has all
	Registry        Registry
	Lineage         admin.Lineage // nil: no issuer has a successor
	Credentials     Credentials
	Approvals       admin.UserListSource // access to a route decides nothing: only the officers' signatures count
	ServiceAccounts ServiceAccounts
	Workloads       Workloads
	Logins          Logins
	Bodies          *bodies.Budget
	// AdminToken compares a token with the stored hash in constant time.
	AdminToken func(token string) bool
	// TokenOver reports whether the admin token has stopped working.
	TokenOver func(ctx context.Context) (bool, error)
	// Ready returns nil only while the server can sign and commit; a *problem.NotReadyError tells the public which part
	// cannot. Its result is cached for a second, or until a request contradicts it.
	Ready func(ctx context.Context) error
	// Findings are what is broken or expires soon, as far as anyone may know; nil: nothing. It does not wait beyond its context.
	Findings func(ctx context.Context) []api.Finding
	// Refused counts for the audit log what was refused. It neither waits nor fails.
	Refused       func(audit.Refusal)
	PublicURL     string       // https://ca.example:8443, without a path
	PublicHTTPURL string       // http://ca.example:8080, without a path
	Dev           bool         // landing page on the HTTP listener too, no HSTS
	Log           *slog.Logger // nil: slog.Default
	// GetCertificate finds the server's own TLS certificate; only [Server.Run] needs it.
	GetCertificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)
}

// Server is the HTTP server. Its handlers work at once; [Server.Run] serves them.
type Server struct {
	cfg         Config
	site        Site
	routes      []Route
	ready       readiness
	nonces      nonces
	anchors     anchors
	underWay    *tally
	traffic     traffic
	crossOrigin *http.CrossOriginProtection
	https, http http.Handler
	admin       http.Handler
	adminURL    string // of the listener for client certificates; set by [Server.Run], if there is one
}

// New checks cfg and builds the listeners' handlers. A route exists only if one of the handler sets has it.
func New(cfg Config, handlers ...Handlers) (*Server, error) {
	s := &Server{
		cfg:         cfg,
		site:        Site{Dev: cfg.Dev, Log: cfg.Log, Features: cfg.Features},
		underWay:    newTally(requests, requestsPerAddress),
		crossOrigin: http.NewCrossOriginProtection(),
		ready:       readiness{check: cfg.Ready},
	}
	if s.site.Log == nil {
		s.site.Log = slog.Default()
	}

	var err error
	if s.site.Base, err = baseURL(cfg.PublicURL, "https"); err != nil {
		return nil, fmt.Errorf("web: PublicURL: %w", err)
	}
	if s.site.HTTPBase, err = baseURL(cfg.PublicHTTPURL, "http"); err != nil {
		return nil, fmt.Errorf("web: PublicHTTPURL: %w", err)
	}
	if err := checkWired(cfg, "Lineage", "Findings", "Log", "GetCertificate"); err != nil {
		return nil, err
	}

	for _, f := range handlers {
		if err := checkWired(unwrapped(f)); err != nil {
			return nil, err
		}
	}

	s.routes = s.routeTable(handlers)
	if s.https, err = s.listener(ListenerHTTPS); err != nil {
		return nil, err
	}
	if s.http, err = s.listener(ListenerHTTP); err != nil {
		return nil, err
	}
	if s.admin, err = s.listener(ListenerAdmin); err != nil {
		return nil, err
	}

	return s, nil
}

// baseURL checks a base URL; everything but scheme, host and port is refused.
func baseURL(text, scheme string) (string, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != scheme || u.Hostname() == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" ||
		u.Fragment != "" || u.User != nil {
		return "", fmt.Errorf("%q must look like %s://ca.example, without path and query", text, scheme)
	}
	return u.Scheme + "://" + u.Host, nil
}

// listener makes the handler of one listener from the route table.
func (s *Server) listener(d Listener) (http.Handler, error) {
	e := echo.New()
	e.Logger = slog.New(slog.DiscardHandler) // the default writes to standard output; anything worth logging goes to the site's log
	e.IPExtractor = echo.ExtractIPDirect()
	e.HTTPErrorHandler = s.fail
	e.Use(s.identify(d), s.logged(d), s.recovered, s.limitRequests, s.guarded(d))

	for _, r := range s.routes {
		if r.listeners&d == 0 {
			continue
		}

		h, err := s.allow(r)
		if err != nil {
			return nil, err
		}
		if r.op.Method == anyMethod {
			e.Match(standardMethods, r.echoPath(), h)
			e.Match(r.moreMethods, r.echoPath(), h)
			continue
		}

		e.Add(r.op.Method, r.echoPath(), h)
		if r.op.Method == http.MethodGet {
			e.Add(http.MethodHead, r.echoPath(), h)
		}
	}

	return s.answerIfStalled(d, e), nil
}

// HTTPS returns the handler of the HTTPS listener.
func (s *Server) HTTPS() http.Handler { return s.https }

// HTTP returns the handler of the plain HTTP listener.
func (s *Server) HTTP() http.Handler { return s.http }

// Admin returns the handler of the admin listener. Its server must verify client chains in the handshake, see
// [Server.Run].
func (s *Server) Admin() http.Handler { return s.admin }

// The limits of a connection. An ACME finalize may wait for an HSM, so the response has more time than the request.
const (
	headerTime   = 5 * time.Second // request line and headers, and the TLS handshake
	readTime     = 20 * time.Second
	requestTime  = 30 * time.Second // of a handler
	writeTime    = 60 * time.Second // from the end of the headers to the end of the response
	idleTime     = 90 * time.Second
	headerBytes  = 16 << 10
	drainTime    = 10 * time.Second
	connections  = 4096 // open per listener
	perAddress   = 512  // of them from one address; loopback is exempt
	http2Streams = 100

	// Requests in progress across the listeners. Each may hold a body of 64 KiB, and 512 connections with 100 streams each
	// would otherwise be 3 GiB.
	requests           = 16384
	requestsPerAddress = 1024
)

// Listeners are where a [Server] is served. Admin, Programs and EST may be nil: there is no such listener.
type Listeners struct{ HTTPS, HTTP, Admin, Programs, EST net.Listener }

// Run serves the listeners until ctx is done, then lets requests in flight finish
// for at most 10 s. It closes the listeners. An error means that a listener failed.
func (s *Server) Run(ctx context.Context, l Listeners) error {
	if s.cfg.GetCertificate == nil {
		return errors.New("web: GetCertificate must be set to serve TLS")
	}

	if l.Admin != nil {
		public, _ := url.Parse(s.site.Base) // New has checked it
		_, port, _ := net.SplitHostPort(l.Admin.Addr().String())
		s.adminURL = "https://" + net.JoinHostPort(public.Hostname(), port)
	}

	secure, plain := s.server(ctx, s.https), s.server(ctx, s.http)
	secure.TLSConfig = tlsConfig(s.cfg.GetCertificate)
	servers := []*http.Server{secure, plain}
	failed := make(chan error, 5)
	go func() { failed <- secure.ServeTLS(limited(l.HTTPS, connections, perAddress), "", "") }()
	go func() { failed <- plain.Serve(limited(l.HTTP, connections, perAddress)) }()

	optional := func(on net.Listener, srv *http.Server) {
		if on != nil {
			servers = append(servers, srv)
			go func() { failed <- srv.ServeTLS(limited(on, connections, perAddress), "", "") }()
		}
	}

	optional(l.Admin, s.peerServer(ctx, tls.RequireAnyClientCert, s.admin))
	optional(l.Programs, s.peerServer(ctx, tls.RequestClientCert, s.only("/v1/")))
	optional(l.EST, s.estServer(ctx))

	var err error
	left := len(servers)
	select {
	case <-ctx.Done():
	case err = <-failed:
		left--
	}

	s.drain(servers...)
	for range left {
		if e := <-failed; err == nil && !errors.Is(e, http.ErrServerClosed) {
			err = e
		}
	}
	if err != nil {
		return fmt.Errorf("serving: %w", err)
	}

	return nil
}

func (s *Server) server(ctx context.Context, h http.Handler) *http.Server {
	srv := &http.Server{
		Handler:           h,
		ReadHeaderTimeout: headerTime, ReadTimeout: readTime, WriteTimeout: writeTime, IdleTimeout: idleTime,
		MaxHeaderBytes: headerBytes,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: http2Streams,
			SendPingTimeout:      30 * time.Second,
			WriteByteTimeout:     readTime,
		},
		ErrorLog: slog.NewLogLogger(s.site.Log.Handler(), slog.LevelDebug), // broken handshakes and the like: the peer's doing
		// The end of ctx stops the listeners, but not the requests already accepted.
		BaseContext: func(net.Listener) context.Context { return context.WithoutCancel(ctx) },
		Protocols:   new(http.Protocols),
	}

	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetHTTP2(true) // over TLS only; there is no h2c upgrade
	return srv
}

// drain shuts the servers down concurrently.
func (s *Server) drain(servers ...*http.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()

	done := make(chan struct{})
	for _, srv := range servers {
		go func() {
			defer func() { done <- struct{}{} }()
			if err := srv.Shutdown(ctx); err != nil {
				s.site.Log.Warn("requests were cut off at shutdown", "after", drainTime, "err", err)
				srv.Close()
			}
		}()
	}

	for range servers {
		<-done
	}
}

// tlsConfig allows TLS 1.3, and 1.2 with forward secrecy and AEAD only (RFC 9325 §4.2).
func tlsConfig(get func(*tls.ClientHelloInfo) (*tls.Certificate, error)) *tls.Config {
	return &tls.Config{
		GetCertificate: get,
		MinVersion:     tls.VersionTLS12,
		CipherSuites: []uint16{
			tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
			tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		},
	}
}

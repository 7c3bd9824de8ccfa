package web

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"runtime/debug"
	"strings"
	"time"
	"uuid"

	"github.com/labstack/echo/v5"

	"chancery/internal/plaintext"
	"chancery/internal/refusal"
	"chancery/web/problem"
)

// keyRequestID is where a request's id is kept in its Context.
const keyRequestID = "chancery.request-id"

// keyListener is where the listener of a request is kept.
const keyListener = "chancery.door"

// keyPeer is where the original context of a request is kept, which ends only when the client hangs up.
const keyPeer = "chancery.peer"

// RequestID returns the id of a request, which is generated when it is first needed.
func RequestID(c Context) string {
	id, _ := c.Get(keyRequestID).(string)
	if id == "" {
		id = uuid.NewV4().String()
		c.Set(keyRequestID, id)
	}
	return id
}

// asksOCSP reports whether this is an OCSP request. These are frequent, and most cost less than the overhead that other
// requests get: browser headers, an id, a log line, a timeout.
func asksOCSP(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, "/ocsp") && (len(r.URL.Path) == 5 || r.URL.Path[5] == '/')
}

// The content security policies: responses for programs may do nothing in a browser, pages may load our style sheet.
const (
	cspNothing = "default-src 'none'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"
	cspPage    = "default-src 'none'; style-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"
)

var browserHeaders = http.Header{
	"X-Frame-Options":              {"DENY"},
	"Content-Security-Policy":      {cspNothing},
	"Referrer-Policy":              {"no-referrer"},
	"Cross-Origin-Opener-Policy":   {"same-origin"},
	"Cross-Origin-Resource-Policy": {"same-origin"},
}

// identify gives the request an id of our own (none is taken from outside) and the response the headers that all responses
// have.
func (s *Server) identify(d Listener) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c Context) error {
			c.Set(keyListener, d)
			h := c.Response().Header()
			h.Set("X-Content-Type-Options", "nosniff")
			if asksOCSP(c.Request()) {
				return next(c)
			}

			h.Set("X-Request-Id", RequestID(c))
			maps.Copy(h, browserHeaders)

			// Not in dev: HSTS ignores ports and would make http://localhost:8080 unreachable.
			if d != ListenerHTTP && !s.site.Dev {
				h.Set("Strict-Transport-Security", "max-age=31536000")
			}

			if r := c.Request(); r.ProtoMajor == 1 && len(r.TransferEncoding) > 0 {
				// net/http drops a Content-Length beside a chunked coding, so that smuggling cannot be seen here; without a
				// next request on the connection there is nothing to smuggle (RFC 9112 §6.3).
				h.Set("Connection", "close")
			}

			return next(c)
		}
	}
}

// logged writes the access log: no query, no header, no body, so that no token can get there. Errors become responses here,
// so that the log has their status.
func (s *Server) logged(d Listener) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c Context) error {
			start := time.Now()
			if err := next(c); err != nil {
				s.fail(c, err)
			}

			r, res := c.Request(), response(c)
			if a, ok := res.ResponseWriter.(*firstAnswer); !ok || a.begin() { // else the answer given on its behalf was counted
				s.traffic.count(r, countedStatus(c), time.Since(start))
			}

			level := slog.LevelInfo
			if r.URL.Path == "/healthz" || r.URL.Path == "/readyz" || asksOCSP(r) {
				level = slog.LevelDebug
			}
			if !s.site.Log.Enabled(r.Context(), level) {
				return nil
			}

			s.site.Log.LogAttrs(r.Context(), level, "request", slog.String("id", RequestID(c)), slog.String("door", d.String()),
				slog.String("method", refusal.Clip(r.Method)), slog.String("path", plaintext.Clip(r.URL.EscapedPath(), 256)),
				slog.Int("status", res.Status), slog.Int64("bytes", res.Size),
				slog.Duration("took", time.Since(start)), slog.String("remote", c.RealIP()))
			return nil
		}
	}
}

// recovered turns a panic into a response that reveals nothing about it.
func (s *Server) recovered(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c Context) (err error) {
		defer func() {
			v := recover()
			if v == nil {
				return
			}
			if e, ok := v.(error); ok && errors.Is(e, http.ErrAbortHandler) {
				panic(v) // net/http's way to cut a connection
			}
			s.site.Log.Error("panic", "id", RequestID(c), "err", fmt.Sprint(v), "stack", string(debug.Stack()))
			err = errPanic
		}()
		return next(c)
	}
}

// limitRequests refuses requests beyond what the process can handle at once.
func (s *Server) limitRequests(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c Context) error {
		leave := s.underWay.enter(c.Request().RemoteAddr)
		if leave == nil {
			return problem.New(problem.Busy,
				"too many requests are in progress, in total or from your address; nothing was changed; try again")
		}
		defer leave()
		return next(c)
	}
}

// guarded refuses what no route wants: methods that only reflect or tunnel, and
// requests that a browser sends on behalf of another site. ACME is left alone, as
// each of its requests is signed and says for which URL, and OCSP, which changes nothing.
func (s *Server) guarded(d Listener) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c Context) error {
			r := c.Request()
			if d == ListenerHTTP && r.ProtoMajor != 1 { // HTTP/2 with prior knowledge: net/http hands its preface on as a request
				c.Response().Header().Set("Connection", "close")
				return problem.New(problem.MalformedRequest, "this listener speaks HTTP/1.1")
			}
			if r.Method == http.MethodTrace || r.Method == http.MethodConnect {
				c.Response().Header().Set("Allow", "GET, HEAD, POST")
				return problem.New(problem.MethodNotAllowed, "%s is not served here", r.Method)
			}
			if strings.HasPrefix(r.URL.Path, "/acme/") && d == ListenerHTTPS || asksOCSP(r) {
				return next(c)
			}

			below := func(prefix string) bool { return strings.HasPrefix(r.URL.Path, prefix) }
			if d == ListenerHTTP && (below("/acme/") || below("/api/") || below(estPrefix)) {
				return problem.New(problem.NotFound,
					"this is served over HTTPS only, at %s; if you sent a token here, it crossed the network in clear: replace it",
					s.site.Base)
			}

			if err := s.crossOrigin.Check(r); err != nil {
				return problem.New(problem.CrossOrigin,
					"a page from another origin sent this request (Origin or Sec-Fetch-Site say so); "+
						"send it from this server's own pages or from a program without these headers")
			}
			if strings.HasPrefix(r.URL.Path, "/console/") { // the console sets its own time limits
				return next(c)
			}

			c.Set(keyPeer, r.Context())
			ctx, cancel := context.WithTimeout(r.Context(), requestTime)
			defer cancel()

			c.SetRequest(r.WithContext(ctx))
			return next(c)
		}
	}
}

// Detach gives an operation that changes something its own timeout: a client that hangs up does not leave it half-way, where the serial
// would be used up for nothing.
func Detach(c Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(c.Request().Context()), requestTime)
}

// slowTime is for responses that many keys or a long CRL hold up.
const slowTime = 15 * time.Minute

// UntilHangUp gives a response that changes nothing that longer timeout, until the requester hangs up.
func UntilHangUp(c Context) (context.Context, context.CancelFunc) {
	_ = http.NewResponseController(c.Response()).SetWriteDeadline(time.Now().Add(slowTime)) // otherwise the server's deadline applies
	peer, ok := c.Get(keyPeer).(context.Context)
	if !ok {
		peer = c.Request().Context()
	}
	return context.WithTimeout(peer, slowTime)
}

// DetachSlow is Detach for such responses.
func DetachSlow(c Context) (context.Context, context.CancelFunc) {
	_ = http.NewResponseController(c.Response()).SetWriteDeadline(time.Now().Add(slowTime)) // otherwise the server's deadline applies
	return context.WithTimeout(context.WithoutCancel(c.Request().Context()), slowTime)
}

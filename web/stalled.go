package web

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/labstack/echo/v5"

	"chancery/audit"
	"chancery/web/problem"
)

// stallTime is how long a request may wait before the server checks whether the database hangs. A database that neither answers nor fails
// would block clients until it recovers or they time out.
const stallTime = 2 * time.Second

// firstLook returns a request's stallTime. CRLs get longer, because their handlers fall back on a copy in memory.
func firstLook(r *http.Request) time.Duration {
	if strings.HasPrefix(r.URL.Path, "/crl/") {
		return 5 * stallTime
	}
	return stallTime
}

var errStalled = problem.New(problem.TimedOut,
	"the database does not answer at the moment; the request may still be carried out, so look the object up before you repeat it")

// answerIfStalled answers 503 for a handler that waits for a database that hangs. The handler continues in the background: an
// intent that is being recorded must be closed, whether or not the client is still there.
func (s *Server) answerIfStalled(d Listener, e *echo.Echo) http.Handler {
	refuse := s.logged(d)(s.identify(d)(func(Context) error { return errStalled }))
	handlers := make(goroutinePool)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" || r.URL.Path == "/readyz" || asksOCSP(r) { // which have their own timeouts
			e.ServeHTTP(w, r)
			return
		}

		a := &firstAnswer{w: w, header: make(http.Header, 20)}
		done := make(chan any, 1)
		handlers.run(func() {
			defer func() { done <- recover() }()
			e.ServeHTTP(a, r)
		})

		look := time.NewTimer(firstLook(r))
		defer look.Stop()

		verdict := make(chan error, 1)
		for {
			select {
			case panicked := <-done:
				if panicked != nil { // http.ErrAbortHandler, which cuts the connection
					panic(panicked)
				}
				a.begin()
				return
			case <-look.C:
				go func(ctx context.Context) { verdict <- s.ready.status(ctx) }(r.Context())
			case err := <-verdict:
				// A full disk hangs nothing: the handler will say so itself.
				if errors.Is(err, audit.ErrUnavailable) && !errors.Is(err, audit.ErrDiskFull) && a.takeOver() {
					if err := refuse(e.NewContext(r, w)); err != nil {
						s.site.Log.Debug("response not sent", "err", err)
					}
					return
				}
				look.Reset(stallTime)
			}
		}
	})
}

// firstAnswer is the ResponseWriter of a handler: what it writes goes out, unless the request has already been answered on
// its behalf.
type firstAnswer struct {
	w      http.ResponseWriter
	mu     sync.Mutex
	header http.Header // until the handler answers
	begun  bool        // by the handler
	given  bool        // on its behalf
}

// begin reports whether the response is the handler's.
func (a *firstAnswer) begin() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.begun && !a.given {
		a.begun = true
		maps.Copy(a.w.Header(), a.header)
	}
	return a.begun
}

// takeOver reports whether the handler has not answered; if so, it no longer can.
func (a *firstAnswer) takeOver() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.given = !a.begun
	return a.given
}

func (a *firstAnswer) Header() http.Header {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.begun {
		return a.w.Header()
	}
	return a.header
}

func (a *firstAnswer) WriteHeader(status int) {
	if a.begin() {
		a.w.WriteHeader(status)
	}
}

func (a *firstAnswer) Write(b []byte) (int, error) {
	if !a.begin() {
		return 0, http.ErrHandlerTimeout
	}
	return a.w.Write(b)
}

// control lets a handler change the connection as long as it still owns it.
func (a *firstAnswer) control(do func(*http.ResponseController) error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.given {
		return http.ErrHandlerTimeout
	}
	return do(http.NewResponseController(a.w))
}

// FlushError and the deadlines are what [http.ResponseController] looks for.
func (a *firstAnswer) FlushError() error {
	a.begin()
	return a.control((*http.ResponseController).Flush)
}

func (a *firstAnswer) SetReadDeadline(t time.Time) error {
	return a.control(func(c *http.ResponseController) error { return c.SetReadDeadline(t) })
}

func (a *firstAnswer) SetWriteDeadline(t time.Time) error {
	return a.control(func(c *http.ResponseController) error { return c.SetWriteDeadline(t) })
}

func (a *firstAnswer) EnableFullDuplex() error {
	return a.control((*http.ResponseController).EnableFullDuplex)
}

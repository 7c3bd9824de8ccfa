package egress

import (
	"crypto/x509"
	"net/http"
	"sync"
	"time"
)

// Client returns an HTTP client that follows no redirects, because a redirect could take a credential to another host, or to the same host
// without TLS. The timeout covers a whole response.
func Client(transport http.RoundTripper, timeout time.Duration) *http.Client {
	return &http.Client{
		Transport:     transport,
		Timeout:       timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// Client returns a [Client] that connects through the guard alone.
func (g *Guard) Client(timeout time.Duration) *http.Client {
	return Client(&followingRoots{guard: g, handshakeTime: timeout}, timeout)
}

// followingRoots makes new transports when the guard's roots change, as an http.Transport keeps the roots that it was made with.
type followingRoots struct {
	guard         *Guard
	handshakeTime time.Duration

	mu        sync.Mutex
	roots     *x509.CertPool
	transport http.RoundTripper
}

func (t *followingRoots) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.current().RoundTrip(r)
}

func (t *followingRoots) current() http.RoundTripper {
	t.mu.Lock()
	defer t.mu.Unlock()

	// The connections of the previous transport end when they have been idle.
	if roots := t.guard.roots(); t.transport == nil || roots != t.roots {
		t.roots = roots
		t.transport = t.guard.transport(t.handshakeTime)
	}
	return t.transport
}

func (g *Guard) transport(handshakeTime time.Duration) http.RoundTripper {
	direct := &http.Transport{
		DialContext:            g.DialContext,
		TLSClientConfig:        g.TLS(""),
		TLSHandshakeTimeout:    handshakeTime,
		ForceAttemptHTTP2:      true,
		MaxResponseHeaderBytes: 64 << 10,
		DisableCompression:     true,
		MaxIdleConnsPerHost:    2,
		IdleConnTimeout:        30 * time.Second,
	}
	if g.Proxy == nil {
		return direct
	}

	through := direct.Clone()
	through.DialContext = g.dialProxy
	const remedy = "check the settings under proxy, or list the host in proxy.direct"
	return router{g, direct, withProxy(through, g.Proxy, remedy)}
}

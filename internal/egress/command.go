package egress

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"time"
)

// Command connects to a host that the user of a command has named. It reaches no more than that user can, so it checks no addresses. Its
// proxy comes from the [Environment].
type Command struct {
	Roots       *x509.CertPool                                              // nil: the system's
	Certificate func(*tls.CertificateRequestInfo) (*tls.Certificate, error) // the client's; nil: none
}

// Transport returns a transport that keeps its connections.
func (c Command) Transport() http.RoundTripper {
	return ByEnvironment(&http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: c.Roots, GetClientCertificate: c.Certificate},
		MaxIdleConnsPerHost: 64,
		IdleConnTimeout:     time.Minute,
	})
}

// Client returns a [Client] with a transport of its own.
func (c Command) Client(timeout time.Duration) *http.Client { return Client(c.Transport(), timeout) }

// PublicClient is for the few requests of a command to other hosts than the CA. It trusts the system's roots, and follows redirects.
func PublicClient() *http.Client {
	return &http.Client{Transport: ByEnvironment(&http.Transport{DisableKeepAlives: true, TLSHandshakeTimeout: 10 * time.Second})}
}

// UnverifiedClient accepts any server. It is for fetching roots, which the caller then compares with a fingerprint.
func UnverifiedClient(timeout time.Duration) *http.Client {
	anyServer := &tls.Config{InsecureSkipVerify: true}
	return &http.Client{Timeout: timeout, Transport: ByEnvironment(&http.Transport{TLSClientConfig: anyServer})}
}

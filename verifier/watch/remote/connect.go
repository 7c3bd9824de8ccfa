package remote

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"time"
)

// NewHTTPClient returns a client that uses the proxy of the environment, and follows no redirect, since that would take a credential
// elsewhere. Without roots it trusts the system's roots.
func NewHTTPClient(roots *x509.CertPool, timeout time.Duration) *http.Client {
	return &http.Client{
		Timeout:       timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			Proxy:           http.ProxyFromEnvironment,
			TLSClientConfig: &tls.Config{RootCAs: roots},
			IdleConnTimeout: time.Minute,
		},
	}
}

// SystemRootsWith returns the roots of the system together with some more.
func SystemRootsWith(more []*x509.Certificate) *x509.CertPool {
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	for _, root := range more {
		pool.AddCert(root)
	}
	return pool
}

// ParseURL reads the URL of a peer that gets a secret. Its error does not repeat the URL, which may be that secret.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.User != nil || u.Fragment != "" {
		return nil, errors.New("it must be a URL like https://HOST, without a user name")
	}

	address, _ := netip.ParseAddr(u.Hostname()) // a name gives an address that is not loopback
	isLocal := address.IsLoopback() || u.Hostname() == "localhost"
	if u.Scheme == "https" || u.Scheme == "http" && isLocal {
		return u, nil
	}
	return nil, errors.New("it must begin with https://; http:// is only for localhost")
}

// WithoutURL returns the cause of a failed request.
func WithoutURL(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		return failed.Err
	}
	return err
}

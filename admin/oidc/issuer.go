package oidc

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/coreos/go-oidc/v3/oidc"

	"chancery/audit"
	"chancery/internal/egress"
)

// algorithms are the algorithms that an ID token may be signed with (RFC 7518 §3.1): no "none", and nothing that a client secret, or a
// public key mistaken for one, could make.
var algorithms = []string{
	oidc.RS256, oidc.RS384, oidc.RS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.EdDSA,
}

// checkIssuer requires an https URL as the issuer; loopback allows http on this machine.
func checkIssuer(issuer string, loopback bool) error {
	if !isIssuerURL(issuer, loopback) {
		return fmt.Errorf("issuer %q must be an https URL, exactly as the provider gives it", issuer)
	}
	return nil
}

func isIssuerURL(issuer string, loopback bool) bool {
	u, err := url.Parse(issuer)
	if err != nil {
		return false
	}
	if u.Host == "" || u.User != nil {
		return false
	}
	if u.RawQuery != "" || u.Fragment != "" {
		return false
	}

	onThisMachine := u.Hostname() == "127.0.0.1" || u.Hostname() == "localhost"
	if u.Scheme == "http" {
		return loopback && onThisMachine
	}
	return u.Scheme == "https"
}

// fetchMetadata fetches an issuer's metadata (OpenID Connect Discovery 1.0 §4). ctx must not end, because the issuer's keys are
// refreshed with it. Keys come only from the URL in the metadata, whatever a token says.
func fetchMetadata(ctx context.Context, issuer string, loopback bool) (*oidc.Provider, error) {
	found, err := oidc.NewProvider(ctx, issuer)
	if err != nil {
		return nil, fmt.Errorf("contacting the OpenID provider: %w", err)
	}

	var named struct {
		Keys string `json:"jwks_uri"`
	}
	if err := found.Claims(&named); err != nil {
		return nil, fmt.Errorf("reading the OpenID provider's metadata: %w", err)
	}

	return found, requireHTTPS(named.Keys, loopback)
}

func requireHTTPS(endpoint string, loopback bool) error {
	if parsed, err := url.Parse(endpoint); err == nil {
		if parsed.Scheme == "https" || loopback {
			return nil
		}
	}
	return fmt.Errorf("the OpenID provider names the endpoint %q, which is not https", audit.Text(endpoint, 200))
}

// limitedClient returns a client with limits on time and response size; given nil, a client that follows no redirects.
func limitedClient(c *http.Client) *http.Client {
	if c == nil {
		c = egress.Command{}.Client(requestTimeout)
	}
	c.Transport = limitedTransport{c.Transport}
	return c
}

// limitedTransport truncates responses that are too long.
type limitedTransport struct{ next http.RoundTripper }

func (b limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := b.next.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxAnswer)
	}
	return resp, err
}

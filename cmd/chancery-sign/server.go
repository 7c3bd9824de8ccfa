package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chancery/internal/certfile"
	"chancery/internal/egress"
	"chancery/internal/exit"
	"chancery/internal/textfile"
)

// server is how the program reaches a Chancery server, by flags or the environment.
type server struct {
	url, token, tokenFile, root, cert, key string
	client                                 *http.Client // made for the first request

	vouched   bool      // the token was exchanged for a CI system's ID token
	exchanged time.Time // when it was obtained
}

func (s *server) flags(c *cobra.Command) {
	f := c.PersistentFlags()
	f.StringVar(&s.url, "url", os.Getenv("CHANCERY_URL"), "base URL of the server, e.g. https://ca.example (CHANCERY_URL)")
	f.StringVar(&s.token, "token", "", "API token; prefer CHANCERY_TOKEN or --token-file, which other users of the machine cannot see")
	f.StringVar(&s.tokenFile, "token-file", os.Getenv("CHANCERY_TOKEN_FILE"), "file that holds the API token (CHANCERY_TOKEN_FILE)")
	f.StringVar(&s.root, "root", os.Getenv("CHANCERY_ROOT"),
		"PEM file of the trusted roots (CHANCERY_ROOT); default: those of the system, where chancery bootstrap --install puts them")
	f.StringVar(&s.cert, "client-cert", os.Getenv("CHANCERY_CLIENT_CERT"),
		"PEM file of a client certificate with its chain, instead of a token (CHANCERY_CLIENT_CERT)")
	f.StringVar(&s.key, "client-key", os.Getenv("CHANCERY_CLIENT_KEY"), "PEM file of its private key (CHANCERY_CLIENT_KEY)")
}

func usage(format string, args ...any) error {
	return exit.Errorf(exit.Usage, format, args...)
}

// connect validates the server settings and creates the client.
func (s *server) connect() error {
	if u, err := url.Parse(s.url); err != nil || u.Scheme != "https" || u.Host == "" {
		return usage("--url or CHANCERY_URL must be the base URL of the server, like https://ca.example, not %q", s.url)
	}
	config := &tls.Config{}
	if s.root != "" {
		text, err := os.ReadFile(s.root)
		if err != nil {
			return fmt.Errorf("trusted roots: %w", err)
		}
		if config.RootCAs = certfile.Pool(text); config.RootCAs == nil {
			return fmt.Errorf("trusted roots: %s contains no PEM certificate", s.root)
		}
	}
	if s.token == "" {
		s.token = os.Getenv("CHANCERY_TOKEN")
	}
	switch {
	case (s.cert == "") != (s.key == ""):
		return usage("--client-cert and --client-key must be given together")
	case s.cert != "":
		pair, err := certfile.LoadKeyPair(s.cert, s.key)
		if err != nil {
			return exit.Errorf(exit.Auth, "client certificate: %w", err)
		}
		config.Certificates, s.token = []tls.Certificate{pair}, ""
	case s.token == "" && s.tokenFile == "" && !hasIDToken():
		return usage(
			"the server requires authentication: CHANCERY_TOKEN, --token-file, --client-cert with --client-key, " +
				"or CHANCERY_ID_TOKEN of a CI system")
	case s.token == "" && s.tokenFile == "":
		s.vouched = true
	case s.token == "":
		text, err := os.ReadFile(s.tokenFile)
		if err != nil {
			return exit.Errorf(exit.Auth, "API token: %w", err)
		}
		s.token = string(textfile.Text(text))
	}
	s.token = strings.TrimSpace(s.token)
	s.client = &http.Client{
		Timeout:   time.Minute,
		Transport: egress.ByEnvironment(&http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}),
		// A redirect could send the token to another place, or to the same one without TLS. The API has none.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return nil
}

// attempts is how often a request is tried when the network fails or the server is busy. It has an idempotency key, so
// nothing is signed twice.
const attempts = 4

// Send implements signclient.Server.
func (s *server) Send(ctx context.Context, method, path, id string, body []byte) (*http.Response, error) {
	if s.client == nil {
		if err := s.connect(); err != nil {
			return nil, err
		}
	}
	if s.vouched && time.Since(s.exchanged) > passLife {
		if err := s.exchange(ctx); err != nil {
			return nil, err
		}
	}
	for pause, left := 500*time.Millisecond, attempts-1; ; pause, left = 2*pause, left-1 {
		resp, later, err := s.sendOnce(ctx, method, path, id, body)
		if err == nil || !later || left == 0 || id == "" && method != http.MethodGet {
			return resp, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(pause):
		}
	}
}

// sendOnce sends a request; later indicates that a retry may succeed.
func (s *server) sendOnce(ctx context.Context, method, path, id string, body []byte) (resp *http.Response, later bool, err error) {
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(s.url, "/")+path, bytes.NewReader(body))
	if err != nil {
		return nil, false, err
	}
	for name, value := range map[string]string{"Idempotency-Key": id, "Authorization": s.token} {
		if name == "Authorization" && value != "" {
			value = "Bearer " + value
		}
		if value != "" {
			req.Header.Set(name, value)
		}
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if resp, err = s.client.Do(req); err != nil {
		var untrusted *tls.CertificateVerificationError
		if errors.As(err, &untrusted) {
			return nil, false, fmt.Errorf(
				"%s presents a certificate that is not trusted: %w; give its root with --root, or install it with chancery bootstrap",
				s.url, untrusted.Err)
		}
		return nil, true, fmt.Errorf("contacting the server: %w", err)
	}
	if resp.StatusCode/100 == 2 {
		return resp, false, nil
	}
	defer resp.Body.Close()
	later = resp.StatusCode == http.StatusBadGateway || resp.StatusCode == http.StatusServiceUnavailable ||
		resp.StatusCode == http.StatusGatewayTimeout
	return nil, later, refusal(resp)
}

// refusal reads a problem document (RFC 9457).
func refusal(resp *http.Response) error {
	var p struct{ Title, Detail string }
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil || json.Unmarshal(text, &p) != nil || p.Title == "" {
		p.Title, p.Detail = resp.Status, "the response is not a problem document; is this the address of a Chancery server?"
	}
	err = fmt.Errorf("%s: %s", p.Title, p.Detail)
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden {
		return exit.With(exit.Auth, err)
	}
	return err
}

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
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"chancery/api"
	"chancery/cmd/internal/cijob"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/connection"
	"chancery/cmd/internal/login"
	"chancery/cmd/internal/sshclient"
	"chancery/internal/egress"
	"chancery/internal/exit"
)

// server is how the program reaches a Chancery server.
type server struct {
	connection.Target
	client *http.Client // made for the first request
	token  string
	job    *cijob.Session // in place of token, if a CI system vouches for the program
	mu     sync.Mutex     // for these three, as several files are signed at once

	anonymous bool // the routes are public, so no credential is needed or sent
}

func (s *server) flags(c *cobra.Command) {
	f := c.PersistentFlags()
	s.Flags(f)
	f.StringVar(&s.Token, "token", "", "an API `TOKEN`; prefer CHANCERY_TOKEN or --token-file, which other users of the machine cannot see")
	cmdline.MarkConnection(f, "token")
	_ = c.RegisterFlagCompletionFunc("context", login.CompleteNames) // the flag exists
}

// get is a [login.Getter].
func (s *server) get(ctx context.Context, op api.Operation) (connection.Target, *http.Response, error) {
	resp, err := s.Send(ctx, op, "", nil)
	return s.Target, resp, err
}

// forSSH is a [sshclient.Connect]. The root command has the flags.
func (s *server) forSSH(_ *cobra.Command, anonymous bool) sshclient.Send {
	return func(ctx context.Context, op api.Operation, body []byte) (*http.Response, error) {
		s.anonymous = anonymous
		return s.Send(ctx, op, "", body)
	}
}

// send is a [login.Sender].
func send(ctx context.Context, to connection.Target, op api.Operation, body []byte) (*http.Response, error) {
	s := server{Target: to}
	if err := s.open(); err != nil {
		return nil, err
	}
	return s.Send(ctx, op, "", body)
}

// connect decides on the server and the credential, and creates the client.
func (s *server) connect(ctx context.Context) error {
	err := s.Resolve(connection.Options{Vouched: cijob.HasIDToken() || s.anonymous, MixVariables: true})
	if errors.Is(err, connection.ErrNoServer) {
		return exit.With(exit.Usage, err)
	}
	if err != nil {
		return err
	}

	if u, err := url.Parse(s.Server); err != nil || u.Scheme != "https" || u.Host == "" {
		return exit.Errorf(exit.Usage, "--server or CHANCERY_URL must be the URL of the server, like https://ca.example, not %q", s.Server)
	}
	if s.anonymous {
		s.Credential = connection.Credential{}
		return s.open()
	}
	if s.Credential != (connection.Credential{}) {
		return s.open()
	}

	if !cijob.HasIDToken() {
		return fmt.Errorf("%w; %s", s.NoCredential(), cijob.Remedy())
	}
	if s.job, err = cijob.Open(ctx, &s.Target); err != nil {
		return err
	}
	return s.open()
}

func (s *server) open() error {
	if s.As != "" {
		return exit.Errorf(exit.Usage, "the context %s has an officer's CLI key, which only chancery can use; run chancery instead",
			s.Context)
	}

	transport, err := s.Transport()
	if err != nil {
		return err
	}
	if s.token, err = s.Bearer(); err != nil {
		return err
	}

	s.client = egress.Client(transport, time.Minute)
	return nil
}

// attempts is how often a request is tried when the network fails or the server is busy. It has an idempotency key, so
// nothing is signed twice.
const attempts = 4

// credential connects if that is still to do, and returns the token for the next request, or "".
func (s *server) credential(ctx context.Context) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.client == nil {
		if err := s.connect(ctx); err != nil {
			return "", err
		}
	}

	if s.job != nil {
		return s.job.Token(ctx)
	}
	return s.token, nil
}

// Send implements signclient.Server.
func (s *server) Send(ctx context.Context, op api.Operation, id string, body []byte) (*http.Response, error) {
	for pause, left := 500*time.Millisecond, attempts-1; ; pause, left = 2*pause, left-1 {
		resp, later, err := s.sendOnce(ctx, op, id, body)
		if err == nil || !later || left == 0 || id == "" && op.Method != http.MethodGet {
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
func (s *server) sendOnce(ctx context.Context, op api.Operation, id string, body []byte) (resp *http.Response, later bool, err error) {
	token, err := s.credential(ctx)
	if err != nil {
		return nil, false, err
	}

	req, err := http.NewRequestWithContext(ctx, op.Method, strings.TrimSuffix(s.Server, "/")+op.Path, bytes.NewReader(body))
	if err != nil {
		return nil, false, err
	}

	for name, value := range map[string]string{"Idempotency-Key": id, "Authorization": token} {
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
		if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
			return nil, false, fmt.Errorf(
				"%s presents a certificate that is not trusted: %w; give its root with --roots, or with chancery-sign login --fingerprint",
				s.Server, untrusted.Err)
		}
		return nil, true, fmt.Errorf("contacting the server: %w", err)
	}

	if resp.StatusCode/100 == 2 {
		return resp, false, nil
	}
	defer resp.Body.Close()

	if resp.StatusCode == http.StatusUnauthorized {
		return nil, false, s.Unauthorized(refusal(resp))
	}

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

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"chancery/internal/egress"
	"chancery/internal/exit"
)

// A build needs no secret: its CI system vouches for it with an ID token, which the server exchanges for a short-lived one of
// its own (RFC 8693).

// hasIDToken reports whether the CI system provides tokens: GitLab and others in a variable, GitHub on demand.
func hasIDToken() bool {
	return os.Getenv("CHANCERY_ID_TOKEN") != "" || os.Getenv("ACTIONS_ID_TOKEN_REQUEST_URL") != ""
}

// passLife is how long a token is used; the server's tokens last ten minutes, and officers may take longer.
const passLife = 8 * time.Minute

// exchange trades the CI system's token for one from the server.
func (s *server) exchange(ctx context.Context) error {
	id, err := s.idToken(ctx)
	if err != nil {
		return err
	}

	var answer struct {
		Token string `json:"access_token"`
	}
	form := url.Values{
		"grant_type":         {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"subject_token_type": {"urn:ietf:params:oauth:token-type:jwt"},
		"subject_token":      {id},
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(s.Server, "/")+"/api/v1/token",
		strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if err := s.fetch(req, &answer); err != nil {
		return exit.Errorf(exit.Auth, "exchanging the ID token of the CI system: %w", err)
	}

	s.token, s.exchanged = answer.Token, time.Now()
	return nil
}

// idToken returns an ID token for this server only: its URL is the audience, or what CHANCERY_AUDIENCE says.
func (s *server) idToken(ctx context.Context) (string, error) {
	if id := os.Getenv("CHANCERY_ID_TOKEN"); id != "" {
		return strings.TrimSpace(id), nil
	}

	from, err := url.Parse(os.Getenv("ACTIONS_ID_TOKEN_REQUEST_URL"))
	if err != nil {
		return "", fmt.Errorf("ACTIONS_ID_TOKEN_REQUEST_URL: %w", err)
	}

	audience := os.Getenv("CHANCERY_AUDIENCE")
	if audience == "" {
		audience = strings.TrimSuffix(s.Server, "/")
	}

	query := from.Query()
	query.Set("audience", audience)
	from.RawQuery = query.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, from.String(), nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+os.Getenv("ACTIONS_ID_TOKEN_REQUEST_TOKEN"))

	var answer struct{ Value string }
	resp, err := egress.PublicClient().Do(req) // a different server, so our roots do not apply
	if err == nil {
		err = read(resp, &answer)
	}
	if err != nil {
		return "", fmt.Errorf("asking GitHub for an ID token: %w", err)
	}

	return answer.Value, nil
}

func (s *server) fetch(req *http.Request, out any) error {
	resp, err := s.client.Do(req)
	if err != nil {
		return err
	}
	return read(resp, out)
}

// read reads a small JSON answer.
func read(resp *http.Response, out any) error {
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return refusal(resp)
	}
	return json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(out)
}

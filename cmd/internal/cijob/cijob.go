// Package cijob logs a CI job in without a secret. Its CI system vouches for it with an ID token, which the server exchanges for a
// short-lived token of its own (RFC 8693). chancery and chancery-sign share it, and
// docs/tutorials/signing-in-ci.md#github-actions-and-gitlab-ci describes the variables.
package cijob

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"chancery/api"
	"chancery/cmd/internal/connection"
	"chancery/internal/egress"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// Our variables, and those that GitHub gives a job with the permission id-token: write (GitHub Docs, "OpenID Connect reference").
const (
	idTokenVariable     = "CHANCERY_ID_TOKEN"
	loginVariable       = "CHANCERY_LOGIN"
	audienceVariable    = "CHANCERY_AUDIENCE"
	fingerprintVariable = "CHANCERY_FINGERPRINT"
	githubURLVariable   = "ACTIONS_ID_TOKEN_REQUEST_URL"
	githubTokenVariable = "ACTIONS_ID_TOKEN_REQUEST_TOKEN"
)

// HasIDToken reports whether the CI system provides tokens: GitLab and others in a variable, GitHub on demand.
func HasIDToken() bool { return os.Getenv(idTokenVariable) != "" || os.Getenv(githubURLVariable) != "" }

// Remedy says what a job without an ID token lacks.
func Remedy() string {
	switch {
	case os.Getenv("GITHUB_ACTIONS") != "":
		return "to log in by its ID token, the job needs the permission id-token: write"
	case os.Getenv("GITLAB_CI") != "":
		return "to log in by its ID token, the job needs " + idTokenVariable + " in id_tokens"
	}
	return "a CI system can set " + idTokenVariable
}

// Session is a job's login at one server. It is safe for concurrent use.
type Session struct {
	server string
	client *http.Client

	mu      sync.Mutex
	token   string
	renewAt time.Time
}

// Open prepares the login at a resolved target. A job has no stored roots, so the target gets the one that CHANCERY_FINGERPRINT
// names, unless it has some.
func Open(ctx context.Context, to *connection.Target) (*Session, error) {
	server := strings.TrimSuffix(to.Server, "/")
	if u, err := url.Parse(server); err != nil || u.Scheme != "https" || u.Host == "" {
		return nil, exit.Errorf(exit.Usage, "--server or CHANCERY_URL must be the URL of the server, like https://ca.example, not %q",
			to.Server)
	}

	if fingerprint := os.Getenv(fingerprintVariable); fingerprint != "" && to.Roots == "" {
		root, err := fetchRoot(ctx, server, fingerprint)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", fingerprintVariable, err)
		}
		to.RootsPEM = root
	}

	transport, err := to.Transport()
	if err != nil {
		return nil, err
	}
	return &Session{server: server, client: egress.Client(transport, time.Minute)}, nil
}

func fetchRoot(ctx context.Context, server, fingerprint string) ([]byte, error) {
	wanted, err := connection.ParseFingerprints([]string{fingerprint})
	if err != nil {
		return nil, err
	}
	roots, err := connection.FetchRoots(ctx, server, wanted)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: roots[0].Raw}), nil
}

// Token returns a token of the server. It logs in again before that ends, because approvers may take hours.
func (s *Session) Token(ctx context.Context) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().Before(s.renewAt) {
		return s.token, nil
	}

	id, err := s.idToken(ctx)
	if err != nil {
		return "", err
	}

	asked := time.Now()
	token, lifetime, err := s.exchange(ctx, id)
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return "", exit.Errorf(exit.Auth, "%s presents a certificate that is not trusted: %w; give its root in CHANCERY_ROOT, or set %s",
			s.server, untrusted.Err, fingerprintVariable)
	}
	if err != nil {
		return "", exit.Errorf(exit.Auth, "exchanging the ID token of the CI system: %w", err)
	}

	s.token = token
	s.renewAt = asked.Add(lifetime * 4 / 5)
	return s.token, nil
}

func (s *Session) exchange(ctx context.Context, id string) (token string, lifetime time.Duration, err error) {
	form := url.Values{
		"grant_type":         {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"subject_token_type": {"urn:ietf:params:oauth:token-type:jwt"},
		"subject_token":      {id},
	}
	if login := strings.TrimSpace(os.Getenv(loginVariable)); login != "" {
		form.Set("login", login)
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.server+api.ExchangeToken.Path, strings.NewReader(form.Encode()))
	if err != nil {
		return "", 0, err
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")

	var answer api.Token
	if err := fetch(s.client, req, &answer); err != nil {
		return "", 0, err
	}
	return answer.AccessToken, time.Duration(answer.ExpiresIn) * time.Second, nil
}

// idToken returns an ID token for this server only: its URL is the audience, or what CHANCERY_AUDIENCE says.
func (s *Session) idToken(ctx context.Context) (string, error) {
	if id := os.Getenv(idTokenVariable); id != "" {
		return strings.TrimSpace(id), nil
	}

	from, err := url.Parse(os.Getenv(githubURLVariable))
	if err != nil {
		return "", fmt.Errorf("%s: %w", githubURLVariable, err)
	}
	query := from.Query()
	query.Set("audience", cmp.Or(os.Getenv(audienceVariable), s.server))
	from.RawQuery = query.Encode()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, from.String(), nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+os.Getenv(githubTokenVariable))

	var answer struct {
		Value string `json:"value"`
	}
	if err := fetch(egress.PublicClient(), req, &answer); err != nil { // a different server, so our roots do not apply
		return "", fmt.Errorf("asking GitHub for an ID token: %w", err)
	}
	return answer.Value, nil
}

// maxAnswer bounds a response, in bytes.
const maxAnswer = 1 << 20

// fetch reads a small JSON response, or returns what a problem document says (RFC 9457).
func fetch(client *http.Client, req *http.Request, into any) error {
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	body := io.LimitReader(resp.Body, maxAnswer)
	if resp.StatusCode == http.StatusOK {
		return json.UnmarshalRead(body, into)
	}

	var problem struct {
		Title  string `json:"title"`
		Detail string `json:"detail"`
	}
	if json.UnmarshalRead(body, &problem) != nil || problem.Title == "" {
		return fmt.Errorf("%s answered %s", req.URL.Host, resp.Status)
	}
	return errors.New(plaintext.Visible(problem.Title + ": " + problem.Detail))
}

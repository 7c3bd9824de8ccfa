// Package client is how commands reach a running server: [Remote] sends requests, and [View] prints a response as a table or as JSON. It
// also has the completions that several command groups share.
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/api"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/cmdline"
	"chancery/cmd/internal/connection"
	"chancery/cmd/internal/login"
	"chancery/internal/egress"
	"chancery/internal/exit"
	"chancery/internal/interrupt"
	"chancery/internal/plaintext"
	"chancery/web/problem"
)

// Remote says how a command reaches the running server.
type Remote struct {
	connection.Target
	Dir                 string  // of chancery dev; after [Remote.Resolve], "" unless it is in use
	Officer, OfficerKey *string // the officer who votes or asks; also authenticates if there is no token

	Anonymous      bool              // the routes are public, so no credential is needed or sent
	keptTransport  http.RoundTripper // for a command that keeps sending requests, from several goroutines; nil: a new client each time
	IdempotencyKey string            // the Idempotency-Key, or ""
}

// How long a response may be, in bytes. A manifest holds the CRLs in base64 and is sent in base64 once more: a CRL of a
// million entries, 40 MB, becomes 71 MB.
const (
	maxAnswer     = 64 << 20 // a list of requests or versions has each policy in full
	maxSlowAnswer = 256 << 20
)

// Flags adds the flags that name the server and the credentials.
func (r *Remote) Flags(c *cobra.Command) {
	r.FlagsWithoutDir(c)

	f := c.Flags()
	f.StringVar(&r.Dir, "dir", "", "`FOLDER` of chancery dev, with its server, token and roots; default "+command.DevDir+" if it exists")
	cmdline.MarkConnection(f, "dir")
}

// FlagsWithoutDir is [Remote.Flags] for a command in which --dir has another meaning.
func (r *Remote) FlagsWithoutDir(c *cobra.Command) {
	f := c.Flags()
	r.Target.Flags(f)
	f.StringVar(&r.As, "officer", "", "authenticate as the officer of this `NAME`, with --officer-key")
	f.StringVar(&r.AsKey, "officer-key", "", "`FILE` with that officer's CLI key (0600)")
	cmdline.MarkConnection(f, "officer", "officer-key")
	_ = c.RegisterFlagCompletionFunc("context", login.CompleteNames) // the flag exists
}

// Resolve decides on the server and the credential, once. Sending does it too.
func (r *Remote) Resolve() error {
	if r.Source != "" {
		return nil
	}
	if r.Dir != "" && r.Context != "" {
		return exit.Errorf(exit.Usage, "--context and --dir both name a server; give one of them")
	}

	if r.Dir == "" && !r.Named() && command.HasDevDir() {
		r.Dir = command.DevDir
		noteIgnoredVariable()
	}
	if r.Server == "" && r.Dir != "" {
		return r.useDevDir()
	}

	r.Dir = ""
	officer, _ := r.Signer()
	target := r.Target
	if err := target.Resolve(connection.Options{Vouched: officer != "" || r.Anonymous}); err != nil {
		return err
	}
	if officer == "" && !r.Anonymous && target.Credential == (connection.Credential{}) {
		return target.NoCredential()
	}

	r.Target = target
	return nil
}

// noteIgnoredVariable says once that the development folder comes before a variable that is set.
var noteIgnoredVariable = sync.OnceFunc(func() {
	name := connection.CredentialVariable()
	if os.Getenv(connection.ServerVariable) != "" {
		name = connection.ServerVariable
	}
	if name != "" {
		plaintext.Printf(os.Stderr, "Note: using the development folder %s, not %s. To use the variables, give --server URL.\n",
			command.DevDir, name)
	}
})

func (r *Remote) useDevDir() error {
	server, err := command.DevServer(r.Dir)
	if err != nil {
		return err
	}
	if err := r.Check(); err != nil {
		return err
	}

	r.Server = server
	r.TokenFile = cmp.Or(r.TokenFile, filepath.Join(r.Dir, "admin.token"))
	r.Roots = cmp.Or(r.Roots, filepath.Join(r.Dir, "root.pem"))
	r.Source = "development folder " + r.Dir
	return nil
}

// Send is a [login.Sender].
func Send(ctx context.Context, to connection.Target, op api.Operation, body []byte) (*http.Response, error) {
	r := Remote{Target: to}
	return r.Send(ctx, op, body)
}

// KeepConnections keeps connections for the requests that follow.
func (r *Remote) KeepConnections() error {
	err := r.Resolve()
	if err == nil {
		r.keptTransport, err = r.transport()
	}
	return err
}

// CloseIdleConnections makes the next request connect again. It is for use after [Remote.KeepConnections].
func (r *Remote) CloseIdleConnections() {
	egress.Client(r.keptTransport, 0).CloseIdleConnections()
}

func (r *Remote) transport() (http.RoundTripper, error) {
	if r.keptTransport != nil {
		return r.keptTransport, nil
	}
	return r.Transport()
}

// Send sends a request to the API. It returns only successful responses; the caller closes the body.
func (r *Remote) Send(ctx context.Context, op api.Operation, body []byte) (*http.Response, error) {
	client, req, err := r.prepare(ctx, op, body)
	if err != nil {
		return nil, err
	}
	return r.do(client, req)
}

// prepare returns an authenticated request, and the client that is to send it.
func (r *Remote) prepare(ctx context.Context, op api.Operation, body []byte) (*http.Client, *http.Request, error) {
	if err := r.Resolve(); err != nil {
		return nil, nil, err
	}
	if err := command.Intercept(ctx, op, body); err != nil {
		return nil, nil, err
	}

	transport, err := r.transport()
	if err != nil {
		return nil, nil, err
	}

	req, err := http.NewRequestWithContext(ctx, op.Method, strings.TrimSuffix(r.Server, "/")+op.Path, bytes.NewReader(body))
	if err != nil {
		return nil, nil, exit.Errorf(exit.Usage, "--server %q is not a URL", r.Server)
	}

	if op.Method == http.MethodPost {
		req.Header.Set("Content-Type", "application/json")
		if r.keptTransport != nil { // the connection may have closed: the request is resent, and still executed only once
			req.Header.Set("Idempotency-Key", rand.Text())
		}
	}

	if r.IdempotencyKey != "" {
		req.Header.Set("Idempotency-Key", r.IdempotencyKey)
	}
	if err := r.authenticate(req, body); err != nil {
		return nil, nil, err
	}

	timeout := time.Minute
	if op.Has(api.Slow) {
		timeout = slowTime
	}

	return egress.Client(transport, timeout), req, nil
}

// Upload is [Remote.Send] for a POST whose body is too long to be held in memory.
func (r *Remote) Upload(ctx context.Context, op api.Operation, contentType string, body io.Reader) (*http.Response, error) {
	if name, _ := r.Signer(); name != "" {
		return nil, exit.Errorf(exit.Usage, "a CLI key signs only short requests; to send files, use chancery login or a token")
	}

	transport, err := r.transport()
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, op.Method, strings.TrimSuffix(r.Server, "/")+op.Path, body)
	if err != nil {
		return nil, exit.Errorf(exit.Usage, "--server %q is not a URL", r.Server)
	}

	req.Header.Set("Content-Type", contentType)
	if err := r.authenticate(req, nil); err != nil {
		return nil, err
	}
	return r.do(egress.Client(transport, slowTime), req)
}

// slowTime is the time limit of an upload, and of a response that may take minutes.
const slowTime = 15 * time.Minute

// ErrClientCertificate means that the server has ended the TLS handshake.
var ErrClientCertificate = errors.New("the server does not accept the client certificate")

// do sends a request, and turns any answer but a success into an error that says what to do.
func (r *Remote) do(client *http.Client, req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	done := command.Stderr.IfSlow("waiting for the server")
	resp, err := client.Do(req)
	done()
	if err != nil && ctx.Err() != nil {
		return nil, interrupt.Err(ctx)
	}
	if unverified, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return nil, fmt.Errorf("contacting %s: %w; check the clock, and give the root with --roots or chancery login --fingerprint. "+
			"If the server has had to use a self-signed certificate, its log names the file for --roots",
			r.Server, unverified.Err)
	}

	// Go reports an alert of the peer as this operation (crypto/tls, Conn.readRecordOrCCS).
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" && r.ClientCert != "" {
		return nil, fmt.Errorf("contacting %s: %w: %w", r.Server, alert.Err, ErrClientCertificate)
	}

	if proxy, ok := errors.AsType[*egress.ProxyError](err); ok {
		return nil, fmt.Errorf("contacting %s: %w", r.Server, proxy)
	}
	if err != nil {
		return nil, fmt.Errorf("contacting %s: %w; is the server running? See docs/operating/troubleshooting.md",
			r.Server, exit.RootCause(err))
	}
	if resp.StatusCode/100 == 2 {
		return resp, nil
	}
	defer resp.Body.Close()

	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return nil, fmt.Errorf("asking %s: %w", r.Server, err)
	}
	if resp.StatusCode == http.StatusUnauthorized {
		return nil, r.Unauthorized(errorOf(resp, answer))
	}

	return nil, errorOf(resp, answer)
}

func (r *Remote) authenticate(req *http.Request, body []byte) error {
	if r.Anonymous {
		return nil
	}

	token, err := r.Bearer()
	if err != nil {
		return err
	}
	if name, file := r.Signer(); name != "" {
		return r.sign(req, body, name, file)
	}

	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}

	return nil
}

// algorithmField is where a problem document points if a key's algorithm is refused.
const algorithmField = "/parameters/algorithm"

// errorOf turns a response that is not a success into a [StatusError] with an exit code.
func errorOf(resp *http.Response, body []byte) error {
	var p struct {
		Type, Title, Detail, Field string
		SameKey                    []api.Summary `json:"same_key"`
		Already                    bool
		Findings                   []api.Finding
		Listener                   string
	}
	if json.Unmarshal(body, &p) != nil || p.Title == "" {
		p.Title = resp.Status
		p.Detail = "the response is not a problem document"
	}

	// A command asks only for routes that its own version has.
	if strings.HasPrefix(p.Detail, "there is nothing at this URL; openapi.yaml") {
		p.Detail = "there is nothing at this URL; check the server's address, and that the server is not older than this program"
	}

	code := exit.Failure
	kind := problem.Slug(path.Base(p.Type))
	switch {
	case p.Field == algorithmField: // same as when the command itself detects the error
		code = exit.Usage
	case kind == problem.HSMFault:
		code = exit.HSM
	case kind == problem.BadCiphertext:
		code = exit.Verify
	case resp.StatusCode == http.StatusUnauthorized, resp.StatusCode == http.StatusForbidden:
		code = exit.Auth
	}

	return exit.With(code, StatusError{resp.StatusCode, kind, p.Title + ": " + p.Detail, p.SameKey, p.Already, p.Findings, p.Listener})
}

// StatusError is an answer that is not a success.
type StatusError struct {
	Status   int
	Kind     problem.Slug
	text     string
	SameKey  []api.Summary // what a revocation that stopped leaves valid with a compromised key
	Already  bool          // an unpublished revocation was recorded before
	Findings []api.Finding // of a server that is not ready
	Listener string        // URL of the listener that has the route
}

func (e StatusError) Error() string { return e.text }

// IsClosed reports whether the server has refused because a request for approval is closed.
func (e StatusError) IsClosed() bool { return e.Kind == problem.ApprovalClosed }

// IsUnknownName reports whether the server has nothing of the name that was asked for.
func (e StatusError) IsUnknownName() bool { return e.Status == http.StatusNotFound }

// IsNotFound reports whether the server has answered that it does not have what was asked for.
func IsNotFound(err error) bool {
	answer, ok := errors.AsType[StatusError](err)
	return ok && answer.IsUnknownName()
}

// IsProblem reports whether the answer names one of the server's types of problem, which the answer of a proxy does not.
func (e StatusError) IsProblem() bool {
	return slices.ContainsFunc(problem.Kinds, func(k problem.Kind) bool { return k.Slug == e.Kind })
}

// IsFeatureOff reports whether the server has refused a request because its feature is off.
func IsFeatureOff(err error) bool {
	answer, ok := errors.AsType[StatusError](err)
	return ok && answer.Kind == problem.FeatureOff
}

// Signer returns the officer as whom a command authenticates, if it has no token: the officer of the connection, or the officer who votes
// or asks.
func (r *Remote) Signer() (name, file string) {
	if r.As != "" || r.AsKey != "" {
		return r.As, r.AsKey
	}
	if r.Credential == (connection.Credential{}) && r.Officer != nil && r.OfficerKey != nil {
		return *r.Officer, *r.OfficerKey
	}
	return "", ""
}

// sign authenticates a request with an officer's CLI key.
func (r *Remote) sign(req *http.Request, body []byte, name, file string) error {
	k, err := admin.LoadOfficerKey(name, file)
	if err != nil {
		return exit.With(exit.Auth, err)
	}

	var nonce [16]byte
	rand.Read(nonce[:])
	now := time.Now()
	sum := sha256.Sum256(body)
	sig, err := k.SignRequest(admin.RequestText(strings.ToLower(req.URL.Host), req.Method, req.URL.RequestURI(), now, nonce, sum))
	if err != nil {
		return err
	}

	header := adminapi.OfficerHeader{Officer: name, Time: now.Unix(), Nonce: nonce[:], Signature: sig, BodySHA256: sum[:]}
	text, err := json.Marshal(header)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Officer "+base64.RawURLEncoding.EncodeToString(text))
	return nil
}

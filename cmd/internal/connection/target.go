// Package connection decides which server a command talks to, and as whom: from its flags, the environment, and the contexts
// that chancery login stored. chancery and chancery-sign share it, and docs/operating/command-line.md describes the order.
package connection

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"unicode"

	"github.com/spf13/pflag"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/certfile"
	"chancery/internal/egress"
	"chancery/internal/exit"
	"chancery/internal/textfile"
)

// Credential is how a command authenticates. It uses the first of: a CLI key, a client certificate, Token, TokenFile.
type Credential struct {
	As         string `json:"officer,omitempty"`
	AsKey      string `json:"officer_key,omitempty"` // a path
	ClientCert string `json:"client_cert,omitempty"` // a path
	ClientKey  string `json:"client_key,omitempty"`  // a path
	Token      string `json:"token,omitempty"`
	TokenFile  string `json:"-"`
}

// BrowserTokenPrefix begins the token of a login that a person confirmed in the browser.
const BrowserTokenPrefix = "chl_"

// FromBrowser reports whether a person confirmed the credential in the browser.
func (c Credential) FromBrowser() bool { return strings.HasPrefix(c.Token, BrowserTokenPrefix) }

// Check refuses half of a pair.
func (c Credential) Check() error {
	if (c.ClientCert == "") != (c.ClientKey == "") {
		return exit.Errorf(exit.Usage, "--client-cert and --client-key must be used together")
	}
	if (c.As == "") != (c.AsKey == "") {
		return exit.Errorf(exit.Usage, "--officer and --officer-key must be used together")
	}
	return nil
}

// Target is a server and a credential for it. Flags fill it in part, and [Target.Resolve] does the rest.
type Target struct {
	Context  string // its name; after Resolve, only if the credential or the server is that context's
	Server   string
	Roots    string // a path; "": the system's roots
	RootsPEM []byte // in place of Roots, for a login that has stored nothing yet
	Credential

	Source string // what chose the server, for people; set once the target is resolved
	stored bool   // the credential comes from Context
}

// The variables. They are the same for all programs.
const (
	ContextVariable   = "CHANCERY_CONTEXT"
	ServerVariable    = "CHANCERY_URL"
	TokenVariable     = "CHANCERY_TOKEN"
	TokenFileVariable = "CHANCERY_TOKEN_FILE"
	rootsVariable     = "CHANCERY_ROOT"
)

// LoggingIn is the Source of a target whose credential is being stored or removed.
const LoggingIn = "login"

// Flags adds the flags that all programs have.
func (t *Target) Flags(f *pflag.FlagSet) {
	f.StringVar(&t.Context, "context", "", "`NAME` of a stored login (CHANCERY_CONTEXT); default: the current one")
	f.StringVar(&t.Server, "server", "", "`URL` of the server, such as https://ca.example (CHANCERY_URL)")
	f.StringVar(&t.Roots, "roots", "", "PEM `FILE` of the trusted roots (CHANCERY_ROOT); default: the context's, or the system's")
	f.StringVar(&t.TokenFile, "token-file", "", "`FILE` that holds an API token (CHANCERY_TOKEN_FILE, or CHANCERY_TOKEN)")
	f.StringVar(&t.ClientCert, "client-cert", "", "PEM `FILE` of a client certificate and chain, for listen.admin (CHANCERY_CLIENT_CERT)")
	f.StringVar(&t.ClientKey, "client-key", "", "PEM `FILE` of the client certificate's private key (CHANCERY_CLIENT_KEY)")
	cmdline.MarkConnection(f, "context", "server", "roots", "token-file", "client-cert", "client-key")
}

// Named reports whether a flag or CHANCERY_CONTEXT names the server.
func (t *Target) Named() bool {
	return t.Server != "" || t.Context != "" || os.Getenv(ContextVariable) != ""
}

// Options says where [Target.Resolve] looks for a credential.
type Options struct {
	// Vouched says that the command can authenticate without a [Credential], so that no context is asked for one.
	Vouched bool
	// MixVariables says that each variable stands in for its flag. Otherwise any credential in the flags hides all variables.
	MixVariables bool
}

// ErrNoServer is the error of [Target.Resolve] if nothing names a server.
var ErrNoServer = errors.New("you are not logged in")

// Resolve fills in what the flags left open. A context that is asked for by name is not mixed with variables, which may be
// meant for another server. The credential of a context is used only together with its server and its roots.
func (t *Target) Resolve(o Options) error {
	if t.Source != "" {
		return nil
	}
	if t.Server != "" && t.Context != "" {
		return exit.Errorf(exit.Usage, "--context and --server both name a server; give one of them")
	}

	found := *t
	if err := found.find(o); err != nil {
		return err
	}
	if err := found.Check(); err != nil {
		return err
	}

	*t = found
	return nil
}

func (t *Target) find(o Options) error {
	if name := cmp.Or(t.Context, os.Getenv(ContextVariable)); t.Server == "" && name != "" {
		stored, err := Load(name)
		if err != nil {
			return err
		}
		t.use(stored, false)
		return nil
	}

	flagRoots := t.Roots
	t.readVariables(o)
	stored, err := t.findContext(t.Credential == Credential{} && !o.Vouched)
	if err != nil || stored == nil {
		return err
	}

	if t.Credential == (Credential{}) && !o.Vouched {
		t.Roots = flagRoots
	}

	t.use(stored, o.Vouched)
	return nil
}

// findContext returns the context of the server that is named, or else the current one. It may be nil.
func (t *Target) findContext(needsCredential bool) (*Context, error) {
	if t.Server == "" {
		current, err := Current()
		if err == nil && current == nil {
			err = exit.Errorf(exit.Config, "%w; run: %s login https://HOST --fingerprint SHA256", ErrNoServer, cmdline.Name())
		}
		return current, err
	}

	if needsCredential {
		return ForServer(t.Server)
	}
	if t.Roots != "" {
		return nil, nil
	}

	found, _ := ForServer(t.Server) // without one, the system's roots apply
	return found, nil
}

func (t *Target) readVariables(o Options) {
	switch {
	case t.Server != "":
		t.Source = "--server"
	case os.Getenv(ServerVariable) != "":
		t.Server = os.Getenv(ServerVariable)
		t.Source = ServerVariable
	}

	t.Roots = cmp.Or(t.Roots, os.Getenv(rootsVariable))
	if !o.MixVariables && (o.Vouched || t.Credential != Credential{}) {
		return
	}

	t.Token = cmp.Or(t.Token, os.Getenv(TokenVariable))
	t.TokenFile = cmp.Or(t.TokenFile, os.Getenv(TokenFileVariable))
	t.ClientCert = cmp.Or(t.ClientCert, os.Getenv("CHANCERY_CLIENT_CERT"))
	t.ClientKey = cmp.Or(t.ClientKey, os.Getenv("CHANCERY_CLIENT_KEY"))
}

func (t *Target) use(c *Context, vouched bool) {
	t.Context = c.Name
	t.Source = "context " + c.Name
	t.Roots = cmp.Or(t.Roots, c.RootsFile())
	if t.Credential == (Credential{}) && !vouched {
		t.Server = c.Server
		t.Credential = c.Credential
		t.stored = true
	}
	t.Server = cmp.Or(t.Server, c.Server)
}

// TrustedRoots returns the file of roots for a command that needs no server, or "" for the system's roots.
func (t *Target) TrustedRoots() (string, error) {
	if t.Roots != "" {
		return t.Roots, nil
	}
	found := Target{Context: t.Context, Server: t.Server}
	err := found.find(Options{Vouched: true})
	if errors.Is(err, ErrNoServer) {
		err = nil
	}
	return found.Roots, err
}

// NoCredential is the error for a resolved target that has none.
func (t *Target) NoCredential() error {
	return exit.Errorf(exit.Usage, "you are not logged in to %s; run: %s login %[1]s --fingerprint SHA256, or give --token-file",
		t.Server, cmdline.Name())
}

// Unauthorized adds to the error for a credential that the server refuses where it came from, and the remedy for a stored credential.
func (t *Target) Unauthorized(err error) error {
	origin := t.origin()
	switch {
	case origin == "":
		return err
	case t.stored && t.FromBrowser():
		return fmt.Errorf("%w; the credential came from %s; log in again: %s login --context %s", err, origin, cmdline.Name(), t.Context)
	case t.stored && t.Token != "":
		return fmt.Errorf("%w; the credential came from %s; store a valid token: %s login --context %s --token-file FILE",
			err, origin, cmdline.Name(), t.Context)
	}

	return fmt.Errorf("%w; the credential came from %s", err, origin)
}

// origin names the flag, variable, folder or context that gave the credential, or returns "".
func (t *Target) origin() string {
	either := func(value, variable, flag string) string {
		if value == os.Getenv(variable) {
			return variable
		}
		return flag
	}

	switch {
	case t.stored:
		return "the context " + t.Context
	case t.Source == LoggingIn:
		return ""
	case t.As != "":
		return "--officer-key"
	case t.ClientCert != "":
		return either(t.ClientCert, "CHANCERY_CLIENT_CERT", "--client-cert")
	case t.Token != "":
		return either(t.Token, TokenVariable, "--token")
	case t.TokenFile != "":
		return either(t.TokenFile, TokenFileVariable, "the file "+t.TokenFile)
	}

	return ""
}

// Bearer returns the API token, or "" if there is none. It is read each time, so that a program that keeps running gets the next token.
func (t *Target) Bearer() (string, error) {
	switch {
	case t.As != "" || t.ClientCert != "":
		return "", nil
	case t.stored:
		now, err := Load(t.Context)
		if err == nil && now.Server != t.Server {
			err = fmt.Errorf("the context %s is now for another server", t.Context)
		}
		if err != nil {
			return "", exit.With(exit.Auth, err)
		}
		return now.Token, nil
	case t.Token != "":
		return ParseToken([]byte(t.Token))
	case t.TokenFile == "":
		return "", nil
	case t.TokenFile == "-":
		return "", exit.Errorf(exit.Usage, "only login reads a token from standard input; log in, or set CHANCERY_TOKEN")
	}

	text, err := ReadFile(t.TokenFile)
	if err != nil && cmdline.HasToken(t.TokenFile) {
		return "", exit.Errorf(exit.Auth, "API token: --token-file and %s take the name of a file; put the token itself in %s",
			TokenFileVariable, TokenVariable)
	}
	if err != nil {
		return "", exit.Errorf(exit.Auth, "API token: %w", err)
	}

	return ParseToken(text)
}

// ParseToken returns the token in a text, as any editor or shell writes it.
func ParseToken(text []byte) (string, error) {
	token := strings.TrimSpace(string(textfile.Text(text)))
	if token == "" {
		return "", exit.Errorf(exit.Auth, "API token: it is empty")
	}
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r >= unicode.MaxASCII }) {
		return "", exit.Errorf(exit.Auth, "API token: it must be one word on one line, such as chy_…")
	}
	return token, nil
}

// maxFile bounds a token or a list of roots, in bytes.
const maxFile = 4 << 20

// ReadFile reads a token or a list of roots.
func ReadFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if len(text) > maxFile {
		return nil, fmt.Errorf("%s is larger than %d MiB, the limit for this kind of file", path, maxFile>>20)
	}
	return text, err
}

// Pool reads the roots that the command trusts; nil stands for the system's roots.
func (t *Target) Pool() (*x509.CertPool, error) {
	text := t.RootsPEM
	if text == nil && t.Roots == "" {
		return nil, nil
	}

	if text == nil {
		var err error
		if text, err = ReadFile(t.Roots); err != nil {
			return nil, fmt.Errorf("trusted roots: %w", err)
		}
	}

	pool := certfile.Pool(text)
	if pool == nil {
		return nil, fmt.Errorf("trusted roots: %s holds no PEM certificate", t.Roots)
	}

	return pool, nil
}

// Transport trusts the roots, and presents the client certificate if there is one.
func (t *Target) Transport() (http.RoundTripper, error) {
	pool, err := t.Pool()
	if err != nil {
		return nil, err
	}

	if t.ClientCert == "" {
		return egress.Command{Roots: pool}.Transport(), nil
	}

	load := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { // reloaded for each connection, as it may be renewed
		pair, err := certfile.LoadKeyPair(t.ClientCert, t.ClientKey)
		return &pair, err
	}
	if _, err := load(nil); err != nil {
		return nil, exit.Errorf(exit.Auth, "client certificate: %w", err)
	}
	return egress.Command{Roots: pool, Certificate: load}.Transport(), nil
}

// ParseServer returns the one spelling of a server's URL. It accepts a bare host, and the address of a console page.
func ParseServer(text string) (string, error) {
	text = strings.TrimSpace(text)
	full := text
	if !strings.Contains(text, "://") {
		full = "https://" + text
	}

	u, err := url.Parse(full)
	if err != nil {
		return "", exit.Errorf(exit.Usage, "%.200q is not the URL of a server, such as https://ca.example", text)
	}
	if u.Scheme != "https" {
		return "", exit.Errorf(exit.Usage, "%.200q must begin with https://, like the address of the console", text)
	}

	host := strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(u.Host), ":443"), ":")
	page := strings.HasPrefix(u.Path+"/", "/console/")
	more := u.User != nil || !page && (strings.Trim(u.Path, "/") != "" || u.RawQuery != "")
	if more || !hostPattern.MatchString(host) || strings.HasSuffix(host, ":443") {
		return "", exit.Errorf(exit.Usage, "the URL of a server has a host and a port only, such as https://ca.example:8443")
	}

	return "https://" + host, nil
}

// CredentialVariable names a variable that is set and comes before the credential of the current context, or returns "".
func CredentialVariable() string {
	for _, name := range []string{"CHANCERY_CLIENT_CERT", TokenVariable, TokenFileVariable} {
		if os.Getenv(name) != "" {
			return name
		}
	}
	return ""
}

// Package fakeaws stands in for a bucket, and for the services from which a program on AWS gets the credentials of a role.
//
// No test uses Amazon's own services, and the fixed address at which ECS provides a task's credentials has not been tried.
package fakeaws

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	_ "chancery/test/kit/nocloud" // it turns the real metadata service off
)

// Key is a set of credentials.
type Key struct {
	ID, Secret string
	Token      string // of the session
	Expires    time.Time
}

// Account is an account with one bucket, whose services all listen on this machine.
type Account struct {
	URL string

	t        testing.TB
	mu       sync.Mutex
	lifetime time.Duration
	keys     map[string]*Key
	objects  map[string][]byte
	last     http.Header
}

// New starts the services. It removes AWS's variables for the test, and hides the shared files.
func New(t testing.TB) *Account {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}

	a := Start(t)
	a.set(a.Variables())
	return a
}

// Start starts the services for another process, which needs [Account.Variables].
func Start(t testing.TB) *Account {
	a := &Account{t: t, lifetime: time.Hour, keys: map[string]*Key{}, objects: map[string][]byte{}}
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	a.URL = server.URL
	return a
}

// Variables leave a program without credentials, and without an address of AWS that is not the stand-in's.
func (a *Account) Variables() []string {
	return []string{
		"AWS_EC2_METADATA_DISABLED=true", "AWS_EC2_METADATA_SERVICE_ENDPOINT=" + a.URL, "AWS_ENDPOINT_URL_STS=" + a.URL,
		"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull,
	}
}

func (a *Account) set(variables []string) {
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		a.t.Setenv(name, value)
	}
}

// Write puts text into a new file, and returns its path.
func (a *Account) Write(text string) string {
	path := filepath.Join(a.t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		a.t.Fatal(err)
	}
	return path
}

// SetLifetime sets how long the next temporary credentials last.
func (a *Account) SetLifetime(d time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lifetime = d
}

// NewUserKey returns the access key of a user, which has no session token.
func (a *Account) NewUserKey() Key {
	key := a.NewKey()
	key.Token = ""

	a.mu.Lock()
	defer a.mu.Unlock()
	a.keys[key.ID] = &key
	return key
}

// NewKey returns new temporary credentials.
func (a *Account) NewKey() Key {
	a.mu.Lock()
	defer a.mu.Unlock()

	n := len(a.keys)
	key := Key{fmt.Sprint("ASIA", n), fmt.Sprint("secret-", n), fmt.Sprint("session-", n), time.Now().Add(a.lifetime).UTC()}
	a.keys[key.ID] = &key
	return key
}

// Issued returns how many credentials have been handed out.
func (a *Account) Issued() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.keys)
}

// Expire ends all credentials that have been handed out.
func (a *Account) Expire() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, key := range a.keys {
		key.Expires = time.Time{}
	}
}

// The proofs that the services ask for, and the paths at which they answer.
const (
	Role          = "arn:aws:iam::111122223333:role/ca"
	IdentityToken = "token-of-the-service-account"
	AgentPath     = "/v1/credentials"

	metadataToken = "token-of-the-metadata-service"
	rolesPath     = "/latest/meta-data/iam/security-credentials/"
)

// ServeHTTP answers for all services. The forms are those that aws-sdk-go-v2 reads in its packages credentials/ec2rolecreds,
// credentials/endpointcreds and service/sts.
func (a *Account) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	hasMetadataToken := r.Header.Get("X-Aws-Ec2-Metadata-Token") == metadataToken // as version 2 of the service requires
	switch path := r.URL.Path; {
	case path == "/latest/api/token" && r.Method == http.MethodPut:
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", r.Header.Get("X-Aws-Ec2-Metadata-Token-Ttl-Seconds"))
		fmt.Fprint(w, metadataToken)
	case path == rolesPath && hasMetadataToken:
		fmt.Fprint(w, "ca")
	case path == rolesPath+"ca" && hasMetadataToken, path == AgentPath && r.Header.Get("Authorization") == IdentityToken:
		key := a.NewKey()
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": %q, "SecretAccessKey": %q, "Token": %q, "Expiration": %q}`,
			key.ID, key.Secret, key.Token, key.Expires.Format(time.RFC3339))
	case strings.HasPrefix(path, "/latest/"), path == AgentPath:
		w.WriteHeader(http.StatusUnauthorized)
	case r.Method == http.MethodPost:
		a.assumeRole(w, r)
	default:
		a.serveObject(w, r)
	}
}

func (a *Account) assumeRole(w http.ResponseWriter, r *http.Request) {
	isTrusted := r.FormValue("RoleArn") == Role && r.FormValue("WebIdentityToken") == IdentityToken
	if r.FormValue("Action") != "AssumeRoleWithWebIdentity" || !isTrusted {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<ErrorResponse><Error><Code>AccessDenied</Code><Message>Not authorized</Message></Error></ErrorResponse>")
		return
	}

	key := a.NewKey()
	fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
		<AccessKeyId>%s</AccessKeyId><SecretAccessKey>%s</SecretAccessKey><SessionToken>%s</SessionToken><Expiration>%s</Expiration>
		</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
		key.ID, key.Secret, key.Token, key.Expires.Format(time.RFC3339))
}

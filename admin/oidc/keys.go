package oidc

import (
	"context"
	"crypto/x509"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/sync/singleflight"

	"chancery/audit"
	"chancery/internal/certfile"
	"chancery/internal/textfile"
)

// Trust specifies where the keys of an issuer of workload tokens come from. Without keys and keys_url, they are found through the
// issuer's metadata.
type Trust struct {
	// Issuer is the exact value of the tokens' claim iss. A jwt login with keys or keys_url can omit it, and then accepts only tokens
	// without iss, such as Nomad's by default.
	Issuer string `json:"issuer,omitzero"`

	// Keys lists public keys or certificates in PEM, or JWK sets (RFC 7517 §5). They are never refreshed, so add the next key before
	// the issuer uses it.
	Keys []string `json:"keys,omitzero"`

	// KeysURL is the https URL of a JWK set. Fetched keys are used for five minutes, and for a day while the issuer is unreachable.
	// For an issuer at a loopback or link-local address, add the address to the setting signing.allow_networks.
	KeysURL string `json:"keys_url,omitzero"`

	// Roots holds the PEM roots of the issuer's HTTPS servers, instead of the system's roots and this CA's roots.
	Roots string `json:"roots,omitzero"`

	// BearerFile is a file on each node with a token of the same issuer, for issuers such as Kubernetes that show their keys only to
	// authenticated clients.
	BearerFile string `json:"bearer_file,omitzero"`
}

// ErrNoIssuer is for a [Trust] that cannot do without the name of its issuer.
var ErrNoIssuer = errors.New("issuer is missing: write the claim iss of the tokens")

// Check checks what needs no network; loopback allows http on this machine.
func (t Trust) Check(loopback bool) error {
	// Without an issuer there is no metadata, and nothing by which [Issuer.bearer] could tell its token from another file.
	namesItsKeys := len(t.Keys) > 0 || t.KeysURL != ""
	if t.Issuer == "" && (!namesItsKeys || t.BearerFile != "") {
		return ErrNoIssuer
	}

	if t.Roots != "" {
		if _, err := certfile.Certificates([]byte(t.Roots)); err != nil {
			return fmt.Errorf("roots: %w", err)
		}
	}

	switch {
	case len(t.Keys) > 0 && t.KeysURL+t.Roots+t.BearerFile != "":
		return errors.New("with keys nothing is fetched; leave keys_url, roots and bearer_file out")
	case len(t.Keys) > 0:
		_, err := t.pastedKeys()
		return err
	case t.KeysURL == "":
		return checkIssuer(t.Issuer, loopback)
	}

	withoutQuery, _, _ := strings.Cut(t.KeysURL, "?")
	if checkIssuer(withoutQuery, loopback) != nil {
		return errors.New("keys_url must be an https URL")
	}

	return nil
}

func (t Trust) pastedKeys() (keys []jose.JSONWebKey, err error) {
	for i, text := range t.Keys {
		read := pemKeys
		text = strings.TrimSpace(string(textfile.Text([]byte(text))))
		if strings.HasPrefix(text, "{") {
			read = keySet
		}

		more, err := read([]byte(text))
		if err != nil {
			return nil, fmt.Errorf("keys[%d]: %w", i, err)
		}
		keys = append(keys, more...)
	}

	return keys, nil
}

var errNoKeys = errors.New("it must be public keys or certificates in PEM, or a JWK set of public keys")

func pemKeys(text []byte) (keys []jose.JSONWebKey, err error) {
	blocks, err := certfile.Blocks(text)
	hasBlocks := err == nil && len(blocks) > 0
	if !hasBlocks {
		return nil, errNoKeys
	}

	for _, b := range blocks {
		var key jose.JSONWebKey
		if cert, err := x509.ParseCertificate(b.Bytes); err == nil {
			key.Key = cert.PublicKey
		} else if key.Key, err = x509.ParsePKIXPublicKey(b.Bytes); err != nil {
			return nil, errNoKeys
		}
		keys = append(keys, key)
	}

	return keys, nil
}

// keySet skips keys of kinds that it does not know (RFC 7517 §5), and refuses a set with a secret.
func keySet(text []byte) (keys []jose.JSONWebKey, err error) {
	var set struct {
		Keys []jsontext.Value `json:"keys"`
	}
	if json.Unmarshal(text, &set) != nil {
		return nil, errNoKeys
	}

	for _, raw := range set.Keys {
		var key jose.JSONWebKey
		if key.UnmarshalJSON(raw) != nil || key.Use == "enc" {
			continue
		}
		if !key.IsPublic() {
			return nil, errNoKeys
		}
		keys = append(keys, key)
	}

	if keys == nil {
		return nil, errNoKeys
	}

	return keys, nil
}

// How long fetched keys are used.
const (
	freshFor   = 5 * time.Minute  // how long keys are used without asking again: a key that the issuer revokes stops working after that
	staleFor   = 24 * time.Hour   // while the issuer does not answer
	fetchPause = 10 * time.Second // between two fetches, as anyone can send a token with an unknown key
	patience   = time.Second      // of a caller that can do without the fetch in progress
)

// Issuer verifies the tokens of one issuer.
type Issuer struct {
	trust    Trust
	client   *http.Client
	loopback bool

	keys     atomic.Pointer[fetchedKeys] // never nil
	failure  atomic.Pointer[error]       // of the last fetch; nil: it succeeded
	fetching singleflight.Group
	tried    time.Time // only the fetch in progress uses it
}

type fetchedKeys struct {
	all []jose.JSONWebKey
	at  time.Time
}

// NewIssuer returns an issuer without contacting it. client makes an HTTP client that trusts some roots, or the usual ones if
// they are nil. client may itself be nil.
func NewIssuer(t Trust, client func(roots *x509.CertPool) *http.Client, loopback bool) (*Issuer, error) {
	if err := t.Check(loopback); err != nil {
		return nil, err
	}

	i := &Issuer{trust: t, loopback: loopback}
	var roots *x509.CertPool
	if t.Roots != "" {
		roots = certfile.Pool([]byte(t.Roots))
	}
	if client != nil {
		i.client = client(roots)
	}
	i.client = limitedClient(i.client)

	pasted, err := t.pastedKeys()
	if err != nil {
		return nil, err
	}
	i.keys.Store(&fetchedKeys{all: pasted})
	return i, nil
}

// ErrUnavailable means that an issuer's keys cannot be fetched.
var ErrUnavailable = errors.New("the keys of the token's issuer cannot be fetched")

// currentKeys fetches the keys if they are old, or if missed says that none of them fits a token. An issuer that hangs does not hold up
// callers for whom the old keys will do.
func (i *Issuer) currentKeys(ctx context.Context, now time.Time, missed bool) ([]jose.JSONWebKey, error) {
	have := i.keys.Load()
	age := now.Sub(have.at).Abs()
	pasted := len(i.trust.Keys) > 0
	stillGood := !missed && age <= freshFor
	if pasted || stillGood {
		return have.all, nil
	}

	// A caller who can fall back on the old keys waits only briefly. For the others the channel stays nil, and never fires.
	var withTimeout <-chan time.Time
	if age <= staleFor && !missed {
		withTimeout = time.After(patience)
	}

	// All callers share one fetch, so it must not end with the request that happened to start it.
	done := i.fetching.DoChan("", func() (any, error) {
		i.refresh(context.WithoutCancel(ctx), now)
		return nil, nil
	})
	select {
	case <-done:
	case <-withTimeout:
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}

	have = i.keys.Load()

	// An outage of the issuer is bridged with the old keys, but only for a limited time: it may have revoked one of them.
	if failure := i.failure.Load(); failure != nil && now.Sub(have.at).Abs() > staleFor {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, *failure)
	}

	return have.all, nil
}

func (i *Issuer) refresh(ctx context.Context, now time.Time) {
	// Anyone can send a token with an unknown key, and must not be able to flood the issuer through us.
	if now.Sub(i.tried).Abs() <= fetchPause {
		return
	}

	i.tried = now
	keys, err := i.fetch(ctx)
	if err != nil {
		i.failure.Store(&err)
		return
	}
	i.keys.Store(&fetchedKeys{all: keys, at: now})
	i.failure.Store(nil)
}

// Failure returns why the last fetch failed, or nil. It starts a fetch if one is due, and waits for the fetch only briefly.
func (i *Issuer) Failure(ctx context.Context, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	// The call is made only for the fetch, which stores its failure.
	_, _ = i.currentKeys(ctx, now, false)
	if failure := i.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

// fetch takes keys only from where the trust or the issuer's metadata says (OpenID Connect Discovery 1.0 §4), whatever a token names.
func (i *Issuer) fetch(ctx context.Context) ([]jose.JSONWebKey, error) {
	metadata := struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}{i.trust.Issuer, i.trust.KeysURL}
	if metadata.Keys == "" {
		text, err := i.get(ctx, strings.TrimSuffix(i.trust.Issuer, "/")+"/.well-known/openid-configuration")
		if err != nil {
			return nil, err
		}

		// The metadata must itself name the issuer that we asked for, so the preset value is cleared.
		metadata.Issuer = ""
		if json.Unmarshal(text, &metadata) != nil || metadata.Issuer != i.trust.Issuer {
			return nil, fmt.Errorf("its metadata names the issuer %q", audit.Text(metadata.Issuer, 200))
		}
		if err := requireHTTPS(metadata.Keys, i.loopback); err != nil {
			return nil, err
		}
	}

	text, err := i.get(ctx, metadata.Keys)
	if err != nil {
		return nil, err
	}
	keys, err := keySet(text)
	if err != nil {
		return nil, fmt.Errorf("%s is not a JWK set of public keys", audit.Text(metadata.Keys, 200))
	}

	return keys, nil
}

func (i *Issuer) get(ctx context.Context, url string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}

	if i.trust.BearerFile != "" {
		bearer, err := i.bearer()
		if err != nil {
			return nil, err
		}
		r.Header.Set("Authorization", "Bearer "+bearer)
	}

	answer, err := i.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()

	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers with the status %d", audit.Text(url, 200), answer.StatusCode)
	}

	return io.ReadAll(answer.Body)
}

// bearer reads the file each time, as Kubernetes replaces it. It must hold a token of this issuer, or a policy could have any file of the
// server sent elsewhere, such as a PIN.
func (i *Issuer) bearer() (string, error) {
	name := i.trust.BearerFile
	errFile := fmt.Errorf("bearer_file %s is not a readable file with a token of %s", name, i.trust.Issuer)
	info, err := os.Stat(name)
	if err != nil {
		return "", errFile
	}
	if !info.Mode().IsRegular() || info.Size() > maxToken {
		return "", errFile
	}

	text, err := os.ReadFile(name)
	if err != nil {
		return "", errFile
	}

	token := strings.TrimSpace(string(text))
	if issuer, _ := IssuerOf(token); issuer == "" || issuer != i.trust.Issuer {
		return "", errFile
	}

	return token, nil
}

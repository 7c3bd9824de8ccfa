package oidc_test

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"chancery/admin/oidc"
	"chancery/test/fake/idp"
	"chancery/test/kit/expect"
)

// slowKeys serves one key, and takes longer than a caller waits who can do without it.
type slowKeys struct {
	id          string
	key         *ecdsa.PrivateKey
	unavailable bool
}

func (s *slowKeys) RoundTrip(*http.Request) (*http.Response, error) {
	time.Sleep(3 * time.Second)
	if s.unavailable {
		return nil, errors.New("no route")
	}

	w := httptest.NewRecorder()
	if err := json.MarshalWrite(w, jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: s.key.Public(), KeyID: s.id}}}); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func TestANewKeyIDMakesTheKeysBeFetched(t *testing.T) {
	cluster := idp.New(t)
	cluster.Now = time.Time{}

	synctest.Test(t, func(t *testing.T) {
		served := &slowKeys{id: "monday", key: cluster.Key}
		client := func(*x509.CertPool) *http.Client { return &http.Client{Transport: served} }
		issuer, err := oidc.NewIssuer(oidc.Trust{Issuer: cluster.URL, KeysURL: "https://keys.example/keys"}, client, false)
		if err != nil {
			t.Fatal(err)
		}

		// Each token comes while the fetched keys still count as fresh.
		verifyLater := func(id string) error {
			time.Sleep(11 * time.Second)
			cluster.Header = map[string]any{"kid": id}
			_, err := issuer.Verify(t.Context(), cluster.Token(), time.Now())
			return err
		}
		expect.ErrorIs(t, "the first key", verifyLater("monday"), nil)

		cluster.Key = cluster.Other
		*served = slowKeys{id: "tuesday", key: cluster.Key}
		expect.ErrorIs(t, "the first token of the next key", verifyLater("tuesday"), nil)
		expect.ErrorIs(t, "a key that the issuer does not have", verifyLater("wednesday"), oidc.ErrNoKeyFits)

		served.unavailable = true
		expect.ErrorIs(t, "an unknown key while the issuer is unavailable", verifyLater("wednesday"), oidc.ErrUnavailable)
		expect.ErrorIs(t, "a known key while the issuer is unavailable", verifyLater("tuesday"), nil)
	})
}

func TestTrustNeedsAnIssuerAndReadableKeys(t *testing.T) {
	const issuer = "https://idp.example"
	const notAKey = "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n"

	for name, c := range map[string]struct {
		trust  oidc.Trust
		reason string
	}{
		"nothing":   {oidc.Trust{}, "issuer is missing"},
		"roots":     {oidc.Trust{Issuer: issuer, Roots: "x"}, "roots: "},
		"empty key": {oidc.Trust{Issuer: issuer, Keys: []string{""}}, "keys[0]: it must be public keys"},
		"not a key": {oidc.Trust{Issuer: issuer, Keys: []string{notAKey}}, "keys[0]: it must be public keys"},
	} {
		expect.Error(t, name, c.trust.Check(false), c.reason)
	}
}

// servedBy returns an issuer whose requests go to a handler in memory.
func servedBy(trust oidc.Trust, handler http.HandlerFunc) *oidc.Issuer {
	client := func(*x509.CertPool) *http.Client { return &http.Client{Transport: &inMemory{provider: handler}} }
	return must(oidc.NewIssuer(trust, client, false))
}

// failureOf calls Failure on a fake clock, so that its time limit never cuts a fetch short.
func failureOf(t *testing.T, issuer *oidc.Issuer, at time.Time) (err error) {
	synctest.Test(t, func(t *testing.T) { err = issuer.Failure(t.Context(), at) })
	return err
}

func TestFailureSaysWhyKeysCannotBeFetchedUntilTheyCan(t *testing.T) {
	const metadata = `{"issuer":"https://idp.example","jwks_uri":"%s://idp.example/keys"}`
	keys := string(must(json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: idp.New(t).Key.Public()}}})))

	var scheme, served string
	issuer := servedBy(oidc.Trust{Issuer: "https://idp.example"}, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/keys":
			fmt.Fprintf(w, metadata, scheme)
		case served == "":
			w.WriteHeader(http.StatusNotFound)
		default:
			fmt.Fprint(w, served)
		}
	})

	for minute, step := range []struct{ scheme, served, reason string }{
		{"http", keys, "which is not https"},
		{"https", "", "answers with the status 404"},
		{"https", "{}", "is not a JWK set"},
		{"https", keys, ""},
	} {
		scheme = step.scheme
		served = step.served
		expect.Outcome(t, "Failure", failureOf(t, issuer, now.Add(time.Duration(minute)*time.Minute)), step.reason)
	}
}

func TestBearerFileIsSentOnlyIfItHasATokenOfTheIssuer(t *testing.T) {
	tokenOf := func(issuer string) string { return "e30." + idp.B64(fmt.Appendf(nil, `{"iss":%q}`, issuer)) + ".AA" }
	own := tokenOf("https://idp.example")
	padded := func(size int) string { return own + strings.Repeat("\n", size-len(own)) }

	for name, c := range map[string]struct{ content, sent, reason string }{
		"largest":      {padded(16 << 10), "Bearer " + own, "the status 418"},
		"too large":    {padded(16<<10 + 1), "", "is not a readable file"},
		"other issuer": {tokenOf("https://other.example"), "", "is not a readable file"},
		"missing":      {"", "", "is not a readable file"},
	} {
		trust := oidc.Trust{Issuer: "https://idp.example", BearerFile: filepath.Join(t.TempDir(), "token")}
		if c.content != "" {
			expect.Outcome(t, "writing the file", os.WriteFile(trust.BearerFile, []byte(c.content), 0o600), "")
		}

		var sent string
		issuer := servedBy(trust, func(w http.ResponseWriter, r *http.Request) {
			sent = r.Header.Get("Authorization")
			w.WriteHeader(http.StatusTeapot)
		})
		expect.Error(t, name, failureOf(t, issuer, now), c.reason)
		expect.Equal(t, name+": the header", sent, c.sent)
	}
}

func TestCallerWaitsForASlowIssuerOnlyWhenItsKeysAreOverADayOld(t *testing.T) {
	cluster := idp.New(t)
	cluster.Claims = map[string]any{"exp": now.AddDate(1, 0, 0).Unix()}
	token := cluster.Token()

	for age, waits := range map[time.Duration]bool{24 * time.Hour: false, 24*time.Hour + 1: true} {
		synctest.Test(t, func(t *testing.T) {
			client := func(*x509.CertPool) *http.Client {
				return &http.Client{Transport: &slowKeys{id: "k1", key: cluster.Key}}
			}
			issuer := must(oidc.NewIssuer(oidc.Trust{Issuer: cluster.URL, KeysURL: "https://127.0.0.1/keys"}, client, true))
			must(issuer.Verify(t.Context(), token, now))

			start := time.Now()
			must(issuer.Verify(t.Context(), token, now.Add(age)))
			expect.Equal(t, "whether the caller waits after "+age.String(), time.Since(start) == 3*time.Second, waits)

			synctest.Sleep(3 * time.Second) // the fetch ends
		})
	}
}

package oidc_test

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/json/v2"
	"errors"
	"net/http"
	"net/http/httptest"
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

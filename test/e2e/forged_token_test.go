package e2e

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// This CA lacks the key aws-access, as every new one does, so the secret of its short tokens is in the database.
func TestTheDatabasesSecretMakesNoToken(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	s := site.NewKMS(t, "", "")
	web := s.Client()
	child := writeVault(web, s.URL(""), s.Token(), "auth/token/create", members{})
	s.Check(child.failure())

	// Only a copy from before the protection has this secret in clear.
	db := s.OpenAsNode()
	defer db.Close()
	secret, err := db.Setting(t.Context(), "workload-secret")
	s.Check(err)
	sign := func(content []byte) string {
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte("chancery/pass/v2\n"))
		mac.Write(content)
		return "chw_" + base64.RawURLEncoding.EncodeToString(append(mac.Sum(nil), content...))
	}

	genuine := must1(base64.RawURLEncoding.DecodeString(strings.TrimPrefix(child.Auth.Token, "chw_")))[sha256.Size:]
	if status, err := s.API(web, sign(genuine), "GET", "/api/v1/whoami", nil, new(struct{})); status != http.StatusOK {
		t.Fatalf("the real token, signed again with the database's secret: %d %v, want 200", status, err)
	}

	// The nonce is the one part of a token that neither a row nor a guess gives.
	forged := regexp.MustCompile(`"u":"\w+"`).ReplaceAll(genuine, []byte(`"u":"GUESS"`))
	status, err := s.API(web, sign(forged), "GET", "/api/v1/whoami", nil, new(struct{}))
	if status != http.StatusUnauthorized || !strings.Contains(err.Error(), "not issued by this CA") {
		t.Errorf("a token with another nonce: %d %v, want 401 as not issued by this CA", status, err)
	}
}

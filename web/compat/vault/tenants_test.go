package vault_test

import (
	"crypto/ed25519"
	"encoding/base64"
	"net/http/httptest"
	"strings"
	"testing"

	"chancery/test/kit/kmstest"
	"chancery/web/compat/vault"
)

func TestATenantKeyIsCreatedOnFirstUseAndGoneWhenDeleted(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("customers"))
	c.SetPolicies(kmstest.Policy("customers", `{"vendor_backup": true, "openers": ["machine:*"], "aliases": ["All", "prod/All"],
		"family": {"names": ["t-*"], "creators": ["machine:app"]}}`))
	sealed := c.write("encrypt/t-1", `{"batch_input": [{"plaintext": "aGk="}]}`).Text("data.batch_results.0.ciphertext")
	c.write("encrypt/other", `{"plaintext": "aGk="}`).Is(404, failure)
	if says := c.write("keys/prod/x", "").Is(400, failure).Text("errors.0"); !strings.Contains(says, "slash") {
		t.Errorf("a name with a slash: %s", says)
	}
	c.write("keys/t-1/trim", "").Is(403, failure)
	c.write("keys/t-2", `{"type": "ecdsa-p256"}`).Is(400, failure)
	c.write("keys/t-2", `{"auto_rotate_period": "1h"}`).Is(400, failure)
	c.write("keys/t-2", `{"derived": true, "auto_rotate_period": "30d"}`).Has(200, "data.auto_rotate_period", 2592000.0)
	c.write("encrypt/t-2", `{"plaintext": "aGk="}`).Is(400, failure)
	c.read("transit/keys").Is(200, `{"data": {"keys": ["All", "customers", "t-1", "t-2"]}}`)

	c.send("DELETE", "transit/keys/t-1", "").Is(400, failure)
	c.write("keys/t-1/config", `{"deletion_allowed": true}`).Has(200, "data.deletion_allowed", true)
	r, w := httptest.NewRequest("DELETE", vault.Prefix+"transit/keys/t-1", nil), httptest.NewRecorder()
	r.Header.Set("X-Vault-Token", c.token)
	vault.Handler(c.Backend).ServeHTTP(w, r)
	if w.Code != 204 || w.Body.Len() > 0 {
		t.Fatalf("deleting gives %d %s", w.Code, w.Body)
	}
	c.read("transit/keys/t-1").Is(404, failure)
	c.write("keys/t-1", "").Has(200, "data.deletion_allowed", false)
	c.write("decrypt/t-1", `{"ciphertext": %q}`, sealed).Is(400, failure)
}

func TestABatchFailsInPart(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	const (
		items   = `"batch_input": [{"plaintext": "?", "reference": "bad"}, {"plaintext": "aGk="}]`
		results = `{"data": {"batch_results": [{"error": "*", "reference": "bad"},
			{"ciphertext": "*", "key_version": 1, "reference": ""}]}}`
	)

	c.write("encrypt/orders", `{`+items+`}`).Is(400, results)
	c.write("encrypt/orders", `{"partial_failure_response_code": 207, `+items+`}`).Is(207, results)
	c.write("encrypt/orders", `{"partial_failure_response_code": 99, `+items+`}`).Is(400, failure)
	c.write("encrypt/orders", `{"partial_failure_response_code": 207, "batch_input": [{}]}`).
		Is(400, `{"data": {"batch_results": [{"error": "*", "reference": ""}]}}`)
	c.write("hmac/orders", `{"batch_input": [{}, {"input": ""}]}`).
		Is(200, `{"data": {"batch_results": [{"error": "*", "reference": ""}, {"hmac": "*", "reference": ""}]}}`)

	c.token = "writer"
	sealed := c.write("encrypt/orders", `{"plaintext": "aGk="}`).Text("data.ciphertext")
	c.write("decrypt/orders", `{"partial_failure_response_code": 207, "batch_input": [{"ciphertext": %q}]}`, sealed).Is(403, failure)
}

func TestEd25519(t *testing.T) {
	key := kmstest.DigestKey("tokens")
	key.Algorithm = "Ed25519"
	c := newClient(t, key)
	message := strings.Repeat("m", 32<<10)
	input := base64.StdEncoding.EncodeToString([]byte(message))
	written := c.write("sign/tokens", `{"input": %q}`, input).Text("data.signature")
	signature, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(written, "vault:v1:"))
	if err != nil || !ed25519.Verify(c.read("transit/keys/tokens").Bytes("data.keys.1.public_key"), []byte(message), signature) {
		t.Errorf("%s does not verify: %v", written, err)
	}

	c.write("verify/tokens", `{"input": %q, "signature": %q}`, input, written).Is(200, `{"data": {"valid": true}}`)
	c.write("sign/tokens", `{"input": "AAAA%s"}`, input).Is(400, failure)
	c.write("sign/tokens", `{"input": "aGk=", "signature_context": "aGk="}`).Is(400, failure)
	c.write("sign/tokens", `{"input": "aGk=", "context": "aGk="}`).Is(400, failure)
	c.write("sign/tokens", `{"input": "aGk=", "context": ""}`).Has(200, "data.key_version", 1.0)
}

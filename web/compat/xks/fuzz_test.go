package xks_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"chancery/admin/policy"
	"chancery/kms"
	"chancery/test/kit/kmstest"
	"chancery/web/compat/xks"
)

// No body makes the proxy fail in itself, and none that it has not sealed is decrypted.
func FuzzBody(f *testing.F) {
	const caller = `"requestMetadata": {"kmsRequestId": "1", "kmsOperation": "Test", "awsPrincipalArn": "arn:a", "kmsKeyArn": "arn:k"},
		"encryptionAlgorithm": "AES_GCM", `
	f.Add(`{` + caller + `"plaintext": "aGk=", "additionalAuthenticatedData": "YQ==", "ciphertextDataIntegrityValueAlgorithm": "SHA_256"}`)
	f.Add(`{` + caller + `"ciphertext": "aGk=", "authenticationTag": "AAAAAAAAAAAAAAAAAAAAAA==", "initializationVector": "AAAAAAAAAAAAAAAA",
		"ciphertextMetadata": "AQABAAAAAAAAAAA="}`)

	g := kmstest.NewGateway(f, kmstest.EncryptionKey("orders"))
	g.SetPolicies(kmstest.Policy("orders", `{"vendor_backup": true}`),
		policy.Document{Kind: kms.StoreKind, Name: "aws", JSON: []byte(`{"keys": ["orders"], "machines": ["app"]}`)})
	handler := xks.Handler(g.Backend, members)

	f.Fuzz(func(t *testing.T, body string) {
		for _, operation := range []string{"metadata", "encrypt", "decrypt"} {
			r := httptest.NewRequest(http.MethodPost, kms.StorePath("aws")+"/keys/orders/"+operation, strings.NewReader(body))
			kmstest.SignV4(t, r, body, "app", "kms-xks-proxy")
			answer := httptest.NewRecorder()
			handler.ServeHTTP(answer, r)

			decrypted := operation == "decrypt" && answer.Code == http.StatusOK
			if decrypted || answer.Code == http.StatusInternalServerError {
				t.Errorf("%s answers %q with %d: %s", operation, body, answer.Code, answer.Body)
			}
		}
	})
}

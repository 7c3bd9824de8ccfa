package xks_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"chancery/admin/policy"
	"chancery/hsmstore"
	"chancery/hsmstore/worker"
	"chancery/kms"
	"chancery/test/kit/kmstest"
	"chancery/test/kit/tier"
	"chancery/web/compat/xks"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	os.Exit(m.Run())
}

// client is AWS in front of the key store "aws", which has the key "orders" but not "other".
type client struct {
	*kmstest.Gateway
	t                                *testing.T
	serviceAccount, store, principal string
}

func newClient(t *testing.T) *client {
	t.Parallel()
	g := kmstest.NewGateway(t, kmstest.EncryptionKey("orders"), kmstest.EncryptionKey("other"))
	g.SetPolicies(kmstest.Policy("orders", `{"vendor_backup": true}`), policy.Document{Kind: kms.StoreKind, Name: "aws",
		JSON: []byte(`{"keys": ["orders"], "machines": ["app", "writer"], "principals": ["arn:allowed"]}`)})
	return &client{g, t, "app", "aws", "arn:allowed"}
}

func members() []hsmstore.HSMStatus {
	return []hsmstore.HSMStatus{
		{Name: "a", Role: hsmstore.RoleAll, State: hsmstore.Up, Model: "SoftHSM"}, {Name: "b", Role: hsmstore.RoleAll},
		{Name: "c", Role: hsmstore.RoleOffline},
	}
}

// post sends the metadata of a request, and the members that follow it.
func (c *client) post(path, format string, args ...any) kmstest.Answer {
	c.t.Helper()
	body := fmt.Sprintf(`{"requestMetadata": {"kmsRequestId": "1", "kmsOperation": "Test", "awsPrincipalArn": %q, "kmsKeyArn": "arn:key"},
		"encryptionAlgorithm": "AES_GCM"%s}`, c.principal, fmt.Sprintf(format, args...))
	r := httptest.NewRequest(http.MethodPost, kms.StorePath(c.store)+path, strings.NewReader(body))
	kmstest.SignV4(c.t, r, body, c.serviceAccount, "kms-xks-proxy")
	return kmstest.Serve(c.t, xks.Handler(c.Backend, members), r)
}

func (c *client) decrypt(sealed kmstest.Answer, aad string) kmstest.Answer {
	c.t.Helper()
	return c.post("/keys/orders/decrypt",
		`, "ciphertext": %q, "authenticationTag": %q, "initializationVector": %q, "ciphertextMetadata": %q,
		"additionalAuthenticatedData": %q`,
		sealed.Text("ciphertext"), sealed.Text("authenticationTag"), sealed.Text("initializationVector"),
		sealed.Text("ciphertextMetadata"), aad)
}

const (
	failure = `{"errorName": "%sException", "errorMessage": "*"}`
	pieces  = `"ciphertext": "*", "authenticationTag": "*", "initializationVector": "*", "ciphertextMetadata": "*"`
)

func TestEncryptAndDecrypt(t *testing.T) {
	tier.Real(t)
	c := newClient(t)
	sealed := c.post("/keys/orders/encrypt", `, "plaintext": "aGk=", "additionalAuthenticatedData": "YQ=="`).Is(200, `{`+pieces+`}`)
	c.decrypt(sealed, "YQ==").Is(200, `{"plaintext": "aGk="}`)
	c.decrypt(sealed, "Yg==").Is(400, failure, "InvalidCiphertext")
	c.serviceAccount = "writer"
	c.decrypt(sealed, "YQ==").Is(400, failure, "InvalidKeyUsage")
}

func TestIntegrityValueCoversAllPieces(t *testing.T) {
	sealed := newClient(t).post("/keys/orders/encrypt",
		`, "plaintext": "aGk=", "additionalAuthenticatedData": "YQ==", "ciphertextDataIntegrityValueAlgorithm": "SHA_256"`).
		Is(200, `{`+pieces+`, "ciphertextDataIntegrityValue": "*"}`)
	want := sha256.Sum256(slices.Concat([]byte("a"), sealed.Bytes("ciphertextMetadata"), sealed.Bytes("initializationVector"),
		sealed.Bytes("ciphertext"), sealed.Bytes("authenticationTag")))
	if got := sealed.Bytes("ciphertextDataIntegrityValue"); !slices.Equal(got, want[:]) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestHealthAndMetadata(t *testing.T) {
	c := newClient(t)
	c.post("/health", "").Is(200, `{"xksProxyFleetSize": 1, "xksProxyVendor": "Chancery", "xksProxyModel": "Chancery XKS 1.0.3",
		"ekmVendor": "Chancery", "ekmFleetDetails": [{"id": "a", "model": "SoftHSM", "healthStatus": "ACTIVE"},
		{"id": "b", "model": "PKCS #11", "healthStatus": "UNAVAILABLE"}]}`)
	c.post("/keys/orders/metadata", "").Is(200, `{"keySpec": "AES_256", "keyUsage": ["ENCRYPT", "DECRYPT"], "keyStatus": "ENABLED"}`)
	if err := c.HSM.Lifecycle.Disable(t.Context(), "orders", "test"); err != nil {
		t.Fatal(err)
	}

	c.serviceAccount = "writer"
	c.post("/keys/orders/metadata", "").Is(200, `{"keySpec": "AES_256", "keyUsage": ["ENCRYPT"], "keyStatus": "DISABLED"}`)
	c.post("/keys/orders/encrypt", `, "plaintext": "aGk="`).Is(400, failure, "InvalidState")
}

func TestHealthFailsWhileTheServerIsNotReady(t *testing.T) {
	c := newClient(t)
	c.NotReady = errors.New("the ledger is closed")
	c.post("/health", "").Is(503, failure, "DependencyTimeout")
}

func TestADenialSaysWhoWasRefusedAndWhy(t *testing.T) {
	c := newClient(t)
	var log strings.Builder
	c.Backend.Log = slog.New(slog.NewTextHandler(&log, nil))
	c.principal = "s3.amazonaws.com"
	c.post("/keys/orders/encrypt", `, "plaintext": "aGk="`).
		Has(403, "errorMessage", "the list principals in the policy of the key store does not allow s3.amazonaws.com")

	for _, want := range []string{"kmsRequestId=1", "key=orders", "awsPrincipalArn=s3.amazonaws.com", "kmsKeyArn=arn:key", "principals"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s: %s", want, &log)
		}
	}
}

func TestRefusals(t *testing.T) {
	g := newClient(t).Gateway
	for _, row := range []struct {
		name, serviceAccount, store, principal, path string
		status                                       int
		exception                                    string
	}{
		{"an unknown machine", "stranger", "aws", "arn:allowed", "/health", 401, "AuthenticationFailed"},
		{"another store", "app", "gcp", "arn:allowed", "/health", 404, "InvalidUriPath"},
		{"an unknown operation", "app", "aws", "arn:allowed", "/keys/orders/sign", 404, "InvalidUriPath"},
		{"a key outside the store", "app", "aws", "arn:allowed", "/keys/other/metadata", 404, "KeyNotFound"},
		{"a missing key", "app", "aws", "arn:allowed", "/keys/missing/metadata", 404, "KeyNotFound"},
		{"another principal", "app", "aws", "arn:other", "/keys/orders/metadata", 403, "AccessDenied"},
		{"no principal", "app", "aws", "", "/keys/orders/metadata", 400, "Validation"},
		{"no plaintext", "app", "aws", "arn:allowed", "/keys/orders/encrypt", 400, "Validation"},
		{"no ciphertext", "app", "aws", "arn:allowed", "/keys/orders/decrypt", 400, "Validation"},
	} {
		t.Run(row.name, func(t *testing.T) {
			(&client{g, t, row.serviceAccount, row.store, row.principal}).post(row.path, "").Is(row.status, failure, row.exception)
		})
	}
}

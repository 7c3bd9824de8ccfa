package aws_test

import (
	"crypto"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"chancery/hsmstore"
	"chancery/hsmstore/worker"
	"chancery/kms/blob"
	"chancery/test/kit/kmstest"
	"chancery/test/kit/tier"
	"chancery/web/compat/aws"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	os.Exit(m.Run())
}

type client struct {
	*kmstest.Gateway
	t              *testing.T
	serviceAccount string
}

func newClient(t *testing.T, keys ...hsmstore.KeySpec) *client {
	t.Parallel()
	return &client{kmstest.NewGateway(t, keys...), t, "app"}
}

func (c *client) call(operation, format string, args ...any) kmstest.Answer {
	c.t.Helper()
	body := fmt.Sprintf(format, args...)
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("X-Amz-Target", "TrentService."+operation)
	kmstest.SignV4(c.t, r, body, c.serviceAccount, "kms")
	return kmstest.Serve(c.t, aws.Handler(c.Backend), r)
}

const failure = `{"__type": "%sException", "message": "*"}`

func arn(key string) string {
	return "arn:aws:kms:eu-west-1:000000000000:key/" + blob.IDOf(key).String()
}

func TestEncryptDecryptAndReEncrypt(t *testing.T) {
	tier.Real(t)
	c := newClient(t, kmstest.EncryptionKey("orders"), kmstest.EncryptionKey("archive"))
	sealed := c.call("Encrypt", `{"KeyId": "alias/orders", "Plaintext": "aGk=", "EncryptionContext": {"a": "b"}, "Newer": 1}`).
		Is(200, `{"KeyId": %q, "CiphertextBlob": "*", "EncryptionAlgorithm": "SYMMETRIC_DEFAULT"}`, arn("orders")).Text("CiphertextBlob")
	const opened = `{"KeyId": %q, "KeyMaterialId": "*", "Plaintext": "aGk=", "EncryptionAlgorithm": "SYMMETRIC_DEFAULT"}`
	c.call("Decrypt", `{"CiphertextBlob": %q, "EncryptionContext": {"a": "b"}}`, sealed).Is(200, opened, arn("orders"))
	c.call("Decrypt", `{"CiphertextBlob": %q, "EncryptionContext": {"a": "b"}, "KeyId": "", "GrantTokens": [""]}`, sealed).
		Is(200, opened, arn("orders"))
	c.call("Decrypt", `{"CiphertextBlob": %q}`, sealed).Is(400, failure, "InvalidCiphertext")
	c.call("Decrypt", `{"CiphertextBlob": %q, "KeyId": "alias/archive"}`, sealed).Is(400, failure, "IncorrectKey")

	material := func(key string) string {
		return c.call("DescribeKey", `{"KeyId": %q}`, key).Text("KeyMetadata.CurrentKeyMaterialId")
	}
	moved := c.call("ReEncrypt", `{"CiphertextBlob": %q, "SourceEncryptionContext": {"a": "b"}, "DestinationKeyId": "archive"}`, sealed).
		Is(200, `{"CiphertextBlob": "*", "KeyId": %q, "SourceKeyId": %q, "SourceEncryptionAlgorithm": "SYMMETRIC_DEFAULT",
			"DestinationEncryptionAlgorithm": "SYMMETRIC_DEFAULT", "SourceKeyMaterialId": %q, "DestinationKeyMaterialId": %q}`,
			arn("archive"), arn("orders"), material("orders"), material("archive")).Text("CiphertextBlob")
	ownARN := "arn:aws:kms:us-east-1:111122223333:key/" + blob.IDOf("archive").String()
	c.call("Decrypt", `{"CiphertextBlob": %q, "KeyId": %q}`, moved, ownARN).Is(200, opened, ownARN)
}

func TestDataKeysHaveAPlaintextOnlyOnRequest(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	const sealed = `"KeyId": "*", "KeyMaterialId": "*", "CiphertextBlob": "*"`
	key := c.call("GenerateDataKey", `{"KeyId": "orders", "KeySpec": "AES_128"}`).Is(200, `{`+sealed+`, "Plaintext": "*"}`)
	opened := c.call("Decrypt", `{"CiphertextBlob": %q}`, key.Text("CiphertextBlob"))
	if opened.Text("Plaintext") != key.Text("Plaintext") {
		t.Error("the ciphertext holds another key")
	}
	if size := len(key.Bytes("Plaintext")); size != 16 {
		t.Errorf("AES_128 gives %d bytes", size)
	}
	c.call("GenerateDataKeyWithoutPlaintext", `{"KeyId": "orders", "NumberOfBytes": 20}`).Is(200, `{`+sealed+`}`)

	const request = `{"KeyId": "orders", "KeyPairSpec": "ECC_NIST_P256"}`
	const sealedPair = `"KeyId": "*", "KeyMaterialId": "*", "PrivateKeyCiphertextBlob": "*", "PublicKey": "*",
		"KeyPairSpec": "ECC_NIST_P256"`
	c.call("GenerateDataKeyPairWithoutPlaintext", request).Is(200, `{`+sealedPair+`}`)
	c.call("GenerateDataKeyPair", `{"KeyId": "orders", "KeyPairSpec": "ECC_NIST_EDWARDS25519"}`).
		Has(200, "KeyPairSpec", "ECC_NIST_EDWARDS25519")
	pair := c.call("GenerateDataKeyPair", request).Is(200, `{`+sealedPair+`, "PrivateKeyPlaintext": "*"}`)
	private, err := x509.ParsePKCS8PrivateKey(pair.Bytes("PrivateKeyPlaintext"))
	if err != nil {
		t.Fatal(err)
	}
	if public, _ := x509.MarshalPKIXPublicKey(private.(crypto.Signer).Public()); !slices.Equal(public, pair.Bytes("PublicKey")) {
		t.Error("the public key is of another pair")
	}
	if size := len(c.call("GenerateRandom", `{"NumberOfBytes": 5}`).Is(200, `{"Plaintext": "*"}`).Bytes("Plaintext")); size != 5 {
		t.Errorf("%d random bytes, want 5", size)
	}
}

func TestRSA(t *testing.T) {
	c := newClient(t, kmstest.DecryptionKey("inbox"))
	const oaep = `"KeyId": "inbox", "EncryptionAlgorithm": "RSAES_OAEP_SHA_256"`
	sealed := c.call("Encrypt", `{`+oaep+`, "Plaintext": "aGk="}`).
		Is(200, `{"KeyId": %q, "EncryptionAlgorithm": "RSAES_OAEP_SHA_256", "CiphertextBlob": "*"}`, arn("inbox")).Text("CiphertextBlob")
	c.call("Decrypt", `{`+oaep+`, "CiphertextBlob": %q}`, sealed).
		Is(200, `{"KeyId": %q, "EncryptionAlgorithm": "RSAES_OAEP_SHA_256", "Plaintext": "aGk="}`, arn("inbox"))
	c.call("Encrypt", `{`+oaep+`, "Plaintext": "aGk=", "EncryptionContext": {"a": "b"}}`).Is(400, failure, "Validation")
	c.call("Encrypt", `{`+oaep+`, "Plaintext": "aGk=", "DryRun": true}`).Is(400, failure, "DryRunOperation")
	c.call("Decrypt", `{`+oaep+`, "CiphertextBlob": %q, "DryRun": true}`, sealed).Is(400, failure, "DryRunOperation")

	for _, operation := range []string{"Encrypt", "Decrypt"} {
		refused := c.call(operation, `{"KeyId": "inbox", "Plaintext": "aGk=", "CiphertextBlob": %q}`, sealed).
			Is(400, failure, "InvalidKeyUsage")
		if message := refused.Text("message"); !strings.Contains(message, "EncryptionAlgorithm RSAES_OAEP_SHA_256") {
			t.Errorf("%s does not name the remedy: %s", operation, message)
		}
	}

	c.call("GetPublicKey", `{"KeyId": "inbox"}`).Is(200, `{"KeyId": %q, "PublicKey": "*", "KeySpec": "RSA_2048",
		"CustomerMasterKeySpec": "RSA_2048", "KeyUsage": "ENCRYPT_DECRYPT",
		"EncryptionAlgorithms": ["RSAES_OAEP_SHA_1", "RSAES_OAEP_SHA_256"]}`, arn("inbox"))
}

const toSign = `"KeyId": "tokens", "Message": "aGk=", "SigningAlgorithm": "ECDSA_SHA_256"`

func TestSignAndVerify(t *testing.T) {
	c := newClient(t, kmstest.DigestKey("tokens"))
	signature := c.call("Sign", `{`+toSign+`}`).
		Is(200, `{"KeyId": %q, "SigningAlgorithm": "ECDSA_SHA_256", "Signature": "*"}`, arn("tokens")).Text("Signature")
	c.call("Verify", `{`+toSign+`, "Signature": %q}`, signature).
		Is(200, `{"KeyId": %q, "SigningAlgorithm": "ECDSA_SHA_256", "SignatureValid": true}`, arn("tokens"))
	c.call("Verify", `{`+toSign+`, "Signature": "aGk="}`).Is(400, failure, "KMSInvalidSignature")

	for _, operation := range []string{"Sign", "Verify"} {
		c.call(operation, `{`+toSign+`, "DryRun": true, "Signature": "aGk="}`).Is(400, failure, "DryRunOperation")
		c.call(operation, `{`+toSign+`, "MessageType": "OTHER"}`).Is(400, failure, "Validation")
		c.call(operation, `{"KeyId": "tokens", "Message": "aGk=", "SigningAlgorithm": "ECDSA_SHA_384"}`).Is(400, failure, "InvalidKeyUsage")
	}

	c.call("GetPublicKey", `{"KeyId": "tokens"}`).Is(200, `{"KeyId": "*", "PublicKey": "*", "KeySpec": "ECC_NIST_P256",
		"CustomerMasterKeySpec": "ECC_NIST_P256", "KeyUsage": "SIGN_VERIFY", "SigningAlgorithms": ["ECDSA_SHA_256"]}`)
	c.call("Verify", `{`+toSign+`}`).Is(400, failure, "Validation")
	if err := c.HSM.Lifecycle.Disable(t.Context(), "tokens", "test"); err != nil {
		t.Fatal(err)
	}
	c.call("GetPublicKey", `{"KeyId": "tokens"}`).Is(400, failure, "Disabled")
}

func TestRefusalsOfASigningPolicy(t *testing.T) {
	c := newClient(t, kmstest.DigestKey("tokens"))
	c.SigningPolicy = `{"requesters": ["machine:other"]}`
	c.call("Sign", `{`+toSign+`}`).Is(400, failure, "AccessDenied")
	c.SigningPolicy = `{"total": 1}`
	c.call("Sign", `{`+toSign+`}`).Text("Signature")
	c.call("Sign", `{`+toSign+`}`).Is(400, failure, "Throttling")
	if want := []string{"kms:denied", "kms:quota"}; !slices.Equal(c.Refusals, want) {
		t.Errorf("the ledger counts %q, want %q", c.Refusals, want)
	}
}

func TestDescribeAndList(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("archive"), kmstest.EncryptionKey("orders"))
	const metadata = `{"KeyMetadata": {"KeyId": %q, "Arn": %q, "AWSAccountId": "000000000000", "CreationDate": "*", "Enabled": %t,
		"KeyState": %q, "Description": "", "Origin": "AWS_KMS", "KeyManager": "CUSTOMER", "MultiRegion": false,
		"KeySpec": "SYMMETRIC_DEFAULT", "CustomerMasterKeySpec": "SYMMETRIC_DEFAULT", "KeyUsage": "ENCRYPT_DECRYPT",
		"EncryptionAlgorithms": ["SYMMETRIC_DEFAULT"], "CurrentKeyMaterialId": "*"}}`
	id := blob.IDOf("orders").String()
	c.call("DescribeKey", `{"KeyId": %q}`, id).Is(200, metadata, id, arn("orders"), true, "Enabled")
	c.call("ListKeys", `{"Limit": 1}`).Is(200, `{"Keys": [{"KeyId": "*", "KeyArn": %q}], "Truncated": true, "NextMarker": "orders"}`,
		arn("archive"))
	c.call("ListKeys", `{"Marker": "orders"}`).Is(200, `{"Keys": [{"KeyId": %q, "KeyArn": "*"}], "Truncated": false}`, id)
	c.call("ListKeys", `{"Marker": "junk"}`).Is(400, failure, "InvalidMarker")
	c.call("ListKeys", `{"Marker": "", "Limit": null}`).Has(200, "Keys.1.KeyId", id)
	c.call("ListAliases", `{"KeyId": "orders"}`).Is(200, `{"Truncated": false, "Aliases": [{"AliasName": "alias/orders",
		"AliasArn": "arn:aws:kms:eu-west-1:000000000000:alias/orders", "TargetKeyId": %q}]}`, id)

	c.call("ListResourceTags", `{"KeyId": "orders"}`).Is(200, `{"Tags": [], "Truncated": false}`)
	c.call("ListGrants", `{"KeyId": "orders"}`).Is(200, `{"Grants": [], "Truncated": false}`)
	c.call("GetKeyRotationStatus", `{"KeyId": "orders"}`).Is(200, `{"KeyId": %q, "KeyRotationEnabled": false}`, arn("orders"))

	if err := c.HSM.Lifecycle.Disable(t.Context(), "orders", "test"); err != nil {
		t.Fatal(err)
	}
	c.call("DescribeKey", `{"KeyId": "orders"}`).Is(200, metadata, id, arn("orders"), false, "Disabled")
	c.call("Encrypt", `{"KeyId": "orders", "Plaintext": "aGk="}`).Is(400, failure, "Disabled")
}

func TestEveryOperationRefusesARecipient(t *testing.T) {
	c := newClient(t)
	for operation := range strings.FieldsSeq(`Encrypt Decrypt ReEncrypt GenerateDataKey GenerateDataKeyWithoutPlaintext GenerateDataKeyPair
		GenerateDataKeyPairWithoutPlaintext GenerateRandom DescribeKey ListKeys ListAliases GetPublicKey Sign Verify`) {
		c.call(operation, `{"Recipient": {}}`).Is(400, `{"__type": "ValidationException", "message": "Recipient is not supported"}`)
	}
}

func TestDryRunsUseNoKey(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	sealed := c.call("Encrypt", `{"KeyId": "orders", "Plaintext": "aGk="}`).Text("CiphertextBlob")
	for operation := range strings.FieldsSeq(`Encrypt Decrypt ReEncrypt GenerateDataKey GenerateDataKeyWithoutPlaintext GenerateDataKeyPair
		GenerateDataKeyPairWithoutPlaintext`) {
		c.call(operation, `{"DryRun": true, "KeyId": "orders", "DestinationKeyId": "orders", "Plaintext": "aGk=", "CiphertextBlob": %q,
			"KeySpec": "AES_256", "KeyPairSpec": "ECC_NIST_P256"}`, sealed).Is(400, failure, "DryRunOperation")
	}
	if n := c.EncryptIntents(t); n != 1 || c.Refusals != nil {
		t.Errorf("the ledger has %d intents, want 1, and counts the refusals %q", n, c.Refusals)
	}
}

func TestADryRunCanIgnoreTheCiphertext(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"), kmstest.EncryptionKey("archive"), kmstest.DecryptionKey("inbox"))
	const ignore = `"DryRunModifiers": ["IGNORE_CIPHERTEXT"]`
	for members, operation := range map[string]string{
		`"KeyId": "orders"`: "Decrypt",
		`"KeyId": "inbox", "EncryptionAlgorithm": "RSAES_OAEP_SHA_256", "CiphertextBlob": "aGk="`: "Decrypt",
		`"SourceKeyId": "orders", "DestinationKeyId": "archive"`:                                  "ReEncrypt",
	} {
		c.serviceAccount = "app"
		c.call(operation, `{"DryRun": true, %s, %s}`, ignore, members).Is(400, failure, "DryRunOperation")
		c.serviceAccount = "writer"
		c.call(operation, `{"DryRun": true, %s, %s}`, ignore, members).Is(400, failure, "AccessDenied")
	}

	c.serviceAccount = "app"
	c.call("Decrypt", `{"DryRun": true, %s}`, ignore).Is(400, failure, "Validation")
	c.call("Decrypt", `{"KeyId": "orders", %s}`, ignore).Is(400, failure, "Validation")
	c.call("Decrypt", `{"KeyId": "orders", "DryRun": true, "DryRunModifiers": ["OTHER"]}`).Is(400, failure, "Validation")
	if n := c.EncryptIntents(t); n != 0 {
		t.Errorf("the ledger has %d intents", n)
	}
}

func TestRefusals(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	for _, row := range []struct{ serviceAccount, operation, body, exception, counted string }{
		{"stranger", "ListKeys", `{}`, "InvalidSignature", "kms:unauthenticated"},
		{"app", "CreateKey", `{}`, "AccessDenied", "kms:denied"},
		{"app", "TagResource", `{"KeyId": "orders"}`, "AccessDenied", "kms:denied"},
		{"app", "RevokeGrant", `{}`, "AccessDenied", "kms:denied"},
		{"app", "ListGrants", `{"KeyId": "missing"}`, "NotFound", "kms:not-found"},
		{"app", "GenerateRandom", `{"NumberOfBytes": 1, "CustomKeyStoreId": "cks-1"}`, "CustomKeyStoreNotFound", "kms:no-key-store"},
		{"app", "DeriveSharedSecret", `{}`, "UnsupportedOperation", ""},
		{"app", "GetPublicKey", `{"KeyId": "orders"}`, "UnsupportedOperation", ""},
		{"app", "Encrypt", `{"KeyId": "missing"}`, "NotFound", "kms:not-found"},
		{"app", "ListKeys", `{"KeyId": "missing"}`, "NotFound", "kms:not-found"},
		{"app", "Encrypt", `{"KeyId": "orders"}`, "Validation", "kms:invalid"},
		{"app", "Encrypt", `{"KeyId": "orders", "Plaintext": "?"}`, "Validation", "kms:invalid"},
		{"app", "Encrypt", `{"KeyId": "orders", "Plaintext": "aGk=", "EncryptionAlgorithm": "SM2PKE"}`,
			"InvalidKeyUsage", "kms:wrong-usage"},
		{"app", "Decrypt", `{"CiphertextBlob": "aGk="}`, "InvalidCiphertext", "kms:bad-ciphertext"},
		{"app", "GenerateDataKey", `{"KeyId": "orders", "KeySpec": "AES_256", "NumberOfBytes": 32}`, "Validation", "kms:invalid"},
		{"app", "GenerateDataKeyPair", `{"KeyId": "orders", "KeyPairSpec": "SM2"}`, "Validation", "kms:invalid"},
		{"app", "GenerateRandom", `{"NumberOfBytes": 1025}`, "Validation", "kms:invalid"},
		{"app", "GenerateDataKey", `{"KeyId": "orders", "KeySpec": "AES_256", "NumberOfBytes": 0}`, "Validation", "kms:invalid"},
		{"app", "GenerateDataKey", `{"KeyId": "orders", "NumberOfBytes": 0}`, "Validation", "kms:invalid"},
		{"app", "DescribeKey", `{"KeyId": "arn:aws:s3:us-east-1:1:alias/orders"}`, "NotFound", "kms:not-found"},
		{"app", "DescribeKey", `{"KeyId": "other:orders"}`, "NotFound", "kms:not-found"},
		{"app", "DescribeKey", `{"KeyId": "orders", "GrantTokens": [` + strings.Repeat(`"a",`, 10) + `"a"]}`, "Validation", "kms:invalid"},
		{"app", "ListGrants", `{"KeyId": "orders", "Marker": "orders"}`, "InvalidMarker", "kms:bad-marker"},
		{"app", "ListResourceTags", `{"KeyId": "orders", "Limit": 0}`, "Validation", "kms:invalid"},
		{"app", "ListKeys", `{"Limit": 0}`, "Validation", "kms:invalid"},
		{"app", "ListKeys", `{"Limit": 1001}`, "Validation", "kms:invalid"},
	} {
		c.serviceAccount = row.serviceAccount
		c.Refusals = nil
		c.call(row.operation, "%s", row.body).Is(400, failure, row.exception)
		if counted := strings.Join(c.Refusals, " "); counted != row.counted {
			t.Errorf("%s %s: the ledger counts %q, want %q", row.operation, row.body, counted, row.counted)
		}
	}
}

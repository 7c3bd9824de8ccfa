package vault_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"chancery/hsmstore"
	"chancery/hsmstore/worker"
	"chancery/test/kit/await"
	"chancery/test/kit/kmstest"
	"chancery/test/kit/tier"
	"chancery/web/bodies"
	"chancery/web/compat/vault"
)

func TestMain(m *testing.M) {
	worker.RunIfWorker()
	os.Exit(m.Run())
}

type client struct {
	*kmstest.Gateway
	t       *testing.T
	token   string
	headers map[string]string
}

func newClient(t *testing.T, keys ...hsmstore.KeySpec) *client {
	t.Parallel()
	c := &client{Gateway: kmstest.NewGateway(t, keys...), t: t, token: "app"}
	c.setSSHCAs()
	return c
}

func (c *client) send(method, path, body string) kmstest.Answer {
	c.t.Helper()
	r := httptest.NewRequest(method, vault.Prefix+path, strings.NewReader(body))
	r.Header.Set("X-Vault-Token", c.token)
	for name, value := range c.headers {
		r.Header.Set(name, value)
	}
	return kmstest.Serve(c.t, vault.Handler(c.Backend), r).
		Without("request_id", "lease_id", "renewable", "lease_duration", "wrap_info", "warnings", "auth", "mount_type")
}

func (c *client) read(path string) kmstest.Answer { return c.send("GET", path, "") }

func (c *client) write(path, format string, args ...any) kmstest.Answer {
	return c.send("PUT", "transit/"+path, fmt.Sprintf(format, args...))
}

const (
	failure    = `{"errors": ["*"]}`
	ciphertext = `{"data": {"ciphertext": "*", "key_version": 1}}`
)

func TestEncryptDecryptAndRewrap(t *testing.T) {
	tier.Real(t)
	c := newClient(t, kmstest.EncryptionKey("orders"))
	const binding = `"context": "YQ==", "associated_data": "Yg=="`
	for _, plaintext := range []string{"aGk=", ""} {
		sealed := c.write("encrypt/orders", `{"plaintext": %q, `+binding+`}`, plaintext).Is(200, ciphertext).Text("data.ciphertext")
		sealed = c.write("rewrap/orders", `{"ciphertext": %q, `+binding+`}`, sealed).Is(200, ciphertext).Text("data.ciphertext")
		c.write("decrypt/orders", `{"ciphertext": %q, `+binding+`}`, sealed).Is(200, `{"data": {"plaintext": %q}}`, plaintext)
		c.write("decrypt/orders", `{"ciphertext": %q, "context": "YQ=="}`, sealed).Is(400, failure)
	}
}

func TestDataKeysHaveAPlaintextOnlyOnRequest(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	c.write("datakey/wrapped/orders", "").Is(200, ciphertext)
	key := c.write("datakey/plaintext/orders", `{"bits": "512"}`).
		Is(200, `{"data": {"ciphertext": "*", "key_version": 1, "plaintext": "*"}}`)
	c.write("decrypt/orders", `{"ciphertext": %q}`, key.Text("data.ciphertext")).
		Is(200, `{"data": {"plaintext": %q}}`, key.Text("data.plaintext"))
	if size := len(key.Bytes("data.plaintext")); size != 64 {
		t.Errorf("512 bits give %d bytes", size)
	}
}

func TestBatches(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	c.write("encrypt/orders", `{"batch_input": [{"plaintext": "aGk=", "reference": "first"}, {"plaintext": ""}]}`).
		Is(200, `{"data": {"batch_results": [{"ciphertext": "*", "key_version": 1, "reference": "first"},
			{"ciphertext": "*", "key_version": 1, "reference": ""}]}}`)
	c.write("encrypt/orders", `{"batch_input": []}`).Is(200, `{"data": {"batch_results": []}}`)
	c.write("encrypt/missing", `{"batch_input": [{"plaintext": "aGk="}]}`).
		Is(404, `{"errors": ["batch_input[0]: there is no such key of the purpose encryption, decrypt or digest, `+
			`or you have no role for it; chancery key list --usable shows yours"]}`)
	c.write("encrypt/orders", `{"batch_input": [%s{}]}`, strings.Repeat("{},", 1000)).
		Is(400, `{"errors": ["batch_input has more than 1000 items"]}`)
}

func TestABatchRefusesMisplacedMembersThatChangeTheResult(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"), kmstest.DigestKey("tokens"))
	for name, value := range map[string]string{
		"prehashed": `true`, "hash_algorithm": `"sha2-512"`, "signature_algorithm": `"pkcs1v15"`, "marshaling_algorithm": `"jws"`,
		"salt_length": `20`,
	} {
		for _, path := range []string{"sign/tokens", "verify/tokens"} {
			c.write(path, `{"batch_input": [{"input": "aGk=", "signature": "aGk=", %q: %s}]}`, name, value).
				Is(400, `{"errors": ["batch_input[0]: %s holds for the whole batch; give it beside batch_input"]}`, name)
		}
	}

	digest := base64.StdEncoding.EncodeToString(make([]byte, 32))
	c.write("sign/tokens", `{"prehashed": true, "batch_input": [{"input": %q, "prehashed": false}]}`, digest).Is(400, failure)
	c.write("sign/tokens", `{"batch_input": [{"input": "aGk=", "key_version": 4}]}`).Is(400, failure)
	c.write("sign/tokens", `{"batch_input": [{"input": "aGk=", "key_version": 1, "hash_algorithm": "sha2-256", "prehashed": false}]}`).
		Has(200, "data.batch_results.0.key_version", 1.0)

	for _, path := range []string{"encrypt", "datakey/plaintext", "datakey/wrapped"} {
		for _, name := range []string{"context", "associated_data"} {
			c.write(path+"/orders", `{%q: "YQ==", "batch_input": [{"plaintext": "", %[1]q: "YQ=="}, {"plaintext": ""}]}`, name).
				Is(400, `{"errors": ["%s beside batch_input does not apply to the items; give it in each of them"]}`, name)
		}
	}

	c.write("datakey/wrapped/orders", `{"bits": 512, "batch_input": [{}]}`).Is(400, failure)
	if n := c.EncryptIntents(t); n != 0 {
		t.Errorf("the ledger has %d intents", n)
	}
}

func TestABatchWarnsOfTheMembersThatItIgnores(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	sealed := c.write("encrypt/orders", `{"plaintext": "aGk="}`).Text("data.ciphertext")
	for _, row := range []struct{ path, beside, item, warning string }{
		{"encrypt", `"context": ""`, `"plaintext": "", "contxt": "YQ=="`, "unrecognized parameters in batch_input: [contxt]"},
		{"encrypt", `"context": "YQ==", "key_version": 9`, `"plaintext": "", "context": "YQ=="`,
			"parameters beside batch_input: [context key_version]"},
		{"decrypt", `"context": "YQ=="`, `"ciphertext": "` + sealed + `"`, "parameters beside batch_input: [context]"},
		{"rewrap", `"context": "YQ=="`, `"ciphertext": "` + sealed + `"`, "parameters beside batch_input: [context]"},
	} {
		body := fmt.Sprintf(`{%s, "batch_input": [{%s}, {%[2]s}]}`, row.beside, row.item)
		r := httptest.NewRequest("PUT", vault.Prefix+"transit/"+row.path+"/orders", strings.NewReader(body))
		r.Header.Set("X-Vault-Token", c.token)
		kmstest.Serve(t, vault.Handler(c.Backend), r).Has(200, "warnings.0", "Endpoint ignored these "+row.warning)
	}
}

func TestAWrongKeyVersionUsesNeitherKeyNorQuota(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	c.SetPolicies(kmstest.Policy("orders", `{"vendor_backup": true, "per_hour": 2}`))
	sealed := c.write("encrypt/orders", `{"plaintext": "aGk=", "key_version": 0}`).Is(200, ciphertext).Text("data.ciphertext")
	for _, path := range []string{"encrypt", "rewrap", "datakey/plaintext", "datakey/wrapped"} {
		for _, version := range []string{`2`, `"2"`, `-1`} {
			c.write(path+"/orders", `{"plaintext": "aGk=", "ciphertext": %q, "key_version": %s}`, sealed, version).
				Is(400, `{"errors": ["key_version: only the current version, 1, encrypts"]}`)
		}
	}

	if n := c.EncryptIntents(t); n != 1 {
		t.Errorf("the ledger has %d intents, want 1", n)
	}
	c.write("encrypt/orders", `{"plaintext": "aGk=", "key_version": "1"}`).Is(200, ciphertext)
}

func TestSignAndVerify(t *testing.T) {
	c := newClient(t, kmstest.DigestKey("tokens"))
	signature := c.write("sign/tokens", `{"input": "aGk="}`).
		Is(200, `{"data": {"signature": "*", "key_version": 1}}`).Text("data.signature")
	c.write("verify/tokens/sha2-256", `{"input": "aGk=", "signature": %q}`, signature).Is(200, `{"data": {"valid": true}}`)
	c.write("verify/tokens", `{"input": "aG8=", "signature": %q}`, signature).Is(200, `{"data": {"valid": false}}`)
	c.write("verify/tokens", `{"input": "aGk=", "signature": "?"}`).Is(200, `{"data": {"valid": false}}`)
	c.write("sign/tokens/sha2-384", `{"input": "aGk="}`).Is(400, failure)
	c.write("sign/tokens", `{"input": "aGk=", "marshaling_algorithm": "raw"}`).Is(400, failure)
	c.write("sign/tokens", `{"input": "aGk=", "prehashed": true}`).Is(400, failure)
	c.write("sign/missing", `{"input": "aGk="}`).Is(404, failure)
}

func TestDescribeAndList(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"), kmstest.DigestKey("tokens"))
	const same = `"latest_version": 1, "min_decryption_version": 1, "min_encryption_version": 0, "derived": false, "exportable": false,
		"deletion_allowed": false, "min_available_version": 0, "auto_rotate_period": 0, "allow_plaintext_backup": false`
	c.read("transit/keys").Is(200, `{"data": {"keys": ["orders", "tokens"]}}`)
	c.read("transit/keys/orders").Is(200, `{"data": {"name": "orders", "type": "aes256-gcm96", "keys": {"1": "*"},
		"supports_encryption": true, "supports_decryption": true, "supports_signing": false, "supports_derivation": true, `+same+`}}`)
	c.read("transit/keys/tokens").Is(200, `{"data": {"name": "tokens", "type": "ecdsa-p256",
		"keys": {"1": {"name": "P-256", "creation_time": "*", "public_key": "*", "certificate_chain": "", "hybrid_public_key": ""}},
		"supports_encryption": false, "supports_decryption": false, "supports_signing": true, "supports_derivation": false, `+same+`}}`)
	c.send("LIST", "transit/keys?limit=1", "").Is(200, `{"data": {"keys": ["orders"]}}`)
	c.read("transit/keys?list=true&after=orders").Is(200, `{"data": {"keys": ["tokens"]}}`)
}

func TestDerivedKeys(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	c.read("sys/mounts/orders/tune").Is(200, `{"options": {"version": "2"}, "data": {"options": {"version": "2"}}}`)
	const secret = `{"data": {"data": {"data": %q}, "metadata": {"version": 1}}}`
	first := c.read("orders/data/1").Is(200, secret, "*").Text("data.data.data")
	c.read("orders/data/1?version=1").Is(200, secret, first)
	if second := c.read("orders/data/2").Text("data.data.data"); second == first || len(second) != 64 {
		t.Errorf("the keys 1 and 2 are %s and %s", first, second)
	}
	c.read("orders/data/1?version=2").Is(404, failure)
	c.read("orders/data/1?version=x").Is(400, failure)
}

func TestRefusals(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	for _, row := range []struct {
		token, method, path, body string
		status                    int
	}{
		{"stranger", "GET", "transit/keys", "", 403},
		{"writer", "GET", "orders/data/1", "", 403},
		{"app", "POST", "transit/keys/orders/rotate", "", 403},
		{"app", "DELETE", "transit/keys/orders", "", 403},
		{"app", "GET", "transit/encrypt/orders", "", 405},
		{"app", "POST", "transit/datakey/other/orders", "", 404},
		{"app", "GET", "sys/mounts/missing/tune", "", 404},
		{"app", "POST", "transit/encrypt/orders", `{"plaintext": "aGk=", "nonce": "aGk="}`, 400},
		{"app", "POST", "transit/encrypt/orders", `{"plaintext": "?"}`, 400},
		{"app", "POST", "transit/decrypt/orders", `{"ciphertext": "vault:v1:aGk="}`, 400},
		{"app", "POST", "transit/datakey/wrapped/orders", `{"bits": 100}`, 400},
		{"app", "POST", "transit/sign/orders", `{"input": "aGk="}`, 400},
	} {
		t.Run(row.method+" "+row.path, func(t *testing.T) {
			(&client{Gateway: c.Gateway, t: t, token: row.token}).send(row.method, row.path, row.body).Is(row.status, failure)
		})
	}
}

func TestAVersionThatWaitsForItsBackupIsNotTheLatest(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"), kmstest.EncryptionKey("orders.v2"))
	c.read("transit/keys/orders").Has(200, "data.latest_version", 2.0)
	c.read("orders/data/1?version=1").Text("data.data.data") // a version that was used counts as backed up
	c.SetPolicies()
	key := c.read("transit/keys/orders")
	key.Has(200, "data.latest_version", 1.0)
	key.Has(200, "data.keys.2", nil)
	c.write("encrypt/orders", `{"plaintext": "aGk=", "key_version": 1}`).Is(200, ciphertext)
}

func TestTheDefaultHashIsSHA256ForEveryCurve(t *testing.T) {
	usual, short := kmstest.DigestKey("usual"), kmstest.DigestKey("short")
	usual.Algorithm = "P-384"
	short.Algorithm = "P-384-SHA256"
	c := newClient(t, usual, short)
	c.write("sign/short", `{"input": "aGk="}`).Has(200, "data.key_version", 1.0)
	c.write("sign/short", `{"input": "aGk=", "key_version": 2}`).Is(400, failure)
	c.write("sign/usual", `{"input": "aGk="}`).Is(400, failure)
	c.write("sign/usual", `{"input": "aGk=", "hash_algorithm": "sha2-384"}`).Has(200, "data.key_version", 1.0)
}

func TestAJWSSignatureIsTwoHalves(t *testing.T) {
	c := newClient(t, kmstest.DigestKey("tokens"))
	key := c.HSM.AllKeys()[slices.IndexFunc(c.HSM.AllKeys(), func(k *hsmstore.Key) bool { return k.Name() == "tokens" })]
	digest := sha256.Sum256([]byte("hi"))
	for _, prehashed := range []string{`true`, `1`, `"1"`, `"t"`, `"True"`} {
		written := c.write("sign/tokens", `{"input": %q, "prehashed": %s, "marshaling_algorithm": "jws"}`,
			base64.StdEncoding.EncodeToString(digest[:]), prehashed).Text("data.signature")
		halves, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(written, "vault:v1:"))
		if err != nil || len(halves) != 64 {
			t.Fatalf("the signature is %s", written)
		}

		r, s := new(big.Int).SetBytes(halves[:32]), new(big.Int).SetBytes(halves[32:])
		if !ecdsa.Verify(key.Public().(*ecdsa.PublicKey), digest[:], r, s) {
			t.Errorf("with prehashed %s, something else is signed", prehashed)
		}
	}

	c.write("sign/tokens", `{"input": "aGk=", "prehashed": "yes"}`).Is(400, `{"errors": ["\"prehashed\" must be true or false"]}`)
}

func TestWhatIsNotDoneIsRefusedBeforeTheKeyIsUsed(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	c.write("encrypt/orders", `{"plaintext": "aGk=", "convergent_encryption": "1"}`).Is(400, failure)
	c.write("encrypt/orders", `{"batch_input": [{"plaintext": "aGk="}], "convergent_encryption": true}`).
		Has(400, "data.batch_results.0.ciphertext", nil)
	c.write("datakey/plaintext/orders", `{"nonce": "aGk="}`).Is(400, failure)

	for _, ttl := range []string{"60", "5m", "1d", "soon"} {
		c.headers = map[string]string{"X-Vault-Wrap-TTL": ttl}
		c.write("datakey/plaintext/orders", "").Is(400, failure)
	}

	if n := c.EncryptIntents(t); n != 0 {
		t.Errorf("the ledger has %d intents", n)
	}
}

func TestTheLargestBatchThatEncryptsAlsoDecrypts(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	const items, limit = 256, 8 << 20
	batch := func(item string) string { return `{"batch_input":[` + strings.Repeat(item+",", items-1) + item + `]}` }
	plaintext := strings.Repeat("A", limit/items-20)
	body := batch(`{"plaintext":"` + plaintext + `"}`)
	body += strings.Repeat(" ", limit-len(body))
	c.write("encrypt/orders", "%s ", body).Is(400, `{"errors": ["the body is incomplete, or longer than 8388608 bytes"]}`)

	sealed := c.write("encrypt/orders", "%s", body).Text("data.batch_results.255.ciphertext")
	opened := c.write("decrypt/orders", "%s", batch(`{"ciphertext":"`+sealed+`"}`)).Text("data.batch_results.255.plaintext")
	if opened != plaintext {
		t.Error("it opens as something else")
	}
}

func TestTheServerIsSealedWhileItIsNotReady(t *testing.T) {
	c := newClient(t)
	c.token = ""
	for query, status := range map[string]int{"": 200, "?sealedcode=299": 200, "?activecode=201": 201} {
		c.read("sys/health"+query).Has(status, "sealed", false)
	}
	c.read("sys/health?activecode=99").Is(400, failure)
	c.read("sys/seal-status").Has(200, "sealed", false)

	c.NotReady = errors.New("the ledger is closed")
	c.read("sys/health").Has(503, "sealed", true)
	c.read("sys/health?sealedcode=299").Has(299, "sealed", true)
	c.read("sys/seal-status").Has(200, "sealed", true)
}

func TestLookUpGivesTheTokenAndItsEnd(t *testing.T) {
	answer := newClient(t).read("auth/token/lookup-self")
	answer.Has(200, "data.id", "app")
	answer.Has(200, "data.creation_ttl", 3600.0)
	if ttl, _ := answer.At("data.ttl").(float64); ttl < 3000 || ttl > 3600 {
		t.Errorf("a token of one hour has the ttl %v", ttl)
	}
}

func TestLargeBodiesHoldTheirCallersShareUntilTheirRequestsEnd(t *testing.T) {
	c := newClient(t, kmstest.EncryptionKey("orders"))
	c.Backend.Bodies = bodies.New(bodies.Limits{WithRole: bodies.Size{Memory: 4 << 20}})
	handler := vault.Handler(c.Backend)
	const small = `{"plaintext": "aGk="}`
	large := small + strings.Repeat(" ", 1<<20-len(small))
	send := func(ctx context.Context, token, path, body string) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(ctx, "POST", vault.Prefix+path, strings.NewReader(body))
		r.Header.Set("X-Vault-Token", token)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w
	}

	inProgress, end := context.WithCancel(t.Context())
	defer end()
	const encrypt = "transit/encrypt/orders"
	for i, step := range []struct {
		token, path, body string
		status            int
		says, retryAfter  string
	}{
		{"stranger", encrypt, large, 403, "permission denied", ""},
		{"app", "auth/token/lookup-self", large, 400, "longer than 65536 bytes", ""},
		{"app", encrypt, large, 200, "ciphertext", ""},
		{"app", encrypt, large, 200, "ciphertext", ""},
		{"app", encrypt, large, 503, "your share of the memory", "1"},
		{"app", encrypt, small, 200, "ciphertext", ""},
		{"writer", encrypt, large, 200, "ciphertext", ""},
	} {
		w := send(inProgress, step.token, step.path, step.body)
		if w.Code != step.status || !strings.Contains(w.Body.String(), step.says) || w.Header().Get("Retry-After") != step.retryAfter {
			t.Errorf("request %d gets %d %v %s, want %d with %q", i, w.Code, w.Header(), w.Body, step.status, step.says)
		}
	}

	end()
	await.Until(t, "the room to be given back", func() bool { return send(t.Context(), "app", encrypt, large).Code == 200 })
}

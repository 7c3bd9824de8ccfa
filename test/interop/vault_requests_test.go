package interop

import "strings"

// vaultRequest goes to both servers. In its body, $CIPHERTEXT, $SIGNATURE and $HMAC are the last that the same server has returned,
// and $BARE is that ciphertext without its prefix.
type vaultRequest struct {
	line   string // method and path; without a method, it is a PUT below transit/
	body   string
	header string
	// differs names the row of the manual that lists how the answers differ. If their statuses are equal, at names the members.
	differs, at string
}

const (
	noToken    = "X-Vault-Token: "
	hi         = `{"plaintext": "aGk="}`
	input      = `{"input": "aGk="}`
	vaultFails = "some bad requests, such as a repeated member"

	ignoredInBatch = "other members beside `batch_input` that belong in its items, and unknown members in an item"
	ownSignature   = "a signing item with another hash, padding, marshaling or `key_version` than its batch"

	readingAKey  = "an answer that describes a key"
	otherTenant  = "a tenant key that is exportable, rotates more often than weekly, or has another type than `aes256-gcm96` or `hmac`"
	emptyValues  = "empty values in the results of a batch, such as the `plaintext` of an item that failed"
	ofDerivedKey = "data.imported_key data.kdf"
	oneBad       = `"batch_input": [{"ciphertext": "$CIPHERTEXT"}, {"ciphertext": "vault:v1:aGk="}]}`

	// digestOfHi is the SHA-256 of that input.
	digestOfHi = "j0NDRmSPa5bfid2pAcUXaxCm2Dlh3TwayItZstwyeqQ="
)

func batchOf(n int, item string) string {
	return `{"batch_input": [` + strings.Repeat(item+",", n-1) + item + `]}`
}

var vaultRequestsWithoutKeys = []vaultRequest{
	{line: "LIST transit/keys", differs: "listing when there are no keys"},
}

// vaultRequests find the keys orders (symmetric, at version 2, with the family t-*), old, release (P-256), pss (RSA) and edwards.
var vaultRequests = []vaultRequest{
	// Before the first use.
	{line: "GET sys/health", header: noToken},
	{line: "HEAD sys/health", header: noToken},
	{line: "GET sys/health?standbyok=true&sealedcode=299&activecode=204", header: noToken},
	{line: "GET sys/health?activecode=x"},
	{line: "POST sys/health"},
	{line: "GET sys/init", header: noToken},
	{line: "GET sys/leader", header: noToken},
	{line: "GET sys/seal-status", header: noToken, differs: "`sys/seal-status`", at: "n storage_type t type"},
	{line: "GET auth/token/lookup-self"},
	{line: "POST auth/token/lookup-self"},
	{line: "PUT auth/token/renew-self"},
	{line: "GET transit/keys/orders", header: noToken},
	{line: "GET transit/keys/orders", header: "X-Vault-Token: other"},

	// Keys.
	{line: "LIST transit/keys"},
	{line: "LIST transit/keys/"},
	{line: "GET transit/keys?list=true"},
	{line: "GET transit/keys?list=x"},
	{line: "GET transit/keys?list=true&limit=1", differs: "a list with `limit` or `after`", at: "data.keys warnings"},
	{line: "GET transit/keys", differs: "`GET transit/keys` without `list=true`"},
	{line: "LIST transit/keys/orders"},
	{line: "GET transit/keys/missing"},
	{line: "GET transit/keys/orders", differs: readingAKey, at: "data.imported_key"},
	{line: "GET transit/keys/release", differs: readingAKey, at: "data.imported_key"},
	{line: "keys/orders", differs: readingAKey, at: "data.imported_key"},
	{line: "keys/orders", body: `{"type": "aes256-gcm96", "derived": "true", "exportable": false, "auto_rotate_period": 0}`,
		differs: readingAKey, at: "data.imported_key"},
	{line: "keys/orders", body: `{"type": "ecdsa-p256"}`, differs: "creating a key that exists, with other properties"},
	{line: "keys/orders", body: `{"exportable": true}`, differs: "creating a key that exists, with other properties"},
	{line: "keys/orders", body: `{"key_size": 64}`},
	{line: "keys/new", differs: "creating, rotating or configuring a key outside a family"},
	{line: "keys/old/rotate", differs: "creating, rotating or configuring a key outside a family"},
	{line: "keys/orders/config", body: `{"min_decryption_version": 1}`,
		differs: "creating, rotating or configuring a key outside a family"},
	{line: "encrypt/newer", body: hi, differs: "`encrypt` with a key that does not exist, outside a family"},
	{line: "datakey/wrapped/missing", differs: "other operations with a key that does not exist"},
	{line: "sign/missing", body: input, differs: "other operations with a key that does not exist"},

	// Paths, headers and forms of the body.
	{line: "GET transit/encrypt/orders"},
	{line: "nothing"},
	{line: "GET nothing/at/all"},
	{line: "hash", body: input, differs: "`hash`, `random`, and all other paths"},
	{line: "random", differs: "`hash`, `random`, and all other paths"},
	{line: "PUT sops/encrypt/orders", body: hi, differs: "a transit mount with another name"},
	{line: "encrypt/orders", body: hi, header: "X-Vault-Wrap-TTL: 60s", differs: "`X-Vault-Wrap-TTL`"},
	{line: "encrypt/orders", body: hi, header: "X-Vault-Wrap-TTL: 0"},
	{line: "encrypt/orders", body: hi, header: "X-Vault-Namespace: root"},
	{line: "encrypt/orders", body: hi, header: "X-Vault-Namespace: team", differs: "`X-Vault-Namespace`", at: "warnings"},
	{line: "encrypt/orders", body: hi, header: "X-Vault-MFA: totp:1"},
	{line: "encrypt/orders", body: hi, header: "X-Vault-Policy-Override: true"},
	{line: "encrypt/orders", body: "plaintext=aGk%3D&key_version=2", header: "Content-Type: application/x-www-form-urlencoded"},
	{line: "encrypt/orders", body: hi, header: "Content-Type: application/x-www-form-urlencoded"},
	{line: "encrypt/orders", body: `[1]`},
	{line: "encrypt/orders", body: `{"plaintext": "aGk=", "plaintext": ""}`, differs: vaultFails},
	{line: "encrypt/orders", body: `{"plaintext": "aGk=", "plain": 1, "aad": "YQ=="}`},

	// Encrypting and decrypting.
	{line: "encrypt/orders", body: `{}`},
	{line: "encrypt/orders", body: `{"Plaintext": "aGk="}`},
	{line: "encrypt/orders", body: `{"plaintext": "aGk"}`},
	{line: "encrypt/orders", body: `{"plaintext": "aG k="}`},
	{line: "encrypt/orders", body: `{"plaintext": ["aGk="]}`},
	{line: "encrypt/orders", body: `{"plaintext": "aGk=", "context": "?"}`},
	{line: "encrypt/orders", body: `{"plaintext": "aGk=", "nonce": "AAAAAAAAAAAAAAAA"}`},
	{line: "encrypt/orders", body: `{"plaintext": "aGk=", "padding_scheme": "oaep"}`},
	{line: "encrypt/orders", body: `{"plaintext": "aGk=", "key_version": 3}`},
	{line: "encrypt/orders", body: `{"plaintext": "aGk=", "key_version": "two"}`},
	{line: "encrypt/orders", body: `{"plaintext": "aGk=", "key_version": 1}`,
		differs: "a `key_version` before the latest, except for `hmac`"},
	{line: "encrypt/orders", body: `{"plaintext": "aGk=", "convergent_encryption": true}`, differs: "`convergent_encryption`"},
	{line: "encrypt/orders", body: `{"plaintext": "` + strings.Repeat("A", 44000) + `"}`, differs: "a plaintext above 32 KiB"},
	{line: "encrypt/release", body: hi},
	{line: "encrypt/pss", body: hi, differs: "encrypting with an RSA key"},
	{line: "encrypt/orders", body: `{"plaintext": null}`},
	{line: "decrypt/orders", body: `{"ciphertext": "$CIPHERTEXT"}`},
	{line: "encrypt/orders", body: `{"plaintext": 1234, "key_version": "2", "nonce": "", "convergent_encryption": "", "batch_input": null,
		"type": "aes256-gcm96", "iv": "AAAAAAAAAAAAAAAAAAAAAA=="}`},
	{line: "decrypt/orders", body: `{"ciphertext": "$CIPHERTEXT", "nonce": "AAAAAAAAAAAAAAAA"}`},
	{line: "encrypt/orders", body: `{"plaintext": "aG\r\nk=\n", "context": "YQ==\n", "associated_data": "Yg==\n"}`},
	{line: "decrypt/orders", body: `{"ciphertext": "$CIPHERTEXT\r\n", "context": "YQ==", "associated_data": "Yg=="}`},
	{line: "decrypt/orders", body: `{"ciphertext": "$CIPHERTEXT", "context": "YQ=="}`},
	{line: "decrypt/orders", body: `{"ciphertext": "$CIPHERTEXT", "associated_data": "Yg=="}`,
		differs: "decrypting with another `context`"},
	{line: "rewrap/orders", body: `{"ciphertext": "$CIPHERTEXT", "context": "YQ==", "associated_data": "Yg=="}`,
		differs: "`rewrap` with `associated_data`"},
	{line: "encrypt/orders", body: hi},
	{line: "rewrap/orders", body: `{"ciphertext": "$CIPHERTEXT\n", "key_version": 2}`},
	{line: "rewrap/orders", body: `{"ciphertext": "$CIPHERTEXT", "encrypt_padding_scheme": "oaep"}`},
	{line: "decrypt/orders", body: `{"ciphertext": "$CIPHERTEXT"}`},
	{line: "decrypt/orders", body: `{"ciphertext": "$CIPHERTEXT", "padding_scheme": "oaep"}`},
	{line: "decrypt/orders", body: `{"ciphertext": " $CIPHERTEXT"}`},
	{line: "decrypt/orders", body: `{"ciphertext": "$BARE"}`, differs: "a ciphertext without `vault:v1:`"},
	{line: "decrypt/orders", body: `{}`},
	{line: "datakey/plaintext/orders", body: `{"bits": "128"}`},
	{line: "datakey/wrapped/orders"},
	{line: "datakey/wrapped/orders", body: `{"bits": 0}`},
	{line: "datakey/wrapped/orders", body: `{"padding_scheme": "oaep"}`},
	{line: "datakey/wrapped/orders", body: `{"associated_data": "YQ=="}`, differs: "`datakey` with `associated_data`", at: "warnings"},
	{line: "datakey/wrapped/orders", body: `{"nonce": "AAAAAAAAAAAAAAAA"}`, differs: vaultFails},

	// Batches.
	{line: "datakey/wrapped/orders", body: batchOf(1, `{}`), differs: "`datakey` with `batch_input`",
		at: "data.batch_results data.ciphertext data.key_version warnings"},
	{line: "encrypt/orders", body: `{"batch_input": "aGk="}`, differs: vaultFails},
	{line: "encrypt/orders", body: `{"associated_data": "YQ==", "batch_input": [` + hi + `]}`,
		differs: "`context`, `associated_data` or `bits` beside `batch_input`, and not in every item"},
	{line: "encrypt/orders", body: batchOf(1, `{"plaintext": "aGk=", "contxt": "YQ=="}`), differs: ignoredInBatch, at: "warnings"},
	{line: "encrypt/orders", body: `{"key_version": 7, "batch_input": [` + hi + `]}`, differs: ignoredInBatch, at: "warnings"},
	{line: "decrypt/orders", body: `{"context": "YQ==", "batch_input": [{"ciphertext": "$CIPHERTEXT"}]}`,
		differs: ignoredInBatch, at: "warnings"},
	{line: "encrypt/orders", body: `{"plaintext": "", "batch_input": [{"plaintext": "aGk=\n", "reference": "first"}, {"plaintext": ""}]}`},
	{line: "encrypt/orders", body: `{"partial_failure_response_code": 207, "batch_input": [` + hi + `]}`},
	{line: "encrypt/orders", body: batchOf(1000, `{"plaintext": "`+strings.Repeat("A", 136)+`"}`)},
	{line: "rewrap/orders", body: batchOf(2, `{"ciphertext": "$CIPHERTEXT"}`)},
	{line: "decrypt/orders", body: batchOf(1000, `{"ciphertext": "$CIPHERTEXT"}`)},
	{line: "encrypt/orders", body: batchOf(1001, hi), differs: "more than 1,000 items, or a body above 8 MiB"},
	{line: "encrypt/orders", body: hi + strings.Repeat(" ", 8<<20), differs: "more than 1,000 items, or a body above 8 MiB"},
	{line: "encrypt/orders", body: `{"batch_input": []}`, differs: "an empty `batch_input`"},
	{line: "encrypt/orders", body: `{"partial_failure_response_code": 207, "batch_input": [` + hi + `, {"plaintext": "?"}]}`},
	{line: "encrypt/orders", body: `{"batch_input": [{"plaintext": "?", "reference": "bad"}, ` + hi + `]}`},
	{line: "encrypt/orders", body: `{"partial_failure_response_code": 207, "batch_input": [{"plaintext": "?"}]}`},
	{line: "decrypt/orders", body: `{"partial_failure_response_code": 200, ` + oneBad, differs: emptyValues,
		at: "data.batch_results.1.plaintext"},
	{line: "rewrap/orders", body: `{` + oneBad},
	{line: "rewrap/orders", body: batchOf(1, `{"ciphertext": "x"}`),
		differs: "`rewrap`, `sign`, `verify` or `hmac` of a batch whose items all fail"},

	// HMACs.
	{line: "hmac/orders", body: input},
	{line: "verify/orders", body: `{"input": "aGk=", "hmac": "$HMAC"}`},
	{line: "verify/orders", body: `{"input": "aG8=", "hmac": "$HMAC"}`},
	{line: "verify/orders", body: `{"input": "aGk=", "hmac": "aGk="}`},
	{line: "hmac/orders/sha3-384", body: `{"input": "", "key_version": 1}`},
	{line: "verify/orders", body: `{"input": "", "hmac": "$HMAC", "hash_algorithm": "sha3-384"}`},
	{line: "verify/orders", body: `{"input": "", "hmac": "$HMAC", "algorithm": "sha3-384"}`},
	{line: "verify/orders", body: `{"input": "", "hmac": "$HMAC"}`},
	{line: "hmac/orders", body: `{}`},
	{line: "hmac/orders", body: `{"input": "aGk=", "algorithm": "md5"}`},
	{line: "hmac/orders", body: `{"input": "aGk=", "key_version": 3}`},
	{line: "hmac/orders", body: `{"batch_input": [{"input": "aGk=", "reference": "one"}, {"input": "?"}]}`,
		differs: emptyValues, at: "data.batch_results.0.valid data.batch_results.1.valid"},
	{line: "verify/orders", body: batchOf(2, `{"input": "aGk=", "hmac": "$HMAC"}`)},
	{line: "hmac/release", body: input, differs: "`hmac` with a signing key"},

	// Tenant keys.
	{line: "keys/t-1", body: `{"derived": true, "auto_rotate_period": "720h"}`, differs: readingAKey, at: ofDerivedKey},
	{line: "encrypt/t-1", body: hi},
	{line: "encrypt/t-1", body: `{"plaintext": "aGk=", "context": "YQ=="}`},
	{line: "keys/t-1/rotate", differs: readingAKey, at: ofDerivedKey},
	{line: "decrypt/t-1", body: `{"ciphertext": "$CIPHERTEXT", "context": "YQ=="}`},
	{line: "keys/t-1/config", body: `{"min_decryption_version": 3}`},
	{line: "keys/t-1/config", body: `{"min_decryption_version": 2, "min_encryption_version": 1}`},
	{line: "keys/t-1/config", body: `{"min_decryption_version": 2, "min_encryption_version": 2, "exportable": false}`,
		differs: readingAKey, at: ofDerivedKey},
	{line: "decrypt/t-1", body: `{"ciphertext": "$CIPHERTEXT", "context": "YQ=="}`},
	{line: "DELETE transit/keys/t-1"},
	{line: "keys/t-1/config", body: `{"deletion_allowed": true}`, differs: readingAKey, at: ofDerivedKey},
	{line: "DELETE transit/keys/t-1"},
	{line: "GET transit/keys/t-1"},
	{line: "encrypt/t-1", body: hi},
	{line: "keys/t-2", body: `{"type": "hmac", "key_size": 32}`, differs: readingAKey, at: "data.imported_key"},
	{line: "hmac/t-2", body: input},
	{line: "encrypt/t-2", body: hi},
	{line: "keys/t-3", body: `{"type": "ed25519"}`, differs: otherTenant},
	{line: "keys/t-4", body: `{"exportable": true}`, differs: otherTenant},
	{line: "keys/t-5", body: `{"auto_rotate_period": "24h"}`, differs: otherTenant},

	// Signing and verifying.
	{line: "sign/orders", body: input},
	{line: "sign/release", body: `{"input": "aGk=", "key_version": 2}`, differs: vaultFails},
	{line: "sign/release", body: `{}`, differs: "`sign` without `input`"},
	{line: "sign/release", body: `{"input": "aGk=", "prehashed": "yes"}`},
	{line: "sign/release", body: `{"input": "aGk=", "marshaling_algorithm": "raw"}`},
	{line: "sign/release", body: `{"input": "aGk=", "salt_length": "long"}`},
	{line: "sign/release", body: `{"input": "aGk=", "prehashed": true}`,
		differs: "`prehashed` with an input that is not as long as the hash"},
	{line: "sign/release", body: batchOf(1, `{"input": "aGk=", "hash_algorithm": "sha2-512"}`), differs: ownSignature},
	{line: "sign/release", body: batchOf(1, `{"input": "aGk=", "key_version": "4"}`), differs: ownSignature},
	{line: "sign/release", body: batchOf(1, `{"input": "aGk=", "hash_algorithm": "sha2-256"}`)},
	{line: "sign/release", body: batchOf(1, `{"input": "`+digestOfHi+`", "prehashed": true}`), differs: vaultFails},
	{line: "sign/release/sha2-384", body: input, differs: "another hash, padding or salt length than the key's"},
	{line: "sign/release", body: `{"input": "aGk=", "hash_algorithm": "sha2-512"}`,
		differs: "another hash, padding or salt length than the key's"},
	{line: "sign/pss", body: `{"input": "aGk=", "signature_algorithm": "pkcs1v15"}`,
		differs: "another hash, padding or salt length than the key's"},
	{line: "sign/pss", body: `{"input": "aGk=", "salt_length": 20}`, differs: "another hash, padding or salt length than the key's"},
	{line: "sign/release", body: `{"input": "aGk=", "algorithm": "sha2-384"}`, differs: "another hash under the old name `algorithm`"},
	{line: "sign/release", body: `{"input": "` + digestOfHi + `\n", "prehashed": "True", "key_version": "1", "context": "YQ=="}`},
	{line: "verify/release", body: `{"input": "aGk=", "signature": "$SIGNATURE\n"}`},
	{line: "verify/release/sha2-256", body: `{"input": "` + digestOfHi + `", "prehashed": 1, "signature": "$SIGNATURE"}`},
	{line: "verify/release", body: `{"input": "aG8=", "signature": "$SIGNATURE"}`},
	{line: "verify/release", body: input},
	{line: "verify/release", body: `{"input": "aGk=", "signature": "$SIGNATURE", "hmac": "vault:v1:aGk="}`},
	{line: "verify/release", body: `{"input": "aGk=", "signature": "vault:v1:?"}`, differs: "`verify` of a malformed signature"},
	{line: "sign/release", body: `{"marshaling_algorithm": "jws", "batch_input": [{"input": "aGk=", "reference": "one"}]}`},
	{line: "verify/release", body: `{"marshaling_algorithm": "jws", "batch_input": [{"input": "aGk=", "signature": "$SIGNATURE"},
		{"input": "aG8=", "signature": "$SIGNATURE", "reference": "other"}]}`},
	{line: "sign/pss", body: `{"input": "aGk=", "salt_length": "hash", "marshaling_algorithm": "jws"}`},
	{line: "verify/pss", body: `{"input": "aGk=", "signature": "$SIGNATURE", "salt_length": 32, "marshaling_algorithm": "jws"}`},
	{line: "verify/pss", body: `{"input": "aGk=", "signature": "$SIGNATURE", "salt_length": 20, "marshaling_algorithm": "jws"}`},
	{line: "GET transit/keys/edwards", differs: readingAKey, at: "data.imported_key data.supports_derivation"},
	{line: "sign/edwards", body: `{"input": "aGk=", "hash_algorithm": "sha2-512"}`},
	{line: "sign/edwards", body: input},
	{line: "verify/edwards", body: `{"input": "aGk=", "signature": "$SIGNATURE"}`},
	{line: "verify/edwards", body: `{"input": "aG8=", "signature": "$SIGNATURE"}`},
	{line: "sign/edwards", body: `{"marshaling_algorithm": "jws", "batch_input": [{"input": "aGk="}, {"input": "?"}]}`,
		differs: emptyValues, at: "data.batch_results.1.key_version"},
	{line: "sign/pss", body: input},
	{line: "verify/pss", body: `{"input": "aGk=", "signature": "$SIGNATURE"}`},
	{line: "verify/pss", body: `{"input": "aGk=", "signature": "$SIGNATURE", "salt_length": "hash"}`,
		differs: "signing with `salt_length=auto`, the default", at: "data.valid"},
}

package blob_test

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"chancery/kms/blob"
	"chancery/test/kit/expect"
)

// The vectors were computed from docs/reference/encodings.md with Python's cryptography package. They must never change.
func TestVectors(t *testing.T) {
	var vectors []struct {
		Secret, Nonce, Plaintext, Blob, KeyNamed1 []byte
		Name, ID                                  string
		Version                                   uint16
		blob.Binding
	}

	text, err := os.ReadFile("testdata/vectors.json")
	if err = cmp.Or(err, json.Unmarshal(text, &vectors)); err != nil || len(vectors) == 0 {
		t.Fatalf("reading the vectors: got %d, %v; want some", len(vectors), err)
	}

	for _, v := range vectors {
		derive := func(message []byte) []byte {
			mac := hmac.New(sha256.New, v.Secret)
			mac.Write(message)
			return mac.Sum(nil)
		}

		h := blob.Header{Key: blob.IDOf(v.Name), Version: v.Version, Nonce: [20]byte(v.Nonce)}
		key := derive(h.Message())
		encrypted, err := blob.Encrypt(key, h, v.Binding, v.Plaintext)
		if err != nil {
			t.Fatalf("Seal for %v: %v", v.Name, err)
		}
		if !bytes.Equal(encrypted, v.Blob) {
			t.Errorf("Seal for %v: the blob is %x, want %x", v.Name, encrypted, v.Blob)
		}
		expect.Equal(t, fmt.Sprintf("Seal for %v: the ID of the key", v.Name), h.ID(), v.ID)
		if !bytes.Equal(derive(blob.NamedMessage(h.Key, "1")), v.KeyNamed1) {
			t.Errorf("Seal for %v: the derived key named 1 is %x, want %x",
				v.Name, derive(blob.NamedMessage(h.Key, "1")), v.KeyNamed1)
		}

		if got, err := blob.Open(key, v.Blob, v.Binding); err != nil || !bytes.Equal(got, v.Plaintext) {
			t.Errorf("Open for %s = %q, %v; want %q", v.Name, got, err, v.Plaintext)
		}

		for i := range encrypted {
			changed := bytes.Clone(encrypted)
			changed[i] ^= 1
			if _, err := blob.Open(key, changed, v.Binding); err == nil {
				t.Errorf("byte %d is not authenticated", i)
			}
		}

		nested := `{"meta": "` + base64.StdEncoding.EncodeToString([]byte(blob.VaultText(encrypted))) + `"}`
		nested = base64.StdEncoding.EncodeToString([]byte(nested))
		for _, container := range []string{"head" + string(encrypted), blob.VaultText(encrypted), nested, strings.ToUpper(v.ID) + "\n"} {
			if got := blob.Find([]byte(container)); !slices.Equal(got, []string{v.ID}) {
				t.Errorf("found %v in %q, want %s", got, container, v.ID)
			}
		}
	}
}

// These inputs of the HSM were computed from the same page, in Python. They must never change either.
func TestVectorOfATenantKey(t *testing.T) {
	const (
		header  = "c14348530b7c1d2e3f404a5b8c6d7e8f90a1b2c300036ab13b800002000102030405060708090a0b0c0d"
		message = "000000016368616e636572792f7365616c2f763100016ab13b80432800359dd3bf0c6c82b3176d96880e00000100"
		macKey  = "000000016368616e636572792f7365616c2f76310001f7714576041e3214de1bc727ee87b2107346b39300000100"
	)

	raw, _ := hex.DecodeString(header)
	h, _ := blob.Parse(raw)
	if h.Version != 3 || h.HSMVersion() != 2 || hex.EncodeToString(h.Message()) != message {
		t.Errorf("the header %+v has the message %x; want version 3, HSM version 2 and %s", h, h.Message(), message)
	}
	if got := hex.EncodeToString(blob.MACMessage(h.Key, h.Version)); got != macKey {
		t.Errorf("the HMAC key is derived from %s", got)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(blob.Header{Version: 1}.Bytes())
	f.Add([]byte(blob.VaultText(blob.Header{}.Bytes())))

	f.Fuzz(func(t *testing.T, b []byte) {
		found := blob.Find(b)
		if h, ok := blob.Parse(b); ok && (!bytes.HasPrefix(b, h.Bytes()) || found[0] != h.ID()) {
			t.Errorf("%x is read as %+v", b, h)
		}
		if encrypted, ok := blob.FromText(string(b)); ok && len(encrypted) < blob.HeaderSize {
			t.Errorf("%q is read as a blob", b)
		}
	})
}

package dbkey_test

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"

	"chancery/dbstore/dbkey"
	"chancery/test/kit/expect"
)

// Stored tags must stay valid, so their bytes are spelled out here.
func TestTagIsATruncatedHMAC(t *testing.T) {
	key := sha256.Sum256([]byte("secret"))
	mac := hmac.New(sha256.New, key[:])
	mac.Write([]byte("\x00\x02\x03row\x04\x00\x01\x02\x01\x03\x02\x02ab"))

	expect.Equal(t, "the tag", dbkey.New([]byte("secret")).Tag("row", nil, true, -2, "ab"), mac.Sum(nil)[:16])
}

func TestTagFitsNothingElse(t *testing.T) {
	key := dbkey.New([]byte("secret"))
	tag := key.Tag("row", "ab", "c")
	expect.Equal(t, "the same values", key.Authentic(tag, "row", []byte("ab"), "c"), true)

	expect.Equal(t, "a moved border", key.Authentic(tag, "row", "a", "bc"), false)
	expect.Equal(t, "another label", key.Authentic(tag, "other", "ab", "c"), false)
	expect.Equal(t, "a derived key", key.Derive("epoch", 1).Authentic(tag, "row", "ab", "c"), false)
	expect.Equal(t, "no tag", key.Authentic(nil, "row", "ab", "c"), false)
}

func TestChangedCiphertextIsRefused(t *testing.T) {
	key := dbkey.New([]byte("secret"))
	ciphertext, err := key.Encrypt("changes", []byte("text"))
	expect.ErrorIs(t, "Encrypt", err, nil)

	plaintext, err := key.Decrypt("changes", ciphertext)
	expect.ErrorIs(t, "Decrypt", err, nil)
	expect.Equal(t, "the plaintext", string(plaintext), "text")

	for i := range ciphertext {
		changed := bytes.Clone(ciphertext)
		changed[i] ^= 1
		for _, bad := range [][]byte{changed, ciphertext[:i]} {
			if _, err := key.Decrypt("changes", bad); err == nil {
				t.Errorf("Decrypt(changed or cut at byte %d) = nil, want an error", i)
			}
		}
	}
}

func FuzzCutValues(f *testing.F) {
	f.Add(dbkey.AppendValues(nil, []any{nil, -7, "text", []byte{}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		values, _, err := dbkey.CutValues(b)
		if err != nil {
			return
		}

		again, rest, err := dbkey.CutValues(dbkey.AppendValues(nil, values))
		expect.ErrorIs(t, "decoding what was encoded", err, nil)
		expect.Equal(t, "the values", again, values)
		expect.Equal(t, "bytes after them", len(rest), 0)
	})
}

func TestTruncatedValuesAreRefused(t *testing.T) {
	for _, values := range [][]any{{int64(300)}, {"text"}, {nil, int64(1), ""}} {
		encoded := dbkey.AppendValues(nil, values)
		_, _, err := dbkey.CutValues(encoded)
		expect.ErrorIs(t, fmt.Sprintf("all bytes of %v", values), err, nil)

		for length := range len(encoded) {
			_, _, err := dbkey.CutValues(encoded[:length])
			expect.Error(t, fmt.Sprintf("the first %d bytes of %v", length, values), err, "malformed")
		}
	}
}

func TestEachCiphertextHasItsOwnSalt(t *testing.T) {
	key := dbkey.New([]byte("secret"))
	first, firstErr := key.Encrypt("label", nil)
	second, secondErr := key.Encrypt("label", nil)

	expect.ErrorIs(t, "Encrypt", errors.Join(firstErr, secondErr), nil)
	expect.Equal(t, "whether the salts are equal", bytes.Equal(first[:8], second[:8]), false)
}

func TestWrappedKeyIsHiddenAndOpensOnlyInItsContext(t *testing.T) {
	wrapping := dbkey.New([]byte("secret"))
	key := [32]byte{1, 2, 3}
	wrapped, tag := wrapping.Wrap("label", 1, key)
	expect.Equal(t, "whether the key is in clear", wrapped == key, false)

	unwrapped, _ := wrapping.Unwrap("label", 1, wrapped, tag)
	expect.Equal(t, "the unwrapped key", unwrapped, key)

	_, ok := wrapping.Unwrap("label", 2, wrapped, tag)
	expect.Equal(t, "whether it opens in another context", ok, false)
}

func TestCiphertextNeedsAWholeSalt(t *testing.T) {
	for length, reason := range map[int]string{15: "too short", 16: "message authentication failed"} {
		_, err := dbkey.New([]byte("secret")).Decrypt("label", make([]byte, length))
		expect.Error(t, fmt.Sprintf("Decrypt of %d bytes", length), err, reason)
	}
}

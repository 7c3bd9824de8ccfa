package rsapad_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"math/big"
	"testing"

	"chancery/internal/rsapad"
)

// FuzzBlocks compares with the standard library, on blocks that it padded and on changed ones.
func FuzzBlocks(f *testing.F) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		f.Fatal(err)
	}

	power := func(b []byte, exponent *big.Int) []byte {
		return new(big.Int).Exp(new(big.Int).SetBytes(b), exponent, key.N).FillBytes(make([]byte, 256))
	}
	for _, message := range [][]byte{nil, {0, 1, 0}, make([]byte, 190)} {
		ciphertext, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, &key.PublicKey, message, []byte("label"))
		if err != nil {
			f.Fatal(err)
		}
		block := power(ciphertext, key.D)
		f.Add(block)
		f.Add(append([]byte{1}, block[1:]...))
	}

	for _, padding := range []int{7, 8, 253, 254} {
		f.Add(append([]byte{0, 2}, bytes.Repeat([]byte{9}, padding)...))
	}

	f.Fuzz(func(t *testing.T, start []byte) {
		block := make([]byte, 256)
		copy(block, start)
		block[0] &= 0x7f
		ciphertext := power(block, big.NewInt(int64(key.E)))
		want, err := rsa.DecryptOAEP(sha256.New(), nil, key, ciphertext, []byte("label"))
		if got, ok := rsapad.OAEP(block, crypto.SHA256, crypto.SHA256, []byte("label")); ok != (err == nil) || !bytes.Equal(got, want) {
			t.Errorf("OAEP: %x, want %x, %v", got, want, err)
		}

		want, err = key.Decrypt(nil, ciphertext, nil)
		got := rsapad.PKCS1(block)
		if err == nil && !bytes.Equal(got, want) || err != nil && len(got) > 8 && bytes.HasSuffix(block, got) ||
			!bytes.Equal(got, rsapad.PKCS1(block)) {
			t.Errorf("PKCS #1: %x, want %x, %v", got, want, err)
		}
	})
}

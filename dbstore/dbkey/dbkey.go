// Package dbkey authenticates and encrypts what is stored in the database, under a secret that is not stored there.
package dbkey

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"hash"
	"sync"
)

// TagSize is the length of a tag: HMAC-SHA-256, truncated to half as RFC 2104 §5 allows.
const TagSize = 16

// Key is safe for concurrent use. A nil Key stands for a database that is not protected: it makes no tags, and accepts every row.
type Key struct{ macs sync.Pool }

// mac is an HMAC whose key is set up, with room for its input.
type mac struct {
	hash.Hash
	buffer []byte
}

// New returns the key of a secret, which must be random.
func New(secret []byte) *Key {
	sum := sha256.Sum256(secret)
	k := &Key{}
	k.macs.New = func() any { return &mac{Hash: hmac.New(sha256.New, sum[:])} }
	return k
}

// sum returns the HMAC of a label and values. use keeps tags, which are stored, apart from derived keys.
func (k *Key) sum(use byte, label string, values []any) [sha256.Size]byte {
	m := k.macs.Get().(*mac)
	defer k.macs.Put(m)

	m.buffer = appendBytes(append(m.buffer[:0], use), label)
	m.buffer = AppendValues(m.buffer, values)

	m.Reset()
	m.Write(m.buffer)
	return [sha256.Size]byte(m.Sum(m.buffer[:0]))
}

const (
	useTag = iota
	useDerive
	useEncrypt
)

// Derive returns an independent key for each label and context.
func (k *Key) Derive(label string, context ...any) *Key {
	secret := k.sum(useDerive, label, context)
	return New(secret[:])
}

// Tag returns the MAC of some values, as [AppendValues] takes them. The label says what they are, so that a tag is valid nowhere else.
func (k *Key) Tag(label string, values ...any) []byte {
	if k == nil {
		return nil
	}
	sum := k.sum(useTag, label, values)
	return sum[:TagSize]
}

// Authentic reports whether [Key.Tag] has made the tag for these values.
func (k *Key) Authentic(tag []byte, label string, values ...any) bool {
	return k == nil || hmac.Equal(tag, k.Tag(label, values...))
}

// Each message has its own AES key, derived from a random salt. So GCM's limit of 2³² messages (NIST SP 800-38D §8.3) does not apply.
const saltSize = 16

func (k *Key) cipher(label string, salt []byte) (cipher.AEAD, error) {
	secret := k.sum(useEncrypt, label, []any{salt})
	block, err := aes.NewCipher(secret[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Encrypt encrypts and authenticates a message with AES-256-GCM.
func (k *Key) Encrypt(label string, plaintext []byte) ([]byte, error) {
	salt := make([]byte, saltSize)
	rand.Read(salt)

	gcm, err := k.cipher(label, salt)
	if err != nil {
		return nil, err
	}
	return gcm.Seal(salt, nil, plaintext, nil), nil
}

// Decrypt is the inverse of [Key.Encrypt].
func (k *Key) Decrypt(label string, ciphertext []byte) ([]byte, error) {
	if len(ciphertext) < saltSize {
		return nil, errors.New("the ciphertext is too short")
	}

	gcm, err := k.cipher(label, ciphertext[:saltSize])
	if err != nil {
		return nil, err
	}
	return gcm.Open(nil, nil, ciphertext[saltSize:], nil)
}

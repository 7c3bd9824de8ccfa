// Package dbkey authenticates and encrypts what is stored in the database, under a secret that is not stored there.
package dbkey

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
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
	useWrap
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

// Wrap encrypts a random key without making it longer. This is the SIV construction with HMAC: the tag of the key and its context is
// also the IV from which the key stream is derived.
func (k *Key) Wrap(label string, context any, key [32]byte) (wrapped [32]byte, tag []byte) {
	tag = k.Tag(label, context, key[:])
	return k.mask(label, tag, key), tag
}

// Unwrap is the inverse of [Key.Wrap]. A nil Key unwraps nothing.
func (k *Key) Unwrap(label string, context any, wrapped [32]byte, tag []byte) (key [32]byte, ok bool) {
	if k == nil {
		return [32]byte{}, false
	}

	key = k.mask(label, tag, wrapped)
	if !k.Authentic(tag, label, context, key[:]) {
		return [32]byte{}, false
	}
	return key, true
}

func (k *Key) mask(label string, iv []byte, text [32]byte) [32]byte {
	stream := k.sum(useWrap, label, []any{iv})
	subtle.XORBytes(text[:], text[:], stream[:])
	return text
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

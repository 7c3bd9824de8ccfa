// Package blob implements the format of an encrypted message. Blobs are kept by others indefinitely, so it can never change; the vectors in
// testdata pin it, and docs/reference/encodings.md specifies it.
//
//	blob   = header ‖ AES-256-GCM(plaintext)
//	header = 0xC1 "CHS" ‖ key ID 16 ‖ version u16 ‖ nonce 20
//
// The nonce selects a key that encrypts this message alone. So the IV is constant, and no key wears out.
//
// The blob of a tenant key has a random key ID. Its nonce has the version of the family's key after the time, and the HSM derives
// from a hash of the whole header.
package blob

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"time"
	"uuid"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyuse"
)

const magic = "\xc1CHS"

// Sizes in bytes.
const (
	HeaderSize = len(magic) + 16 + 2 + 20
	TagSize    = 16
)

// ErrInvalid means that a blob is not one, was changed, or is bound to something else.
var ErrInvalid = errors.New("the ciphertext was changed, or belongs to another context")

// KeyID identifies a key across its versions. It follows from the name, so it survives a restore.
type KeyID [16]byte

// IDOf returns the ID of a key, a UUID of version 8 (RFC 9562 §5.8).
func IDOf(name string) KeyID {
	sum := audit.Digest("key-id", []byte(name))
	sum[6] = sum[6]&0x0f | 0x80 // version
	sum[8] = sum[8]&0x3f | 0x80 // variant
	return KeyID(sum[:16])
}

func (id KeyID) String() string { return uuid.UUID(id).String() }

// MarshalText writes the ID as a UUID.
func (id KeyID) MarshalText() ([]byte, error) { return uuid.UUID(id).MarshalText() }

// UnmarshalText reads a UUID.
func (id *KeyID) UnmarshalText(text []byte) error { return (*uuid.UUID)(id).UnmarshalText(text) }

// NewTenantID returns the ID of a new tenant key, a UUID of version 4. A later key of the same name has another.
func NewTenantID() KeyID { return KeyID(uuid.NewV4()) }

// OfTenant reports whether the ID belongs to a tenant key.
func (id KeyID) OfTenant() bool { return id[6]>>4 == 4 }

// Header says which key opens a blob.
type Header struct {
	Key     KeyID
	Version uint16
	Nonce   keyuse.DerivationNonce
}

// NewNonce returns the time in seconds and 16 random bytes.
func NewNonce(now time.Time) (n keyuse.DerivationNonce) {
	binary.BigEndian.PutUint32(n[:], uint32(now.Unix()))
	rand.Read(n[4:])
	return n
}

// NewTenantHeader returns the header for a message under a version of a tenant key and a version of its family's key.
func NewTenantHeader(key KeyID, version, familyVersion int, now time.Time) Header {
	h := Header{Key: key, Version: uint16(version), Nonce: NewNonce(now)}
	binary.BigEndian.PutUint16(h.Nonce[4:], uint16(familyVersion))
	return h
}

// HSMVersion returns the version of the key in the HSM that derives the blob's key.
func (h Header) HSMVersion() int {
	if h.Key.OfTenant() {
		return int(binary.BigEndian.Uint16(h.Nonce[4:]))
	}
	return int(h.Version)
}

// Bytes encodes the header.
func (h Header) Bytes() []byte {
	return slices.Concat([]byte(magic), h.Key[:], []byte{byte(h.Version >> 8), byte(h.Version)}, h.Nonce[:])
}

// Parse reads the header at the start of b.
func Parse(b []byte) (h Header, ok bool) {
	if len(b) < HeaderSize || string(b[:len(magic)]) != magic {
		return h, false
	}
	return Header{Key: KeyID(b[4:]), Version: binary.BigEndian.Uint16(b[20:]), Nonce: keyuse.DerivationNonce(b[22:])}, true
}

// Message returns the input from which the HSM derives the blob's key.
func (h Header) Message() []byte {
	nonce := h.Nonce
	if h.Key.OfTenant() {
		sum := audit.Digest("tenant-message", h.Bytes())
		copy(nonce[4:], sum[:]) // the time stays, by which the audit log indexes uses
	}
	return keyuse.DerivationInput(keyuse.DomainMessage, nonce)
}

// ID returns the name of the blob in the audit log, in hex. It is the same when the blob is encrypted and whenever it is decrypted.
func (h Header) ID() string {
	return hex.EncodeToString(keyuse.Subject(audit.PurposeEncryption, h.Message()))
}

// Binding holds the values that must be presented again to decrypt a blob.
type Binding struct {
	Context map[string]string // recorded, and subject to policy
	AAD     []byte            // opaque
}

// associatedData gives each part its length, so that no two bindings are encoded alike.
func associatedData(header []byte, b Binding) []byte {
	out := binary.BigEndian.AppendUint32(slices.Clip(header), uint32(len(b.Context)))
	for _, name := range slices.Sorted(maps.Keys(b.Context)) {
		for _, s := range []string{name, b.Context[name]} {
			out = append(binary.BigEndian.AppendUint32(out, uint32(len(s))), s...)
		}
	}
	return append(out, b.AAD...)
}

// GCM returns AES-GCM under a key.
func GCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

var zeroIV [12]byte

// Encrypt encrypts with the key that was derived from the header's message. The header must be used only once.
func Encrypt(derived []byte, h Header, b Binding, plaintext []byte) ([]byte, error) {
	gcm, err := GCM(derived)
	if err != nil {
		return nil, err
	}
	header := h.Bytes()
	return gcm.Seal(header, zeroIV[:], plaintext, associatedData(header, b)), nil
}

// Open decrypts with the key that was derived from the blob's header. Errors: ErrInvalid.
func Open(derived, blob []byte, b Binding) ([]byte, error) {
	if len(blob) < HeaderSize {
		return nil, ErrInvalid
	}

	gcm, err := GCM(derived)
	if err != nil {
		return nil, ErrInvalid
	}
	plaintext, err := gcm.Open([]byte{}, zeroIV[:], blob[HeaderSize:], associatedData(blob[:HeaderSize], b))
	if err != nil {
		return nil, ErrInvalid
	}

	return plaintext, nil
}

// NamedMessage returns the input from which the HSM derives a named key.
func NamedMessage(key KeyID, name string) []byte {
	sum := audit.Digest("named-key", append(key[:], name...))
	return keyuse.DerivationInput(keyuse.DomainNamed, keyuse.DerivationNonce(sum[:20]))
}

// MACMessage returns the input from which the HSM derives the HMAC key of a version of a key.
func MACMessage(key KeyID, version uint16) []byte {
	sum := audit.Digest("mac-key", binary.BigEndian.AppendUint16(key[:], version))
	return keyuse.DerivationInput(keyuse.DomainMessage, keyuse.DerivationNonce(sum[:20]))
}

package p11object

import (
	"crypto"
	"crypto/aes"
	"errors"
	"fmt"
)

// Mode is a mode of AES, or the hash of an HMAC as [crypto.Hash.String] names it.
type Mode string

// The modes of AES. The agent pads, so that a message can come in parts.
const (
	CBC Mode = "cbc"
	GCM Mode = "gcm"
)

// Hash returns the hash of an HMAC, or 0.
func (m Mode) Hash() crypto.Hash {
	for _, h := range []crypto.Hash{crypto.SHA1, crypto.SHA224, crypto.SHA256, crypto.SHA384, crypto.SHA512} {
		if h.String() == string(m) {
			return h
		}
	}
	return 0
}

// SessionKey is a key without a record, which lasts as long as the agent remembers its seed.
type SessionKey struct {
	Seed    []byte `json:"seed"`
	Kind    Kind   `json:"kind"`
	Size    int    `json:"size"`
	Version int    `json:"family_version,omitzero"` // of its first use; 0: this is the first
}

// SeedSize is the length of [SessionKey.Seed].
const SeedSize = 16

// Use asks for one use of a key.
type Use struct {
	Key     string      `json:"key"` // the ID of a tenant key; with Session, the name of the family
	Session *SessionKey `json:"session,omitzero"`
	Action  Flag        `json:"action"` // encrypt, decrypt, sign or verify
	Mode    Mode        `json:"mode"`
	IV      []byte      `json:"iv,omitempty"`
	AAD     []byte      `json:"associated_data,omitempty"`
	TagSize int         `json:"tag_size,omitzero"` // of GCM, in bytes; the tag follows the ciphertext
	Data    []byte      `json:"data,omitempty"`
	MAC     []byte      `json:"mac,omitempty"`    // to verify
	DryRun  bool        `json:"dry_run,omitzero"` // only ask whether it is allowed
}

// Kind returns the kind of key that the mode needs.
func (u Use) Kind() Kind {
	if u.Mode == CBC || u.Mode == GCM {
		return AES
	}
	return HMAC
}

// Check says what is wrong with the parameters, or with the length of the data.
func (u Use) Check() error {
	ciphers := u.Action == Encrypt || u.Action == Decrypt
	macs := u.Action == Sign || u.Action == Verify
	switch {
	case u.Kind() == AES && !ciphers, u.Kind() == HMAC && (!macs || u.Mode.Hash() == 0):
		return errors.New("encrypt and decrypt take the modes cbc and gcm; sign and verify take a hash, such as SHA-256")
	case u.Mode != GCM && (u.TagSize != 0 || len(u.AAD) > 0), macs && len(u.IV) > 0, u.Action != Verify && len(u.MAC) > 0:
		return errors.New("there is a parameter that this mode or action does not take")
	case u.DryRun && u.Action != Encrypt: // a dry run of a verification would look like a success
		return errors.New("only an encryption has a dry run")
	case len(u.Data) > u.MaxData():
		return fmt.Errorf("a message has at most %d bytes", MaxMessage)
	case u.Mode == CBC && (len(u.IV) != aes.BlockSize || len(u.Data)%aes.BlockSize != 0):
		return errors.New("CBC takes an IV of 16 bytes, and whole blocks")
	case u.Mode == GCM:
		return u.checkGCM()
	}

	return nil
}

// MaxData returns how long Data may be: a message with its padding or tag.
func (u Use) MaxData() int {
	if u.Mode == CBC {
		return MaxMessage + aes.BlockSize
	}
	if u.Action == Decrypt {
		return MaxMessage + u.TagSize
	}
	return MaxMessage
}

// checkGCM allows the tags of NIST SP 800-38D §5.2.1.2. AWS CloudHSM's library wants an IV of zeros, which it replaces with a random
// one. p11-kit brings no IV back, so a program that was written for it would use the same IV each time.
func (u Use) checkGCM() error {
	switch {
	case len(u.IV) < 12 || len(u.IV) > 64 || u.TagSize < 12 || u.TagSize > 16 || len(u.IV) != 12 && u.TagSize != 16:
		return errors.New("GCM takes an IV of 12 bytes with a tag of 96 to 128 bits, or one of 13 to 64 bytes with a tag of 128 bits")
	case len(u.AAD) > MaxAAD:
		return fmt.Errorf("the associated data has at most %d bytes", MaxAAD)
	case u.Action == Encrypt && string(u.IV) == string(make([]byte, len(u.IV))):
		return errors.New("the IV is all zeros, and the token cannot fill it in; choose a random one for each message")
	}
	return nil
}

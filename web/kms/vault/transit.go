package vault

import (
	"bytes"
	"context"
	"strconv"

	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
)

// scalar is a number or boolean as text. Vault's command line sends them as strings.
type scalar string

func (s *scalar) UnmarshalJSON(b []byte) error {
	if string(b) != "null" {
		*s = scalar(bytes.Trim(b, `"`))
	}
	return nil
}

// bindingMembers are what a ciphertext is bound to.
type bindingMembers struct {
	Context        []byte `json:"context"`
	AssociatedData []byte `json:"associated_data"`
}

func (m bindingMembers) binding() blob.Binding { return blob.VaultBinding(m.Context, m.AssociatedData) }

// withVersion returns the caller of a request that encrypts. Its key_version may name only the current version.
func (c *call) withVersion(version scalar) kms.Caller {
	caller := c.caller
	caller.CheckVersion = func(current int) error {
		if version != "" && version != "0" && string(version) != strconv.Itoa(current) {
			return kms.Refuse(refusal.Invalid, "key_version: only the current version, %d, encrypts", current)
		}
		return nil
	}
	return caller
}

type encryptRequest struct {
	bindingMembers
	Plaintext []byte `json:"plaintext"`
	Nonce     string `json:"nonce"`
	Version   scalar `json:"key_version"`
}

// ciphertextAnswer is that of encrypt, rewrap and datakey/wrapped.
type ciphertextAnswer struct {
	Ciphertext string `json:"ciphertext"`
	Version    int    `json:"key_version"`
}

func newCiphertextAnswer(r kms.Result) *ciphertextAnswer {
	return &ciphertextAnswer{Ciphertext: blob.VaultText(r.Ciphertext), Version: r.Version}
}

func (c *call) encrypt(ctx context.Context, key string, in encryptRequest) (*ciphertextAnswer, error) {
	if in.Plaintext == nil || in.Nonce != "" {
		return nil, kms.Refuse(refusal.Invalid, "give plaintext in base64, and no nonce")
	}
	r, err := c.Sealing.Seal(ctx, c.withVersion(in.Version), key, in.Plaintext, in.binding())
	if err != nil {
		return nil, err
	}
	return newCiphertextAnswer(r), nil
}

type decryptRequest struct {
	bindingMembers
	Ciphertext string `json:"ciphertext"`
}

type decryptAnswer struct {
	Plaintext []byte `json:"plaintext"`
}

func (in decryptRequest) toOpen(key string) kms.Sealed {
	sealed, ok := blob.FromText(in.Ciphertext)
	if !ok {
		sealed = nil // package kms words the refusal
	}
	return kms.Sealed{Key: key, Blob: sealed, Binding: in.binding()}
}

func (c *call) decrypt(ctx context.Context, key string, in decryptRequest) (*decryptAnswer, error) {
	r, err := c.Sealing.Open(ctx, c.caller, in.toOpen(key))
	if err != nil {
		return nil, err
	}
	return &decryptAnswer{Plaintext: r.Plaintext}, nil
}

type rewrapRequest struct {
	decryptRequest
	Version scalar `json:"key_version"`
}

func (c *call) rewrap(ctx context.Context, key string, in rewrapRequest) (*ciphertextAnswer, error) {
	r, err := c.Sealing.Reseal(ctx, c.withVersion(in.Version), in.toOpen(key), key, in.binding())
	if err != nil {
		return nil, err
	}
	return newCiphertextAnswer(r), nil
}

type dataKeyRequest struct {
	bindingMembers
	Bits    scalar `json:"bits"`
	Version scalar `json:"key_version"`
}

type dataKeyAnswer struct {
	ciphertextAnswer
	Plaintext []byte `json:"plaintext"`
}

// dataKeySizes are in bytes, by the bits of a request.
var dataKeySizes = map[scalar]int{"": 32, "128": 16, "256": 32, "512": 64}

func (c *call) dataKey(ctx context.Context, key string, in dataKeyRequest, reveal bool) (kms.Result, error) {
	size, ok := dataKeySizes[in.Bits]
	if !ok {
		return kms.Result{}, kms.Refuse(refusal.Invalid, "bits must be 128, 256 or 512")
	}
	return c.Sealing.DataKey(ctx, c.withVersion(in.Version), key, kms.RandomKey(size), reveal, in.binding())
}

func (c *call) plaintextDataKey(ctx context.Context, key string, in dataKeyRequest) (*dataKeyAnswer, error) {
	r, err := c.dataKey(ctx, key, in, true)
	if err != nil {
		return nil, err
	}
	return &dataKeyAnswer{ciphertextAnswer: *newCiphertextAnswer(r), Plaintext: r.Plaintext}, nil
}

func (c *call) wrappedDataKey(ctx context.Context, key string, in dataKeyRequest) (*ciphertextAnswer, error) {
	r, err := c.dataKey(ctx, key, in, false)
	if err != nil {
		return nil, err
	}
	return newCiphertextAnswer(r), nil
}

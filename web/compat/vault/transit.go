package vault

import (
	"cmp"
	"context"

	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
)

// bindingMembers are what a ciphertext is bound to.
type bindingMembers struct {
	Context        encoded `json:"context"`
	AssociatedData encoded `json:"associated_data"`
}

func (m bindingMembers) binding() blob.Binding { return blob.VaultBinding(m.Context, m.AssociatedData) }

// encryptionMembers are the members of every request that encrypts.
type encryptionMembers struct {
	Version number `json:"key_version"`
	Nonce   text   `json:"nonce"`
}

// sealer returns the caller of a request that encrypts. Its key_version may name only the current version.
func (c *call) sealer(in encryptionMembers, padding text) (kms.Caller, error) {
	if in.Nonce != "" {
		return kms.Caller{}, kms.Refuse(refusal.Invalid, "a nonce is not allowed; the server chooses it")
	}
	if padding != "" {
		return kms.Caller{}, errPadding
	}

	caller := c.caller
	caller.CheckVersion = func(current int) error {
		if in.Version != 0 && int(in.Version) != current {
			return kms.Refuse(refusal.Invalid, "key_version: only the current version, %d, encrypts", current)
		}
		return nil
	}

	return caller, nil
}

var (
	errPadding    = kms.Refuse(refusal.Invalid, "a padding scheme is for RSA, and transit/ encrypts only with encryption keys")
	errConvergent = kms.Refuse(refusal.Invalid, "convergent_encryption is not supported: equal plaintexts never give equal ciphertexts")
)

type encryptRequest struct {
	bindingMembers
	encryptionMembers
	Plaintext  encoded  `json:"plaintext"`
	Padding    text     `json:"padding_scheme"`
	Convergent flag     `json:"convergent_encryption"`
	Type       harmless `json:"type"` // of a key that the request would create
	IV         harmless `json:"iv"`   // for CBC
}

// ciphertextAnswer is the answer of encrypt, rewrap and datakey/wrapped.
type ciphertextAnswer struct {
	Ciphertext string `json:"ciphertext"`
	Version    int    `json:"key_version"`
}

func newCiphertextAnswer(r kms.Result) *ciphertextAnswer {
	return &ciphertextAnswer{Ciphertext: blob.VaultText(r.Ciphertext), Version: r.Version}
}

func (c *call) encrypt(ctx context.Context, all, in encryptRequest) (*ciphertextAnswer, error) {
	if all.Convergent || in.Convergent {
		return nil, errConvergent
	}
	if in.Plaintext == nil {
		return nil, kms.Refuse(refusal.Invalid, "give plaintext in base64")
	}

	caller, err := c.sealer(in.encryptionMembers, in.Padding)
	if err != nil {
		return nil, err
	}
	r, err := c.Encryption.Encrypt(ctx, caller, c.key, in.Plaintext, in.binding())
	if err != nil {
		return nil, err
	}

	return newCiphertextAnswer(r), nil
}

// openingMembers are the members of every request that decrypts.
type openingMembers struct {
	bindingMembers
	Ciphertext text `json:"ciphertext"`
}

func (in openingMembers) toOpen(key string) kms.Ciphertext {
	sealed, ok := blob.FromText(lineBreaks.Replace(string(in.Ciphertext)))
	if !ok {
		sealed = nil // package kms words the refusal
	}
	return kms.Ciphertext{Key: key, Blob: sealed, Binding: in.binding()}
}

type decryptRequest struct {
	openingMembers
	Padding text     `json:"padding_scheme"`
	Nonce   harmless `json:"nonce"` // a ciphertext has its own
}

type decryptAnswer struct {
	Plaintext []byte `json:"plaintext"`
}

func (c *call) decrypt(ctx context.Context, _, in decryptRequest) (*decryptAnswer, error) {
	if in.Padding != "" {
		return nil, errPadding
	}
	r, err := c.Encryption.Open(ctx, c.caller, in.toOpen(c.key))
	if err != nil {
		return nil, err
	}
	return &decryptAnswer{Plaintext: r.Plaintext}, nil
}

type rewrapRequest struct {
	openingMembers
	encryptionMembers
	OldPadding text `json:"decrypt_padding_scheme"`
	NewPadding text `json:"encrypt_padding_scheme"`
}

func (c *call) rewrap(ctx context.Context, _, in rewrapRequest) (*ciphertextAnswer, error) {
	caller, err := c.sealer(in.encryptionMembers, cmp.Or(in.OldPadding, in.NewPadding))
	if err != nil {
		return nil, err
	}
	r, err := c.Encryption.Reencrypt(ctx, caller, in.toOpen(c.key), c.key, in.binding())
	if err != nil {
		return nil, err
	}
	return newCiphertextAnswer(r), nil
}

type dataKeyRequest struct {
	bindingMembers
	encryptionMembers
	Bits    *number `json:"bits"`
	Padding text    `json:"padding_scheme"`
}

type dataKeyAnswer struct {
	ciphertextAnswer
	Plaintext []byte `json:"plaintext"`
}

func (c *call) dataKey(ctx context.Context, in dataKeyRequest, reveal bool) (kms.Result, error) {
	bits := 256
	if in.Bits != nil {
		bits = int(*in.Bits)
	}
	if bits != 128 && bits != 256 && bits != 512 {
		return kms.Result{}, kms.Refuse(refusal.Invalid, "bits must be 128, 256 or 512")
	}

	caller, err := c.sealer(in.encryptionMembers, in.Padding)
	if err != nil {
		return kms.Result{}, err
	}

	return c.Encryption.DataKey(ctx, caller, c.key, kms.RandomKey(bits/8), reveal, in.binding())
}

func (c *call) plaintextDataKey(ctx context.Context, _, in dataKeyRequest) (*dataKeyAnswer, error) {
	r, err := c.dataKey(ctx, in, true)
	if err != nil {
		return nil, err
	}
	return &dataKeyAnswer{ciphertextAnswer: *newCiphertextAnswer(r), Plaintext: r.Plaintext}, nil
}

func (c *call) wrappedDataKey(ctx context.Context, _, in dataKeyRequest) (*ciphertextAnswer, error) {
	r, err := c.dataKey(ctx, in, false)
	if err != nil {
		return nil, err
	}
	return newCiphertextAnswer(r), nil
}

package aws

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"time"

	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
)

// dataKeyRequest is the request of GenerateDataKey, with or without plaintext.
type dataKeyRequest struct {
	common
	Key     string            `json:"KeyId"`
	Context map[string]string `json:"EncryptionContext"`
	Spec    string            `json:"KeySpec"`
	Size    *int              `json:"NumberOfBytes"`
}

type dataKeyAnswer struct {
	Key        string `json:"KeyId"`
	Material   string `json:"KeyMaterialId"`
	Ciphertext []byte `json:"CiphertextBlob"`
	Plaintext  []byte `json:"Plaintext,omitzero"`
}

func (in dataKeyRequest) size() (int, error) {
	switch {
	case in.Spec == "" && in.Size != nil:
		return *in.Size, nil
	case in.Spec == "AES_128" && in.Size == nil:
		return 16, nil
	case in.Spec == "AES_256" && in.Size == nil:
		return 32, nil
	}
	return 0, kms.Refuse(refusal.Invalid, "give either NumberOfBytes, or a KeySpec of AES_128 or AES_256")
}

func (c *call) dataKey(ctx context.Context, in dataKeyRequest) (*dataKeyAnswer, error) {
	return c.generateKey(ctx, in, true)
}

func (c *call) dataKeyWithoutPlaintext(ctx context.Context, in dataKeyRequest) (*dataKeyAnswer, error) {
	return c.generateKey(ctx, in, false)
}

func (c *call) generateKey(ctx context.Context, in dataKeyRequest, reveal bool) (*dataKeyAnswer, error) {
	size, err := in.size()
	if err != nil {
		return nil, err
	}

	k, err := c.symmetricKey(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	r, err := c.Encryption.DataKey(ctx, c.caller, k.Reference(), kms.RandomKey(size), reveal, blob.Binding{Context: in.Context})
	if err != nil {
		return nil, err
	}

	return &dataKeyAnswer{Key: c.arn(in.Key, k.ID), Material: materialID(r.Material), Ciphertext: r.Ciphertext, Plaintext: r.Plaintext}, nil
}

// keyPairRequest is the request of GenerateDataKeyPair, with or without plaintext.
type keyPairRequest struct {
	common
	Key     string            `json:"KeyId"`
	Context map[string]string `json:"EncryptionContext"`
	Spec    string            `json:"KeyPairSpec"`
}

type keyPairAnswer struct {
	Key        string `json:"KeyId"`
	Material   string `json:"KeyMaterialId"`
	Spec       string `json:"KeyPairSpec"`
	Public     []byte `json:"PublicKey"`
	Ciphertext []byte `json:"PrivateKeyCiphertextBlob"`
	Plaintext  []byte `json:"PrivateKeyPlaintext,omitzero"`
}

func (c *call) dataKeyPair(ctx context.Context, in keyPairRequest) (*keyPairAnswer, error) {
	return c.generatePair(ctx, in, true)
}

func (c *call) dataKeyPairWithoutPlaintext(ctx context.Context, in keyPairRequest) (*keyPairAnswer, error) {
	return c.generatePair(ctx, in, false)
}

func (c *call) generatePair(ctx context.Context, in keyPairRequest, reveal bool) (*keyPairAnswer, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second) // finding primes can take seconds
	defer cancel()

	k, err := c.symmetricKey(ctx, in.Key)
	if err != nil {
		return nil, err
	}

	var public []byte
	generate := func() ([]byte, error) { // called only for a caller who may encrypt
		pair, err := newPair(in.Spec)
		if err != nil {
			return nil, err
		}
		public, err = x509.MarshalPKIXPublicKey(pair.Public())
		if err != nil {
			return nil, err
		}
		return x509.MarshalPKCS8PrivateKey(pair)
	}

	r, err := c.Encryption.DataKey(ctx, c.caller, k.Reference(), generate, reveal, blob.Binding{Context: in.Context})
	if err != nil {
		return nil, err
	}

	return &keyPairAnswer{
		Key: c.arn(in.Key, k.ID), Material: materialID(r.Material), Spec: in.Spec,
		Public: public, Ciphertext: r.Ciphertext, Plaintext: r.Plaintext,
	}, nil
}

var (
	pairCurves = map[string]elliptic.Curve{
		"ECC_NIST_P256": elliptic.P256(), "ECC_NIST_P384": elliptic.P384(), "ECC_NIST_P521": elliptic.P521(),
	}
	pairBits = map[string]int{"RSA_2048": 2048, "RSA_3072": 3072, "RSA_4096": 4096}
)

func newPair(spec string) (crypto.Signer, error) {
	if curve, ok := pairCurves[spec]; ok {
		return ecdsa.GenerateKey(curve, rand.Reader)
	}
	if bits, ok := pairBits[spec]; ok {
		return rsa.GenerateKey(rand.Reader, bits)
	}
	if spec == "ECC_NIST_EDWARDS25519" {
		_, private, err := ed25519.GenerateKey(rand.Reader)
		return private, err
	}

	return nil, kms.Refuse(refusal.Invalid, "KeyPairSpec must be ECC_NIST_P256, _P384, _P521 or _EDWARDS25519, or RSA_2048, _3072 or _4096")
}

type randomRequest struct {
	common
	Size  int    `json:"NumberOfBytes"`
	Store string `json:"CustomKeyStoreId"`
}

type randomAnswer struct {
	Plaintext []byte `json:"Plaintext"`
}

func (c *call) random(_ context.Context, in randomRequest) (*randomAnswer, error) {
	if in.Store != "" { // the request asks for the bytes of an HSM
		return nil, kms.Refuse(noKeyStore, "there are no custom key stores; without CustomKeyStoreId, the server's system makes the bytes")
	}
	random, err := kms.RandomKey(in.Size)()
	if err != nil {
		return nil, err
	}
	return &randomAnswer{Plaintext: random}, nil
}

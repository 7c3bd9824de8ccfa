package aws

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"encoding/hex"
	"math/big"
	"strings"

	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
)

var oaepHashes = map[string]crypto.Hash{"RSAES_OAEP_SHA_1": crypto.SHA1, "RSAES_OAEP_SHA_256": crypto.SHA256}

func checkSymmetric(algorithm string) error {
	if algorithm != "" && algorithm != symmetric {
		return kms.Refuse(refusal.WrongUsage, "the encryption algorithm of encryption keys is %s", symmetric)
	}
	return nil
}

// materialID names the version of a key that was used.
func materialID(material [32]byte) string { return hex.EncodeToString(material[:]) }

type encryptRequest struct {
	common
	Key       string            `json:"KeyId"`
	Plaintext []byte            `json:"Plaintext"`
	Context   map[string]string `json:"EncryptionContext"`
	Algorithm string            `json:"EncryptionAlgorithm"`
}

type encryptAnswer struct {
	Key        string `json:"KeyId"`
	Ciphertext []byte `json:"CiphertextBlob"`
	Algorithm  string `json:"EncryptionAlgorithm"`
}

func (c *call) encrypt(ctx context.Context, in encryptRequest) (*encryptAnswer, error) {
	if hash, ok := oaepHashes[in.Algorithm]; ok {
		return c.encryptRSA(ctx, in, hash)
	}

	k, err := c.symmetricKey(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	if err := checkLength("Plaintext", in.Plaintext, maxMessage); err != nil {
		return nil, err
	}
	if err := checkSymmetric(in.Algorithm); err != nil {
		return nil, err
	}

	r, err := c.Encryption.Encrypt(ctx, c.caller, k.Reference(), in.Plaintext, blob.Binding{Context: in.Context})
	if err != nil {
		return nil, err
	}

	return &encryptAnswer{Key: c.arn(in.Key, k.ID), Ciphertext: r.Ciphertext, Algorithm: symmetric}, nil
}

// encryptRSA uses only the public key, and is not recorded.
func (c *call) encryptRSA(ctx context.Context, in encryptRequest, hash crypto.Hash) (*encryptAnswer, error) {
	k, public, err := c.rsaKey(ctx, in.Key, in.Context)
	if err != nil {
		return nil, err
	}
	if !k.Enabled() {
		return nil, kms.Refuse(refusal.KeyDisabled, "key %s is disabled", k.Name)
	}

	if err := checkLength("Plaintext", in.Plaintext, public.Size()-2*hash.Size()-2); err != nil {
		return nil, err
	}
	if in.DryRun {
		return nil, kms.ErrDryRun
	}

	ciphertext, err := rsa.EncryptOAEP(hash.New(), rand.Reader, public, in.Plaintext, nil)
	if err != nil {
		return nil, err
	}

	return &encryptAnswer{Key: c.arn(in.Key, k.ID), Ciphertext: ciphertext, Algorithm: in.Algorithm}, nil
}

// rsaKey finds the key of a request that names an RSA algorithm.
func (c *call) rsaKey(ctx context.Context, reference string, context map[string]string) (*kms.Key, *rsa.PublicKey, error) {
	k, err := c.key(ctx, reference)
	if err != nil {
		return nil, nil, err
	}

	public, isRSA := k.Newest().Public().(*rsa.PublicKey)
	if !isRSA || k.Purpose != audit.PurposeDecrypt {
		return nil, nil, kms.Refuse(refusal.WrongUsage, "key %s is not an RSA decryption key", k.Name)
	}
	if len(context) > 0 {
		return nil, nil, kms.Refuse(refusal.Invalid, "RSA cannot bind an EncryptionContext")
	}

	return k, public, nil
}

type decryptRequest struct {
	common
	Key        string            `json:"KeyId"` // optional for an encryption key
	Ciphertext []byte            `json:"CiphertextBlob"`
	Context    map[string]string `json:"EncryptionContext"`
	Algorithm  string            `json:"EncryptionAlgorithm"`
}

type decryptAnswer struct {
	Key       string `json:"KeyId"`
	Material  string `json:"KeyMaterialId,omitzero"` // the key material ID of an encryption key
	Plaintext []byte `json:"Plaintext"`
	Algorithm string `json:"EncryptionAlgorithm"`
}

func (c *call) decrypt(ctx context.Context, in decryptRequest) (*decryptAnswer, error) {
	if hash, ok := oaepHashes[in.Algorithm]; ok {
		return c.decryptRSA(ctx, in, hash)
	}

	sealed, err := c.toOpen(ctx, in)
	if err != nil {
		return nil, err
	}
	r, err := c.Encryption.Open(ctx, c.caller, sealed)
	if err != nil {
		return nil, err
	}

	return &decryptAnswer{
		Key: c.arn(in.Key, r.KeyID), Material: materialID(r.Material), Plaintext: r.Plaintext, Algorithm: symmetric,
	}, nil
}

func (c *call) decryptRSA(ctx context.Context, in decryptRequest, hash crypto.Hash) (*decryptAnswer, error) {
	k, public, err := c.rsaKey(ctx, in.Key, in.Context)
	if err != nil {
		return nil, err
	}
	if c.ignoresCiphertext { // a dry run checks only the form, which half the modulus has
		in.Ciphertext = new(big.Int).Rsh(public.N, 1).Bytes()
	}

	r, err := c.Encryption.Decrypt(ctx, c.caller, k.Name, in.Ciphertext, &rsa.OAEPOptions{Hash: hash})
	if err != nil {
		return nil, err
	}

	return &decryptAnswer{Key: c.arn(in.Key, k.ID), Plaintext: r.Plaintext, Algorithm: in.Algorithm}, nil
}

// toOpen checks the ciphertext of an encryption key, and finds that key if the request names it.
func (c *call) toOpen(ctx context.Context, in decryptRequest) (kms.Ciphertext, error) {
	sealed := kms.Ciphertext{Blob: in.Ciphertext, Context: in.Context}
	if in.Key != "" || c.ignoresCiphertext {
		k, err := c.symmetricKey(ctx, in.Key)
		if err != nil {
			return kms.Ciphertext{}, err
		}
		sealed.Key = k.Reference()

		resource := in.Key[strings.LastIndexByte(in.Key, ':')+1:]
		if name, ok := strings.CutPrefix(resource, "alias/"); ok && k.Tenant != nil {
			sealed.Key = name // a recovered key decrypts under its former name
		}
		if c.ignoresCiphertext { // a dry run reads only the header
			sealed.Blob = append(k.NewHeader(k.Newest()).Bytes(), make([]byte, blob.TagSize)...)
		}
	}

	if err := checkLength("CiphertextBlob", sealed.Blob, maxCiphertext); err != nil {
		return kms.Ciphertext{}, err
	}
	if err := checkSymmetric(in.Algorithm); err != nil {
		return kms.Ciphertext{}, err
	}

	return sealed, nil
}

type reEncryptRequest struct {
	common
	Ciphertext           []byte            `json:"CiphertextBlob"`
	SourceKey            string            `json:"SourceKeyId"`
	SourceContext        map[string]string `json:"SourceEncryptionContext"`
	SourceAlgorithm      string            `json:"SourceEncryptionAlgorithm"`
	DestinationKey       string            `json:"DestinationKeyId"`
	DestinationContext   map[string]string `json:"DestinationEncryptionContext"`
	DestinationAlgorithm string            `json:"DestinationEncryptionAlgorithm"`
}

type reEncryptAnswer struct {
	Ciphertext           []byte `json:"CiphertextBlob"`
	SourceKey            string `json:"SourceKeyId"`
	SourceMaterial       string `json:"SourceKeyMaterialId"`
	SourceAlgorithm      string `json:"SourceEncryptionAlgorithm"`
	DestinationKey       string `json:"KeyId"`
	DestinationMaterial  string `json:"DestinationKeyMaterialId"`
	DestinationAlgorithm string `json:"DestinationEncryptionAlgorithm"`
}

func (c *call) reEncrypt(ctx context.Context, in reEncryptRequest) (*reEncryptAnswer, error) {
	source := decryptRequest{Key: in.SourceKey, Ciphertext: in.Ciphertext, Context: in.SourceContext, Algorithm: in.SourceAlgorithm}
	sealed, err := c.toOpen(ctx, source)
	if err != nil {
		return nil, err
	}

	to, err := c.symmetricKey(ctx, in.DestinationKey)
	if err != nil {
		return nil, err
	}
	if err := checkSymmetric(in.DestinationAlgorithm); err != nil {
		return nil, err
	}

	r, err := c.Encryption.Reencrypt(ctx, c.caller, sealed, to.Reference(), blob.Binding{Context: in.DestinationContext})
	if err != nil {
		return nil, err
	}

	from, _ := blob.Parse(in.Ciphertext) // the ciphertext has just been decrypted
	return &reEncryptAnswer{
		Ciphertext:           r.Ciphertext,
		SourceKey:            c.arn(in.SourceKey, from.Key),
		SourceMaterial:       materialID(r.SourceMaterial),
		SourceAlgorithm:      symmetric,
		DestinationKey:       c.arn(in.DestinationKey, to.ID),
		DestinationMaterial:  materialID(r.Material),
		DestinationAlgorithm: symmetric,
	}, nil
}

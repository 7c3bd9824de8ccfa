package aws

import (
	"cmp"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/hex"
	"strings"
	"time"

	"chancery/audit"
	"chancery/kms"
	"chancery/kms/blob"
)

var oaepHashes = map[string]crypto.Hash{"RSAES_OAEP_SHA_1": crypto.SHA1, "RSAES_OAEP_SHA_256": crypto.SHA256}

func checkSymmetric(algorithm string) error {
	if algorithm != "" && algorithm != symmetric {
		return kms.Refuse(kms.WrongUsage, "the encryption algorithm of sealing keys is %s", symmetric)
	}
	return nil
}

func (c *call) binding() blob.Binding { return blob.Binding{Context: c.EncryptionContext} }

// result starts the answer about a use of a key.
func (c *call) result(r kms.Result) output {
	return output{"KeyId": c.arn(c.Key, blob.IDOf(r.Key)), "KeyMaterialId": hex.EncodeToString(r.Material[:])}
}

func (c *call) encrypt(ctx context.Context) (output, error) {
	if hash, ok := oaepHashes[c.EncryptionAlgorithm]; ok {
		return c.oaep(ctx, hash)
	}
	k, err := c.key(ctx, c.Key)
	if err = cmp.Or(err, checkLength("Plaintext", c.Plaintext, maxMessage), checkSymmetric(c.EncryptionAlgorithm)); err != nil {
		return nil, err
	}
	r, err := c.Sealing.Seal(ctx, c.caller, k.Name, c.Plaintext, c.binding())
	return output{"KeyId": c.arn(c.Key, k.ID), "CiphertextBlob": r.Ciphertext, "EncryptionAlgorithm": symmetric}, err
}

// sealed returns the request's ciphertext. Naming its key is optional.
func (c *call) sealed(ctx context.Context, key, algorithm string, context map[string]string) (kms.Sealed, error) {
	in := kms.Sealed{Blob: c.CiphertextBlob, Binding: blob.Binding{Context: context}}
	if key != "" {
		k, err := c.key(ctx, key)
		if err != nil {
			return in, err
		}
		in.Key = k.Name
	}
	return in, cmp.Or(checkLength("CiphertextBlob", in.Blob, 6144), checkSymmetric(algorithm))
}

func (c *call) decrypt(ctx context.Context) (output, error) {
	if hash, ok := oaepHashes[c.EncryptionAlgorithm]; ok {
		return c.oaep(ctx, hash)
	}
	in, err := c.sealed(ctx, c.Key, c.EncryptionAlgorithm, c.EncryptionContext)
	if err != nil {
		return nil, err
	}
	r, err := c.Sealing.Open(ctx, c.caller, in)
	out := c.result(r)
	out["Plaintext"], out["EncryptionAlgorithm"] = r.Plaintext, symmetric
	return out, err
}

// oaep is Encrypt and Decrypt with an RSA key. Encryption uses only the public key, and is not recorded.
func (c *call) oaep(ctx context.Context, hash crypto.Hash) (output, error) {
	k, err := c.key(ctx, c.Key)
	if err != nil {
		return nil, err
	}
	out := output{"KeyId": c.arn(c.Key, k.ID), "EncryptionAlgorithm": c.EncryptionAlgorithm}
	switch public, isRSA := k.Newest().Public().(*rsa.PublicKey); {
	case !isRSA || k.Purpose != audit.PurposeDecrypt:
		err = kms.Refuse(kms.WrongUsage, "key %s is not an RSA decryption key", k.Name)
	case len(c.EncryptionContext) > 0:
		err = kms.Refuse(kms.Invalid, "RSA cannot bind an EncryptionContext")
	case c.operation == "Decrypt":
		var r kms.Result
		r, err = c.Sealing.Decrypt(ctx, c.caller, k.Name, c.CiphertextBlob, &rsa.OAEPOptions{Hash: hash})
		out["Plaintext"] = r.Plaintext
	case !k.Enabled():
		err = kms.Refuse(kms.Disabled, "key %s is disabled", k.Name)
	case c.DryRun:
		err = kms.ErrDryRun
	default:
		if err = checkLength("Plaintext", c.Plaintext, public.Size()-2*hash.Size()-2); err == nil {
			out["CiphertextBlob"], err = rsa.EncryptOAEP(hash.New(), rand.Reader, public, c.Plaintext, nil)
		}
	}
	return out, err
}

func (c *call) reEncrypt(ctx context.Context) (output, error) {
	in, badSource := c.sealed(ctx, c.SourceKey, c.SourceEncryptionAlgorithm, c.SourceEncryptionContext)
	to, err := c.key(ctx, c.DestinationKey)
	if err = cmp.Or(badSource, err, checkSymmetric(c.DestinationEncryptionAlgorithm)); err != nil {
		return nil, err
	}
	r, err := c.Sealing.Reseal(ctx, c.caller, in, to.Name, blob.Binding{Context: c.DestinationEncryptionContext})
	from, _ := blob.Parse(in.Blob)
	return output{"CiphertextBlob": r.Ciphertext, "KeyId": c.arn(c.DestinationKey, to.ID), "SourceKeyId": c.arn(c.SourceKey, from.Key),
		"SourceEncryptionAlgorithm": symmetric, "DestinationEncryptionAlgorithm": symmetric}, err
}

// generate answers with a new sealed key, in members whose names have a prefix.
func (c *call) generate(ctx context.Context, prefix string, generator kms.Generator) (output, error) {
	k, err := c.key(ctx, c.Key)
	if err != nil {
		return nil, err
	}
	reveal := !strings.HasSuffix(c.operation, "WithoutPlaintext")
	r, err := c.Sealing.DataKey(ctx, c.caller, k.Name, generator, reveal, c.binding())
	out := c.result(r)
	if out[prefix+"CiphertextBlob"] = r.Ciphertext; reveal {
		out[prefix+"Plaintext"] = r.Plaintext
	}
	return out, err
}

func (c *call) dataKey(ctx context.Context) (output, error) {
	size := map[string]int{"AES_128": 16, "AES_256": 32, "": c.NumberOfBytes}[c.KeySpec]
	if size == 0 || c.KeySpec != "" && c.NumberOfBytes != 0 {
		return nil, kms.Refuse(kms.Invalid, "give either NumberOfBytes, or a KeySpec of AES_128 or AES_256")
	}
	return c.generate(ctx, "", kms.RandomKey(size))
}

func (c *call) dataKeyPair(ctx context.Context) (output, error) {
	curve := map[string]elliptic.Curve{"ECC_NIST_P256": elliptic.P256(), "ECC_NIST_P384": elliptic.P384(), "ECC_NIST_P521": elliptic.P521()}
	bits := map[string]int{"RSA_2048": 2048, "RSA_3072": 3072, "RSA_4096": 4096}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second) // finding primes can take seconds
	defer cancel()
	var public []byte
	out, err := c.generate(ctx, "PrivateKey", func() (_ []byte, err error) {
		var pair crypto.Signer
		switch spec := c.KeyPairSpec; {
		case curve[spec] != nil:
			pair, err = ecdsa.GenerateKey(curve[spec], rand.Reader)
		case bits[spec] != 0:
			pair, err = rsa.GenerateKey(rand.Reader, bits[spec])
		default:
			err = kms.Refuse(kms.Invalid, "KeyPairSpec must be ECC_NIST_P256, _P384 or _P521, or RSA_2048, _3072 or _4096")
		}
		if err == nil {
			public, err = x509.MarshalPKIXPublicKey(pair.Public())
		}
		if err != nil {
			return nil, err
		}
		return x509.MarshalPKCS8PrivateKey(pair)
	})
	if err == nil {
		out["PublicKey"], out["KeyPairSpec"] = public, c.KeyPairSpec
	}
	return out, err
}

func (c *call) random(context.Context) (output, error) {
	random, err := kms.RandomKey(c.NumberOfBytes)()
	return output{"Plaintext": random}, err
}

package kms

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	_ "crypto/sha1" // of HMACs
	"crypto/sha256"
	_ "crypto/sha512"
	"encoding/hex"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/p11object"
	"chancery/internal/refusal"
	"chancery/kms/blob"
)

// objectActions are the audit log's words for the uses of objects.
var objectActions = map[p11object.Flag]string{
	p11object.Encrypt: ActionAESEncrypt, p11object.Decrypt: ActionAESDecrypt, p11object.Sign: ActionMAC, p11object.Verify: ActionVerifyMAC,
}

// objectKey is a key of a program, ready for one use.
type objectKey struct {
	use
	message []byte
	size    int
}

// errNotAuthentic is a wrong tag of GCM or a wrong HMAC. The audit log records that the use released nothing.
var errNotAuthentic = Refuse(refusal.BadCiphertext, "the tag or HMAC is wrong: the data was changed, or the key or a parameter differs")

// Use computes AES or an HMAC with a key that the HSM derives for this use.
//
// AES needs both permissions in both directions: the caller chooses the IV, and so could decrypt by encrypting.
func (o Objects) Use(ctx context.Context, c Caller, in p11object.Use) (p11object.Result, error) {
	find := o.keptKey
	if in.Session != nil {
		find = o.sessionKey
	}

	k, err := find(ctx, c, in)
	if err != nil {
		return p11object.Result{}, err
	}

	if in.Kind() == p11object.AES {
		err = k.key.checkBoth(c, nil)
	} else {
		err = k.key.checkAccess(c, audit.PurposeEncryption, rbac.EncryptData, nil)
	}
	if err != nil {
		return p11object.Result{}, err
	}

	if err := in.Check(); err != nil {
		return p11object.Result{}, Refuse(refusal.Invalid, "%v", err)
	}
	if err := k.checkState(); err != nil {
		return p11object.Result{}, err
	}
	if in.DryRun {
		return p11object.Result{Version: k.version.Number}, nil
	}

	done, err := o.service.run(ctx, &k.use, objectActions[in.Action], k.message, func(derived []byte) ([]byte, error) {
		key, err := hkdf.Expand(sha256.New, derived[:derivedSize], keyType(in.Kind(), k.size), k.size)
		if err != nil {
			return nil, err
		}
		defer clear(key)
		return compute(key, in)
	})
	if err != nil {
		return p11object.Result{}, err
	}

	return p11object.Result{Data: done.Value, Version: k.version.Number, Entry: done.Done, Use: done.Position}, nil
}

// keptKey derives from the version of the family's key under which the key was generated.
func (o Objects) keptKey(ctx context.Context, c Caller, in p11object.Use) (*objectKey, error) {
	k, err := o.object(ctx, c.Principal, in.Key, in.Kind())
	if err != nil {
		return nil, err
	}
	if _, known := objectActions[in.Action]; known && !k.Tenant.Object.Allows(in.Action) {
		return nil, Refuse(refusal.Denied, "key %s was generated without the permission to %s", k.Name, in.Action)
	}

	number := k.Tenant.FamilyVersion()
	v, ok := k.Version(number)
	if !ok {
		return nil, o.service.missingVersion(ctx, k.family, number)
	}

	u := use{key: k, version: v, caller: c, header: blob.Header{Key: k.ID, Version: 1}}
	return &objectKey{use: u, message: blob.ObjectMessage(k.ID), size: k.Tenant.Object.Size}, nil
}

// sessionKey derives from the caller's name too, so a seed is of no use to others.
func (o Objects) sessionKey(ctx context.Context, c Caller, in p11object.Use) (*objectKey, error) {
	family, err := o.family(ctx, c.Principal, in.Key)
	if err != nil {
		return nil, err
	}
	if err := family.checkCreator(c.Principal); err != nil {
		return nil, err
	}

	s := in.Session
	if err := (p11object.Attributes{Kind: s.Kind, Size: s.Size}).Check(); err != nil {
		return nil, Refuse(refusal.Invalid, "%v", err)
	}
	if s.Kind != in.Kind() || len(s.Seed) != p11object.SeedSize {
		return nil, Refuse(refusal.Invalid, "a session key has a seed of %d bytes, and the kind that the mode needs", p11object.SeedSize)
	}

	current, err := o.service.Current(ctx, family)
	if err != nil {
		return nil, err
	}

	v, ok := family.Version(cmp.Or(s.Version, current.Number))
	if !ok || v.Number > current.Number {
		return nil, o.service.missingVersion(ctx, family, s.Version)
	}

	c.Note = c.Note.With("session-key", hex.EncodeToString(s.Seed[:4]))
	u := use{key: family, version: v, caller: c}
	return &objectKey{use: u, message: blob.SessionMessage(s.Seed, c.Requester()), size: s.Size}, nil
}

// compute does what [p11object.Use.Check] has accepted.
func compute(key []byte, in p11object.Use) ([]byte, error) {
	if in.Kind() == p11object.HMAC {
		h := hmac.New(in.Mode.Hash().New, key)
		h.Write(in.Data)
		if in.Action == p11object.Sign {
			return h.Sum(nil), nil
		}
		if !hmac.Equal(h.Sum(nil), in.MAC) {
			return nil, errNotAuthentic
		}
		return []byte{}, nil
	}

	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	if in.Mode == p11object.GCM {
		return computeGCM(block, in)
	}

	mode := cipher.NewCBCEncrypter
	if in.Action == p11object.Decrypt {
		mode = cipher.NewCBCDecrypter
	}

	out := make([]byte, len(in.Data))
	mode(block, in.IV).CryptBlocks(out, in.Data)
	return out, nil
}

func computeGCM(block cipher.Block, in p11object.Use) ([]byte, error) {
	gcm, err := cipher.NewGCMWithTagSize(block, in.TagSize)
	if len(in.IV) != 12 {
		gcm, err = cipher.NewGCMWithNonceSize(block, len(in.IV))
	}
	if err != nil {
		return nil, err
	}
	if in.Action == p11object.Encrypt {
		return gcm.Seal(nil, in.IV, in.Data, in.AAD), nil
	}

	plaintext, err := gcm.Open([]byte{}, in.IV, in.Data, in.AAD)
	if err != nil {
		return nil, errNotAuthentic
	}

	return plaintext, nil
}

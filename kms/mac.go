package kms

import (
	"cmp"
	"context"
	"crypto/hmac"
	"hash"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/kms/blob"
)

// MACs makes and verifies HMACs.
type MACs struct{ service *Service }

// MAC is a request for an HMAC. Each version of a key has one HMAC key, which the HSM derives for each use and which never leaves
// the server.
type MAC struct {
	Key     string
	Version int // 0: the current one
	Hash    func() hash.Hash
	Message []byte
}

// prepare needs the permission to encrypt also for a verification, which reveals whether an HMAC would be made.
func (ms MACs) prepare(ctx context.Context, c Caller, in MAC) (*use, error) {
	k, err := ms.service.Key(ctx, c.Principal, in.Key)
	if err != nil {
		return nil, err
	}
	if err := k.checkAccess(c, audit.PurposeEncryption, rbac.EncryptData, nil); err != nil {
		return nil, err
	}
	if err := k.checkNotObject(); err != nil {
		return nil, err
	}

	if in.Version == 0 {
		if k, err = ms.service.Tenants.rotatedIfDue(ctx, c, k); err != nil {
			return nil, err
		}
	}

	current, err := ms.service.Current(ctx, k)
	if err != nil {
		return nil, err
	}

	latest := current.Number
	if k.Tenant != nil {
		latest = k.Tenant.Latest()
	}

	number := cmp.Or(in.Version, latest)
	if number < 1 || number > latest {
		return nil, Refuse(refusal.Invalid, "key %s has the versions 1 to %d", k.Name, latest)
	}

	inHSM := number
	if k.Tenant != nil {
		inHSM = k.Tenant.Versions[number-1].Family
	}

	v, ok := k.Version(inHSM)
	if !ok {
		return nil, ms.service.missingVersion(ctx, k.governing(), inHSM)
	}

	u := &use{key: k, version: v, caller: c, header: blob.Header{Key: k.ID, Version: uint16(number)}}
	if err := u.checkState(); err != nil {
		return nil, err
	}

	return u, nil
}

func (ms MACs) compute(ctx context.Context, u *use, action string, in MAC) ([]byte, error) {
	done, err := ms.service.run(ctx, u, action, blob.MACMessage(u.key.ID, u.header.Version), func(derived []byte) ([]byte, error) {
		h := hmac.New(in.Hash, derived[:derivedSize])
		h.Write(in.Message)
		return h.Sum(nil), nil
	})
	return done.Value, err
}

// Generate returns an HMAC with the number of the version that made it.
func (ms MACs) Generate(ctx context.Context, c Caller, in MAC) (mac []byte, version int, err error) {
	u, err := ms.prepare(ctx, c, in)
	if err != nil {
		return nil, 0, err
	}
	if t := u.key.Tenant; t != nil && int(u.header.Version) < t.OldestEncryption {
		return nil, 0, Refuse(refusal.Invalid, "version %d of key %s is below its min_encryption_version", u.header.Version, u.key.Name)
	}
	mac, err = ms.compute(ctx, u, ActionMAC, in)
	return mac, int(u.header.Version), err
}

// Verify reports whether an HMAC matches a message.
func (ms MACs) Verify(ctx context.Context, c Caller, in MAC, mac []byte) (bool, error) {
	u, err := ms.prepare(ctx, c, in)
	if err != nil {
		return false, err
	}
	right, err := ms.compute(ctx, u, ActionVerifyMAC, in)
	if err != nil {
		return false, err
	}
	return hmac.Equal(mac, right), nil
}

package vault

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/tenant"
	"chancery/web/compat/gateway"
)

// Vault's names of the types of tenant keys.
const (
	typeAES  = "aes256-gcm96"
	typeHMAC = "hmac"
)

// interval is a duration in seconds, written as a number or as in "720h" or "30d".
type interval int64

func (p *interval) UnmarshalJSON(b []byte) error {
	var t text
	if err := t.UnmarshalJSON(b); err != nil {
		return err
	}

	count, inDays := strings.CutSuffix(string(t), "d")
	n, err := strconv.ParseUint(count, 10, 32)
	d, notDuration := time.ParseDuration(string(t))
	switch {
	case t == "":
	case err == nil && inDays:
		*p = interval(n * 24 * 60 * 60)
	case err == nil:
		*p = interval(n)
	case notDuration == nil && d >= 0:
		*p = interval(math.Ceil(d.Seconds()))
	default:
		return kms.Refuse(refusal.Invalid, "must be a duration, such as 720h")
	}

	return nil
}

var errExportable = kms.Refuse(refusal.Invalid, "exportable and allow_plaintext_backup are not supported: no key leaves the HSMs")

// createTenant makes a tenant key. If another request was first, that is as good.
func createTenant(ctx context.Context, c *call, in createRequest) error {
	key := kms.NewTenant{Name: c.key, MACOnly: in.Type == typeHMAC,
		NeedsContext: bool(in.Derived),
		RotateAfter:  int64(in.AutoRotate)}

	switch {
	case in.Type != "" && in.Type != typeAES && in.Type != typeHMAC:
		return kms.Refuse(refusal.Invalid, "programs create keys of the types %s and %s; the officers generate others: "+
			"chancery key create", typeAES, typeHMAC)
	case in.Size != 0 && (!key.MACOnly || in.Size != 32):
		return kms.Refuse(refusal.Invalid, "key_size is for keys of the type hmac, and must be 32")
	}

	_, err := c.Encryption.Tenants.Create(ctx, c.caller, key)
	if refusal.Is(err, refusal.NameTaken) {
		if _, hidden := c.Encryption.Key(ctx, c.caller.Principal, c.key); hidden == nil {
			return nil
		}
	}

	return err
}

// creating lets an encryption create its key, as Vault does for a caller who may create keys.
func creating(do func(*call, context.Context) (any, error)) func(*call, context.Context) (any, error) {
	return func(c *call, ctx context.Context) (any, error) {
		out, missing := do(c, ctx)
		if !refusal.Is(missing, refusal.NoSuchItem) {
			return out, missing
		}

		var in struct {
			Type text `json:"type"`
		}
		if err := gateway.Decode(c.body, &in); err != nil {
			return nil, err
		}
		if in.Type == typeHMAC {
			return nil, kms.Refuse(refusal.Invalid, "a key of the type hmac does not encrypt")
		}

		err := createTenant(ctx, c, createRequest{Type: in.Type})
		if errors.Is(err, kms.ErrNoCreator) {
			return nil, missing
		}
		if err != nil {
			return nil, err
		}

		c.warnings = nil // the second attempt gives them again
		return do(c, ctx)
	}
}

func describeTenant(k *kms.Key) *keyAnswer {
	t := k.Tenant
	keyType, _ := typeNames(k)
	out := &keyAnswer{
		Name: k.Name, Type: keyType, LatestVersion: t.Latest(), MinDecryptionVersion: max(1, t.Oldest),
		MinEncryptionVersion: t.OldestEncryption, AutoRotatePeriod: int(t.RotateAfter), Derived: t.NeedsContext,
		DeletionAllowed: t.DeletionAllowed, SupportsDerivation: !t.MACOnly, SupportsEncryption: !t.MACOnly, SupportsDecryption: !t.MACOnly,
	}
	if t.NeedsContext {
		out.Convergent = new(false)
	}

	if t.MACOnly {
		out.Size = 32
		return out
	}

	out.Versions = map[int]any{}
	for number := out.MinDecryptionVersion; number <= t.Latest(); number++ {
		out.Versions[number] = t.Created(number).Unix()
	}

	return out
}

func (c *call) rotate(ctx context.Context) (any, error) {
	if _, err := c.Encryption.Tenants.Rotate(ctx, c.caller, c.key); err != nil {
		return nil, err
	}
	return c.describe(ctx)
}

// configRequest has the settings to change.
type configRequest struct {
	MinDecryption   *number        `json:"min_decryption_version"`
	MinEncryption   *number        `json:"min_encryption_version"`
	DeletionAllowed *flag          `json:"deletion_allowed"`
	AutoRotate      *interval      `json:"auto_rotate_period"`
	Exportable      flag           `json:"exportable"`
	PlaintextBackup flag           `json:"allow_plaintext_backup"`
	Unknown         jsontext.Value `json:",embed"`
}

func (in configRequest) apply(s *tenant.Settings, oldest *int) {
	if in.MinDecryption != nil {
		*oldest = int(*in.MinDecryption)
	}
	if in.MinEncryption != nil {
		s.OldestEncryption = int(*in.MinEncryption)
	}
	if in.DeletionAllowed != nil {
		s.DeletionAllowed = bool(*in.DeletionAllowed)
	}
	if in.AutoRotate != nil {
		s.RotateAfter = int64(*in.AutoRotate)
	}
}

func (c *call) configure(ctx context.Context) (any, error) {
	var in configRequest
	if err := gateway.Decode(c.body, &in); err != nil {
		return nil, err
	}
	c.warnOfUnknown("", addNames(nil, in.Unknown))

	if in.Exportable || in.PlaintextBackup {
		return nil, errExportable
	}
	if _, err := c.Encryption.Tenants.Configure(ctx, c.caller, c.key, in.apply); err != nil {
		return nil, err
	}

	return c.describe(ctx)
}

// destroy stops a key and frees its name, so that it is gone as in Vault. The family's waiting time begins.
func (c *call) destroy(ctx context.Context) (any, error) {
	if _, err := c.Encryption.Tenants.Destroy(ctx, c.caller, c.key, kms.Destruction{AsVault: true}); err != nil {
		return nil, err
	}
	return noContent, nil
}

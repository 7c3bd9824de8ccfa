package vault

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/pem"
	"strconv"
	"strings"
	"time"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/compat/gateway"
)

type listAnswer struct {
	Keys []string `json:"keys"`
}

// list takes the parameters after and limit, with which OpenBao's clients page.
func (c *call) list(ctx context.Context) (any, error) {
	limit, err := strconv.Atoi(cmp.Or(c.query.Get("limit"), "0"))
	if err != nil {
		return nil, kms.Refuse(refusal.Invalid, "limit must be a whole number")
	}

	page := kms.NamePage{After: c.query.Get("after"), Limit: max(0, limit), Wanted: fitsPath}
	names, err := c.Encryption.Tenants.Names(ctx, c.caller.Principal, page)
	if err != nil {
		return nil, err
	}

	return &listAnswer{Keys: names}, nil
}

// fitsPath reports whether a name can be a segment of a path. Aliases of AWS may have a slash.
func fitsPath(name string) bool { return !strings.Contains(name, "/") }

type keyAnswer struct {
	Name                 string      `json:"name"`
	Type                 string      `json:"type"`
	Versions             map[int]any `json:"keys,omitzero"` // a publicVersion; for an encryption key, the Unix time of its creation
	LatestVersion        int         `json:"latest_version"`
	MinDecryptionVersion int         `json:"min_decryption_version"`
	MinEncryptionVersion int         `json:"min_encryption_version"`
	MinAvailableVersion  int         `json:"min_available_version"`
	AutoRotatePeriod     int         `json:"auto_rotate_period"`
	SupportsDerivation   bool        `json:"supports_derivation"`
	SupportsEncryption   bool        `json:"supports_encryption"`
	SupportsDecryption   bool        `json:"supports_decryption"`
	SupportsSigning      bool        `json:"supports_signing"`
	Derived              bool        `json:"derived"`
	Exportable           bool        `json:"exportable"`
	PlaintextBackup      bool        `json:"allow_plaintext_backup"`
	DeletionAllowed      bool        `json:"deletion_allowed"`
	Size                 int         `json:"key_size,omitzero"`              // of an HMAC key
	Convergent           *bool       `json:"convergent_encryption,omitzero"` // of a derived key
}

type publicVersion struct {
	Algorithm string    `json:"name"`
	Created   time.Time `json:"creation_time"`
	PublicKey string    `json:"public_key"`
	Chain     string    `json:"certificate_chain"`
	Hybrid    string    `json:"hybrid_public_key"`
}

// typeNames returns Vault's names for the type of a key, and for the algorithm of its versions.
func typeNames(k *kms.Key) (keyType, algorithm string) {
	if k.Tenant != nil && k.Tenant.MACOnly {
		return typeHMAC, k.Newest().Algorithm()
	}

	switch public := k.Newest().Public().(type) {
	case ed25519.PublicKey:
		return "ed25519", "ed25519"
	case *ecdsa.PublicKey:
		return "ecdsa-p" + strconv.Itoa(public.Params().BitSize), public.Params().Name
	case *rsa.PublicKey:
		name := "rsa-" + strconv.Itoa(8*public.Size())
		return name, name
	case keyalg.KoblitzKey:
		return "ecdsa-secp256k1", k.Newest().Algorithm()
	}

	return typeAES, k.Newest().Algorithm()
}

// describe leaves out versions that wait for their backup: clients take the latest for the version that encrypts.
func (c *call) describe(ctx context.Context) (any, error) {
	k, err := c.Encryption.Key(ctx, c.caller.Principal, c.key)
	if err != nil {
		return nil, err
	}
	if k.Tenant != nil {
		out := describeTenant(k)
		out.Name = c.key
		return out, nil
	}

	latest, err := c.Latest(ctx, k)
	if err != nil {
		return nil, err
	}

	keyType, algorithm := typeNames(k)
	seals := k.Purpose == audit.PurposeEncryption
	versions := map[int]any{}
	for _, v := range k.Versions() {
		if v.Number > latest.Number {
			break
		}

		created, err := c.Encryption.Created(ctx, v)
		if err != nil {
			return nil, err
		}
		if seals {
			versions[v.Number] = created.Unix()
			continue
		}
		versions[v.Number] = publicVersion{Algorithm: algorithm, Created: created, PublicKey: publicText(v)}
	}

	return &keyAnswer{
		Name: c.key, Type: keyType, Versions: versions,
		LatestVersion: latest.Number, MinDecryptionVersion: k.Oldest(), AutoRotatePeriod: int(k.RotationPeriod() / time.Second),
		SupportsDerivation: seals,
		SupportsEncryption: seals, SupportsDecryption: seals, SupportsSigning: k.Purpose == audit.PurposeDigest,
	}, nil
}

// publicText writes a public key as Vault does: in PEM, except for Ed25519.
func publicText(v kms.Version) string {
	if raw, ok := v.Public().(ed25519.PublicKey); ok {
		return base64.StdEncoding.EncodeToString(raw)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: v.SPKI()}))
}

// otherOperation refuses what follows a key's name: an operation of Vault's or OpenBao's transit API, or else the rest of the name.
func (c *call) otherOperation(context.Context) (any, error) {
	switch c.detail {
	case "rotate", "config", "trim", "import", "import_version", "csr", "set-certificate", "soft-delete", "soft-delete-restore":
		return nil, kms.Refuse(refusal.Denied, "of the operations on a key, programs have rotate and config; officers do the rest")
	}
	return nil, kms.Refuse(refusal.Invalid, "Vault's paths cannot hold a key's name with a slash; choose another name, or use the key's ID")
}

type createRequest struct {
	Type            text           `json:"type"`
	Convergent      flag           `json:"convergent_encryption"`
	Exportable      flag           `json:"exportable"`
	PlaintextBackup flag           `json:"allow_plaintext_backup"`
	AutoRotate      interval       `json:"auto_rotate_period"`
	Derived         flag           `json:"derived"` // a context is always bound; with this, a tenant key requires one
	Context         harmless       `json:"context"`
	Size            number         `json:"key_size"` // of an HMAC key
	Unknown         jsontext.Value `json:",embed"`
}

// ensure creates a tenant key. If the key exists, as at each later start of a program, it changes nothing, as in Vault. The program
// would rely on the properties that it names, so the key must have them.
func (c *call) ensure(ctx context.Context) (any, error) {
	var in createRequest
	if err := gateway.Decode(c.body, &in); err != nil {
		return nil, err
	}
	c.warnOfUnknown("", addNames(nil, in.Unknown))

	switch {
	case bool(in.Convergent):
		return nil, errConvergent
	case bool(in.Exportable), bool(in.PlaintextBackup):
		return nil, errExportable
	}

	k, err := c.Encryption.Key(ctx, c.caller.Principal, c.key)
	if refusal.Is(err, refusal.NoSuchItem) {
		if err := createTenant(ctx, c, in); err != nil {
			return nil, err
		}
		k, err = c.Encryption.Key(ctx, c.caller.Principal, c.key)
	}
	if err != nil {
		return nil, err
	}

	keyType, _ := typeNames(k)
	rotation := interval(k.RotationPeriod() / time.Second)
	if k.Tenant != nil {
		rotation = interval(k.Tenant.RotateAfter)
	}

	switch {
	case in.Type != "" && string(in.Type) != keyType:
		return nil, kms.Refuse(refusal.Invalid, "key %s exists, with the type %s", k.Name, keyType)
	case in.Size != 0 && (keyType != typeHMAC || in.Size != 32):
		return nil, kms.Refuse(refusal.Invalid, "key_size is for keys of the type hmac, and must be 32")
	case in.AutoRotate != 0 && in.AutoRotate != rotation:
		return nil, kms.Refuse(refusal.Invalid, "key %s exists, with another auto_rotate_period", k.Name)
	}

	return c.describe(ctx)
}

package vault

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/rsa"
	"encoding/json/jsontext"
	"encoding/pem"
	"strconv"
	"time"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/kms/gateway"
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
	keys, err := c.Sealing.Keys(ctx, c.caller.Principal)
	if err != nil {
		return nil, err
	}
	var out listAnswer
	for _, k := range keys {
		if k.Name > c.query.Get("after") && (limit <= 0 || len(out.Keys) < limit) {
			out.Keys = append(out.Keys, k.Name)
		}
	}
	return &out, nil
}

type keyAnswer struct {
	Name                 string      `json:"name"`
	Type                 string      `json:"type"`
	Versions             map[int]any `json:"keys"` // a publicVersion; for a sealing key, the Unix time of its creation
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
	switch public := k.Newest().Public().(type) {
	case *ecdsa.PublicKey:
		return "ecdsa-p" + strconv.Itoa(public.Params().BitSize), public.Params().Name
	case *rsa.PublicKey:
		name := "rsa-" + strconv.Itoa(8*public.Size())
		return name, name
	case keyalg.KoblitzKey:
		return "ecdsa-secp256k1", k.Newest().Algorithm()
	}
	return "aes256-gcm96", k.Newest().Algorithm()
}

// describe leaves out versions that wait for their backup: clients take the latest for the one that encrypts.
func (c *call) describe(ctx context.Context) (any, error) {
	k, err := c.Sealing.Key(ctx, c.caller.Principal, c.key)
	if err != nil {
		return nil, err
	}
	latest, err := c.Latest(ctx, k)
	if err != nil {
		return nil, err
	}
	keyType, algorithm := typeNames(k)
	seals := k.Purpose == audit.PurposeSealing
	versions := map[int]any{}
	for _, v := range k.Versions() {
		if v.Number > latest.Number {
			break
		}
		created, err := c.Sealing.Created(ctx, v)
		if err != nil {
			return nil, err
		}
		if seals {
			versions[v.Number] = created.Unix()
			continue
		}
		public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: v.SPKI()})
		versions[v.Number] = publicVersion{Algorithm: algorithm, Created: created, PublicKey: string(public)}
	}
	return &keyAnswer{
		Name: k.Name, Type: keyType, Versions: versions,
		LatestVersion: latest.Number, MinDecryptionVersion: k.Oldest(), AutoRotatePeriod: int(k.RotationPeriod() / time.Second),
		SupportsDerivation: seals,
		SupportsEncryption: seals, SupportsDecryption: seals, SupportsSigning: k.Purpose == audit.PurposeDigest,
	}, nil
}

var errManaged = kms.Refuse(refusal.Denied, "officers manage keys here: chancery key generate, chancery key rotate")

type createRequest struct {
	Type            text           `json:"type"`
	Convergent      flag           `json:"convergent_encryption"`
	Exportable      flag           `json:"exportable"`
	PlaintextBackup flag           `json:"allow_plaintext_backup"`
	AutoRotate      text           `json:"auto_rotate_period"`
	Derived         harmless       `json:"derived"` // a context is always bound
	Context         harmless       `json:"context"`
	Size            number         `json:"key_size"` // of an HMAC key
	Unknown         jsontext.Value `json:",embed"`
}

// ensure answers a request to create a key that exists, which programs send at each start. As in Vault, it changes nothing. The
// program would rely on the properties that it names, so the key must have them.
func (c *call) ensure(ctx context.Context) (any, error) {
	k, err := c.Sealing.Key(ctx, c.caller.Principal, c.key)
	if refusal.Is(err, refusal.NoSuchItem) {
		return nil, errManaged
	}
	if err != nil {
		return nil, err
	}
	var in createRequest
	if err := gateway.Decode(c.body, &in); err != nil {
		return nil, err
	}
	c.warnOfUnknown("", addNames(nil, in.Unknown))
	keyType, _ := typeNames(k)
	switch {
	case in.Type != "" && string(in.Type) != keyType:
		return nil, kms.Refuse(refusal.Invalid, "key %s exists, with the type %s", k.Name, keyType)
	case in.Size != 0:
		return nil, kms.Refuse(refusal.Invalid, "key_size is for keys of the type hmac; key %s has the type %s", k.Name, keyType)
	case bool(in.Convergent):
		return nil, errConvergent
	case bool(in.Exportable), bool(in.PlaintextBackup), isPeriod(string(in.AutoRotate)):
		return nil, kms.Refuse(refusal.Invalid, "exportable, allow_plaintext_backup and auto_rotate_period are not supported")
	}
	return c.describe(ctx)
}

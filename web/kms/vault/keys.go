package vault

import (
	"context"
	"crypto/ecdsa"
	"crypto/rsa"
	"encoding/pem"
	"strconv"
	"time"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/kms"
)

type listAnswer struct {
	Keys []string `json:"keys"`
}

func (c *call) list(ctx context.Context) (*listAnswer, error) {
	keys, err := c.Sealing.Keys(ctx, c.caller.Principal)
	if err != nil {
		return nil, err
	}
	var out listAnswer
	for _, k := range keys {
		out.Keys = append(out.Keys, k.Name)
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
	SupportsEncryption   bool        `json:"supports_encryption"`
	SupportsDecryption   bool        `json:"supports_decryption"`
	SupportsSigning      bool        `json:"supports_signing"`
	Derived              bool        `json:"derived"`
	Exportable           bool        `json:"exportable"`
	DeletionAllowed      bool        `json:"deletion_allowed"`
}

type publicVersion struct {
	Algorithm string    `json:"name"`
	Created   time.Time `json:"creation_time"`
	PublicKey string    `json:"public_key"`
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

func (c *call) describe(ctx context.Context, key string) (*keyAnswer, error) {
	k, err := c.Sealing.Key(ctx, c.caller.Principal, key)
	if err != nil {
		return nil, err
	}
	keyType, algorithm := typeNames(k)
	seals := k.Purpose == audit.PurposeSealing
	versions := map[int]any{}
	for _, v := range k.Versions() {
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
		LatestVersion: k.Newest().Number, MinDecryptionVersion: max(1, k.Policy.OldestVersion),
		SupportsEncryption: seals, SupportsDecryption: seals, SupportsSigning: k.Purpose == audit.PurposeDigest,
	}, nil
}

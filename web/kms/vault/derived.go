package vault

import (
	"cmp"
	"context"
	"encoding/hex"
	"strconv"

	"chancery/internal/refusal"
	"chancery/kms"
)

// tuneAnswer repeats its data at the top level, as Vault does. MariaDB reads it there.
type tuneAnswer struct {
	mountSettings
	Data mountSettings `json:"data"`
}

type mountSettings struct {
	Options struct {
		Version string `json:"version"`
	} `json:"options"`
}

// tune describes the key-value engine of a key.
func (c *call) tune(ctx context.Context, key string) (*tuneAnswer, error) {
	if _, err := c.Sealing.Key(ctx, c.caller.Principal, key); err != nil {
		return nil, err
	}
	var settings mountSettings
	settings.Options.Version = "2"
	return &tuneAnswer{mountSettings: settings, Data: settings}, nil
}

type secretAnswer struct {
	Data struct {
		Key string `json:"data"`
	} `json:"data"`
	Metadata struct {
		Version int `json:"version"`
	} `json:"metadata"`
}

// derivedKey answers as MariaDB's hashicorp_key_management plugin expects: with the key itself, in hex.
func (c *call) derivedKey(ctx context.Context, key, name, version string) (*secretAnswer, error) {
	number, err := strconv.ParseUint(cmp.Or(version, "0"), 10, 31)
	if err != nil {
		return nil, kms.Refuse(refusal.Invalid, "version must be a number")
	}
	r, err := c.Sealing.DeriveKey(ctx, c.caller, key, int(number), name)
	if err != nil {
		return nil, err
	}
	var out secretAnswer
	out.Data.Key = hex.EncodeToString(r.Plaintext)
	out.Metadata.Version = r.Version
	return &out, nil
}

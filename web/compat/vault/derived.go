package vault

import (
	"cmp"
	"context"
	"encoding/hex"
	"strconv"

	"chancery/internal/refusal"
	"chancery/kms"
)

type mountSettings struct {
	Options mountOptions `json:"options"`
}

type mountOptions struct {
	Version string `json:"version"`
}

// tune describes the key-value engine of a key.
func (c *call) tune(ctx context.Context) (any, error) {
	if _, err := c.Encryption.Key(ctx, c.caller.Principal, c.key); err != nil {
		if m, _, _ := c.mountOf(ctx, c.key); m != nil {
			return describeMount(m).Config, nil
		}
		return nil, err
	}
	return mountSettings{Options: mountOptions{Version: "2"}}, nil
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
func (c *call) derivedKey(ctx context.Context) (any, error) {
	version, err := strconv.ParseUint(cmp.Or(c.query.Get("version"), "0"), 10, 31)
	if err != nil {
		return nil, kms.Refuse(refusal.Invalid, "version must be a number")
	}
	r, err := c.Encryption.DeriveKey(ctx, c.caller, c.key, int(version), c.detail)
	if err != nil {
		return nil, err
	}

	var out secretAnswer
	out.Data.Key = hex.EncodeToString(r.Plaintext)
	out.Metadata.Version = r.Version
	return &out, nil
}

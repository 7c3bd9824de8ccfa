package aws

import (
	"context"
	"crypto/sha256"

	"chancery/internal/refusal"
	"chancery/kms"
)

const macAlgorithm = "HMAC_SHA_256"

type macRequest struct {
	common
	Key       string `json:"KeyId"`
	Message   []byte `json:"Message"`
	Algorithm string `json:"MacAlgorithm"`
	MAC       []byte `json:"Mac"`
}

type macAnswer struct {
	Key       string `json:"KeyId"`
	Algorithm string `json:"MacAlgorithm"`
	MAC       []byte `json:"Mac,omitzero"`
	Valid     bool   `json:"MacValid,omitzero"`
}

// mac always uses version 1: AWS does not rotate HMAC keys, and its HMACs name no version.
func (c *call) mac(ctx context.Context, in macRequest) (kms.MAC, *macAnswer, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return kms.MAC{}, nil, err
	}
	if k.Tenant == nil || !k.Tenant.MACOnly || in.Algorithm != macAlgorithm {
		return kms.MAC{}, nil, kms.Refuse(refusal.WrongUsage,
			"this needs a key of the KeySpec %s, and the MacAlgorithm %s", macSpec, macAlgorithm)
	}

	if err := checkLength("Message", in.Message, maxMessage); err != nil {
		return kms.MAC{}, nil, err
	}

	request := kms.MAC{Key: k.Reference(), Version: 1, Hash: sha256.New, Message: in.Message}
	return request, &macAnswer{Key: c.arn(in.Key, k.ID), Algorithm: macAlgorithm}, nil
}

func (c *call) generateMAC(ctx context.Context, in macRequest) (*macAnswer, error) {
	request, out, err := c.mac(ctx, in)
	if err != nil {
		return nil, err
	}
	if out.MAC, _, err = c.Encryption.MACs.Generate(ctx, c.caller, request); err != nil {
		return nil, err
	}
	return out, nil
}

func (c *call) verifyMAC(ctx context.Context, in macRequest) (*macAnswer, error) {
	request, out, err := c.mac(ctx, in)
	if err != nil {
		return nil, err
	}
	if out.Valid, err = c.Encryption.MACs.Verify(ctx, c.caller, request, in.MAC); err != nil {
		return nil, err
	}
	if !out.Valid {
		return nil, kms.Refuse(badMAC, "the HMAC is not valid for this message and key")
	}

	return out, nil
}

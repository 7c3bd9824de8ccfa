package aws

import (
	"context"
	"slices"
	"strings"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/compat/gateway"
)

var schemeNames = map[keyalg.Scheme]string{
	keyalg.SchemeECDSA: "ECDSA", keyalg.SchemePKCS1: "RSASSA_PKCS1_V1_5", keyalg.SchemePSS: "RSASSA_PSS",
}

func signingAlgorithm(a *keyalg.Algorithm) string {
	if a.Scheme == keyalg.SchemeEdDSA {
		return "ED25519_SHA_512"
	}
	return schemeNames[a.Scheme] + "_" + strings.ReplaceAll(a.Hash.String(), "-", "_")
}

type signRequest struct {
	common
	Key         string `json:"KeyId"`
	Message     []byte `json:"Message"`
	MessageType string `json:"MessageType"`
	Algorithm   string `json:"SigningAlgorithm"`
}

type signAnswer struct {
	Key       string `json:"KeyId"`
	Algorithm string `json:"SigningAlgorithm"`
	Signature []byte `json:"Signature"`
}

// digest checks a request against its key, and returns what that key signs for it.
func (in signRequest) digest(k *kms.Key) (*keyalg.Algorithm, []byte, error) {
	if err := checkLength("Message", in.Message, maxMessage); err != nil {
		return nil, nil, err
	}

	alg, digest, err := gateway.Digest(k, in.Message, in.MessageType == "DIGEST")
	if err != nil {
		return nil, nil, err
	}
	if !slices.Contains([]string{"", "RAW", "DIGEST"}, in.MessageType) {
		return nil, nil, kms.Refuse(refusal.Invalid, "MessageType must be RAW or DIGEST")
	}
	if in.Algorithm != signingAlgorithm(alg) {
		return nil, nil, kms.Refuse(refusal.WrongUsage, "the SigningAlgorithm of key %s is %s", k.Name, signingAlgorithm(alg))
	}

	return alg, digest, nil
}

func (c *call) sign(ctx context.Context, in signRequest) (*signAnswer, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}

	_, digest, err := in.digest(k)
	if err != nil {
		return nil, err
	}
	signature, err := c.Sign(ctx, c.caller, k, k.Newest(), digest)
	if err != nil {
		return nil, err
	}

	return &signAnswer{Key: c.arn(in.Key, k.ID), Algorithm: in.Algorithm, Signature: signature}, nil
}

type verifyRequest struct {
	signRequest
	Signature []byte `json:"Signature"`
}

type verifyAnswer struct {
	Key       string `json:"KeyId"`
	Algorithm string `json:"SigningAlgorithm"`
	Valid     bool   `json:"SignatureValid"`
}

func (c *call) verify(ctx context.Context, in verifyRequest) (*verifyAnswer, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	alg, digest, err := in.digest(k)
	if err != nil {
		return nil, err
	}

	if err := checkLength("Signature", in.Signature, maxCiphertext); err != nil {
		return nil, err
	}
	if in.DryRun {
		return nil, kms.ErrDryRun
	}
	if !slices.ContainsFunc(k.InService(), func(v kms.Version) bool { return alg.Verify(v.Public(), digest, in.Signature) }) {
		return nil, kms.Refuse(badSignature, "the signature is not valid for this message and key")
	}

	return &verifyAnswer{Key: c.arn(in.Key, k.ID), Algorithm: in.Algorithm, Valid: true}, nil
}

package vault

import (
	"cmp"
	"context"
	"encoding/base64"
	"strconv"
	"strings"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/kms/gateway"
)

// signaturePrefix names the one version that a digest key has.
const signaturePrefix = "vault:v1:"

var paddings = map[keyalg.Scheme]string{keyalg.SchemePKCS1: "pkcs1v15", keyalg.SchemePSS: "pss"}

type signRequest struct {
	Input      []byte `json:"input"`
	Prehashed  scalar `json:"prehashed"`
	Hash       string `json:"hash_algorithm"`
	Padding    string `json:"signature_algorithm"`
	Marshaling string `json:"marshaling_algorithm"`
}

type signAnswer struct {
	Signature string `json:"signature"`
	Version   int    `json:"key_version"`
}

// digest checks a request against its key, and returns what that key signs for it. A hash in the path overrides that in the body.
func (in signRequest) digest(k *kms.Key, hashInPath string) (*keyalg.Algorithm, []byte, error) {
	alg, digest, err := gateway.Digest(k, in.Input, in.Prehashed == "true")
	if err != nil {
		return nil, nil, err
	}
	hash := "sha2-" + strconv.Itoa(8*alg.Hash.Size())
	padding := paddings[alg.Scheme]
	switch {
	case in.Input == nil || cmp.Or(in.Marshaling, "asn1") != "asn1":
		return nil, nil, kms.Refuse(refusal.Invalid, "give one input in base64; the only marshaling_algorithm is asn1")
	case cmp.Or(hashInPath, in.Hash, "sha2-256") != hash:
		return nil, nil, kms.Refuse(refusal.Invalid, "the hash_algorithm of key %s is %s", k.Name, hash)
	case padding != "" && cmp.Or(in.Padding, "pss") != padding:
		return nil, nil, kms.Refuse(refusal.Invalid, "the signature_algorithm of key %s is %s", k.Name, padding)
	}
	return alg, digest, nil
}

func (c *call) sign(ctx context.Context, key, hashInPath string, body []byte) (*signAnswer, error) {
	k, err := c.Sealing.Key(ctx, c.caller.Principal, key)
	if err != nil {
		return nil, err
	}
	var in signRequest
	if err := gateway.Decode(body, &in); err != nil {
		return nil, err
	}
	_, digest, err := in.digest(k, hashInPath)
	if err != nil {
		return nil, err
	}
	signature, err := c.Sign(ctx, c.caller, k, digest)
	if err != nil {
		return nil, err
	}
	return &signAnswer{Signature: signaturePrefix + base64.StdEncoding.EncodeToString(signature), Version: 1}, nil
}

type verifyRequest struct {
	signRequest
	Signature string `json:"signature"`
}

type verifyAnswer struct {
	Valid bool `json:"valid"`
}

func (c *call) verify(ctx context.Context, key, hashInPath string, body []byte) (*verifyAnswer, error) {
	k, err := c.Sealing.Key(ctx, c.caller.Principal, key)
	if err != nil {
		return nil, err
	}
	var in verifyRequest
	if err := gateway.Decode(body, &in); err != nil {
		return nil, err
	}
	alg, digest, err := in.digest(k, hashInPath)
	if err != nil {
		return nil, err
	}
	signature, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(in.Signature, signaturePrefix))
	wellFormed := err == nil
	return &verifyAnswer{Valid: wellFormed && alg.Verify(k.Newest().Public(), digest, signature)}, nil
}

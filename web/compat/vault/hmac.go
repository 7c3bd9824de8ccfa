package vault

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"encoding/base64"
	"hash"
	"strconv"
	"strings"

	"chancery/internal/refusal"
	"chancery/kms"
)

var macHashes = map[text]func() hash.Hash{
	"sha2-224": sha256.New224,
	"sha2-256": sha256.New,
	"sha2-384": sha512.New384,
	"sha2-512": sha512.New,
	"sha3-224": func() hash.Hash { return sha3.New224() },
	"sha3-256": func() hash.Hash { return sha3.New256() },
	"sha3-384": func() hash.Hash { return sha3.New384() },
	"sha3-512": func() hash.Hash { return sha3.New512() },
}

// macRequest reads a request. A hash in the path overrides the hash in the body.
func macRequest(c *call, algorithm text, version int, input encoded) (kms.MAC, error) {
	newHash, ok := macHashes[cmp.Or(text(c.detail), algorithm, "sha2-256")]
	if !ok {
		return kms.MAC{}, kms.Refuse(refusal.Invalid, "the algorithm must be sha2- or sha3-, with 224, 256, 384 or 512")
	}
	if input == nil {
		return kms.MAC{}, kms.Refuse(refusal.Invalid, "give input in base64")
	}
	return kms.MAC{Key: c.key, Version: version, Hash: newHash, Message: input}, nil
}

type hmacRequest struct {
	Input     encoded `json:"input"`
	Algorithm text    `json:"algorithm"`
	Version   number  `json:"key_version"`
}

type hmacAnswer struct {
	HMAC string `json:"hmac"`
}

func (c *call) hmac(ctx context.Context, all, in hmacRequest) (*hmacAnswer, error) {
	if in.Algorithm != "" && in.Algorithm != all.Algorithm || in.Version != 0 && in.Version != all.Version {
		return nil, kms.Refuse(refusal.Invalid, "algorithm and key_version hold for the whole batch; give them beside batch_input")
	}

	request, err := macRequest(c, all.Algorithm, int(all.Version), in.Input)
	if err != nil {
		return nil, err
	}
	mac, version, err := c.Encryption.MACs.Generate(ctx, c.caller, request)
	if err != nil {
		return nil, err
	}

	return &hmacAnswer{HMAC: signaturePrefix(version) + base64.StdEncoding.EncodeToString(mac)}, nil
}

// readMAC reads what [call.hmac] writes.
func readMAC(written string) (version int, mac []byte, ok bool) {
	prefix, value, _ := strings.Cut(strings.TrimPrefix(written, "vault:v"), ":")
	version, err := strconv.Atoi(prefix)
	if err != nil {
		return 0, nil, false
	}
	mac, err = base64.StdEncoding.DecodeString(value)
	return version, mac, err == nil && version > 0 && strings.HasPrefix(written, signaturePrefix(version))
}

func verifyHMAC(ctx context.Context, c *call, all, in verifyRequest) (*verifyAnswer, error) {
	algorithm := cmp.Or(all.Hash, all.OldHash)
	if err := all.checkItem(in.signingMembers, cmp.Or(text(c.detail), algorithm, "sha2-256")); err != nil {
		return nil, err
	}

	version, mac, ok := readMAC(string(in.HMAC))
	if !ok {
		return nil, kms.Refuse(refusal.Invalid, "hmac must be as transit/hmac returns it: vault:v1: and base64")
	}

	request, err := macRequest(c, algorithm, version, in.Input)
	if err != nil {
		return nil, err
	}
	valid, err := c.Encryption.MACs.Verify(ctx, c.caller, request, mac)
	if err != nil {
		return nil, err
	}

	return &verifyAnswer{Valid: valid}, nil
}

package vault

import (
	"cmp"
	"context"
	"crypto/rsa"
	"encoding/asn1"
	"encoding/base64"
	"math/big"
	"strconv"
	"strings"

	"chancery/audit"
	"chancery/feature"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/compat/gateway"
)

// signaturePrefix names the version that made a signature.
func signaturePrefix(version int) string { return "vault:v" + strconv.Itoa(version) + ":" }

var paddings = map[keyalg.Scheme]text{keyalg.SchemePKCS1: "pkcs1v15", keyalg.SchemePSS: "pss"}

// signingMembers are the members that sign and verify share. All but the input hold for a whole batch.
type signingMembers struct {
	Input      encoded  `json:"input"`
	Prehashed  *flag    `json:"prehashed"`
	Hash       text     `json:"hash_algorithm"`
	OldHash    text     `json:"algorithm"`
	Padding    text     `json:"signature_algorithm"`
	Marshaling text     `json:"marshaling_algorithm"`
	SaltLength text     `json:"salt_length"`
	Context    harmless `json:"context"`           // for derived Ed25519 keys
	EdContext  text     `json:"signature_context"` // for Ed25519ctx and Ed25519ph
}

func (m signingMembers) prehashed() bool { return m.Prehashed != nil && bool(*m.Prehashed) }

func (m signingMembers) hasContext() bool {
	return m.Context.Kind() == '"' && string(m.Context) != `""`
}

// checkItem refuses an item that asks for another signature than its batch, which has the given hash.
func (m signingMembers) checkItem(item signingMembers, hash text) error {
	differs := func(own, shared, inForce text) bool { return own != "" && own != shared && own != inForce }
	var name string
	switch {
	case item.Prehashed != nil && item.prehashed() != m.prehashed():
		name = "prehashed"
	case differs(item.Hash, m.Hash, hash), differs(item.OldHash, m.OldHash, hash):
		name = "hash_algorithm"
	case differs(item.Padding, m.Padding, cmp.Or(m.Padding, "pss")):
		name = "signature_algorithm"
	case differs(item.Marshaling, m.Marshaling, cmp.Or(m.Marshaling, "asn1")):
		name = "marshaling_algorithm"
	case differs(item.SaltLength, m.SaltLength, cmp.Or(m.SaltLength, "auto")):
		name = "salt_length"
	default:
		return nil
	}

	return kms.Refuse(refusal.Invalid, "%s holds for the whole batch; give it beside batch_input", name)
}

// signing is a request that fits its key.
type signing struct {
	key    *kms.Key
	alg    *keyalg.Algorithm
	digest []byte
	salt   int // as in [rsa.PSSOptions]
	jws    bool
}

// prepare checks a request against its key. A hash in the path overrides the hash in the body.
func (c *call) prepare(ctx context.Context, in, item signingMembers) (*signing, error) {
	k, err := c.Encryption.Key(ctx, c.caller.Principal, c.key)
	if err != nil {
		return nil, err
	}

	hash := cmp.Or(text(c.detail), in.Hash, in.OldHash, "sha2-256")
	if err := in.checkItem(item, hash); err != nil {
		return nil, err
	}
	if err := checkHash(k, hash); err != nil {
		return nil, err
	}

	alg, digest, err := gateway.Digest(k, item.Input, in.prehashed())
	if err != nil {
		return nil, err
	}

	salt, err := saltLength(in.SaltLength)
	if err != nil {
		return nil, err
	}

	padding := paddings[alg.Scheme]
	switch {
	case item.Input == nil:
		return nil, kms.Refuse(refusal.Invalid, "give input in base64")
	case alg.Scheme == keyalg.SchemeEdDSA && cmp.Or(in.EdContext, item.EdContext) != "":
		return nil, kms.Refuse(refusal.Invalid, "signature_context is not supported: key %s signs with plain Ed25519", k.Name)
	case alg.Scheme == keyalg.SchemeEdDSA && (in.hasContext() || item.hasContext()):
		return nil, kms.Refuse(refusal.Invalid, "context is not supported: key %s would sign alike for all contexts", k.Name)
	case in.Marshaling != "" && in.Marshaling != "asn1" && in.Marshaling != "jws":
		return nil, kms.Refuse(refusal.Invalid, "marshaling_algorithm must be asn1 or jws")
	case padding != "" && cmp.Or(in.Padding, "pss") != padding:
		return nil, kms.Refuse(refusal.Invalid, "the signature_algorithm of key %s is %s", k.Name, padding)
	}

	return &signing{key: k, alg: alg, digest: digest, salt: salt, jws: in.Marshaling == "jws"}, nil
}

// checkHash leaves keys that sign no digests to [gateway.Digest].
func checkHash(k *kms.Key, asked text) error {
	hash := k.Newest().Hash()
	if k.Newest().Algorithm() == keyalg.Ed25519 && asked != "sha2-256" && asked != "none" { // the first is the default
		return kms.Refuse(refusal.Invalid, "key %s signs with plain Ed25519; leave hash_algorithm out", k.Name)
	}
	if k.Purpose != audit.PurposeDigest || hash == 0 {
		return nil
	}
	if name := "sha2-" + strconv.Itoa(8*hash.Size()); string(asked) != name {
		return kms.Refuse(refusal.Invalid,
			"the hash_algorithm of key %s is %s; it is chosen when a key is generated, as by --algorithm P-384-SHA256", k.Name, name)
	}

	return nil
}

func saltLength(t text) (int, error) {
	switch strings.ToLower(string(t)) {
	case "", "auto":
		return rsa.PSSSaltLengthAuto, nil
	case "hash":
		return rsa.PSSSaltLengthEqualsHash, nil
	}

	n, err := strconv.ParseInt(string(t), 10, 16)
	if err != nil {
		return 0, errSalt
	}
	if n < rsa.PSSSaltLengthEqualsHash {
		return 0, errSalt
	}

	return int(n), nil
}

var errSalt = kms.Refuse(refusal.Invalid, "salt_length must be auto, hash or a number of bytes")

// pair is an ECDSA signature in ASN.1 (RFC 3279 §2.2.3).
type pair struct{ R, S *big.Int }

// halfSize is the size of R and S in a JWS signature (RFC 7518 §3.4).
func (s *signing) halfSize() int { return (s.alg.Curve.Params().BitSize + 7) / 8 }

func (s *signing) encode(signature []byte) (string, error) {
	if !s.jws {
		return base64.StdEncoding.EncodeToString(signature), nil
	}

	if s.alg.Scheme == keyalg.SchemeECDSA {
		var p pair
		if _, err := asn1.Unmarshal(signature, &p); err != nil {
			return "", err
		}
		signature = make([]byte, 2*s.halfSize())
		p.R.FillBytes(signature[:s.halfSize()])
		p.S.FillBytes(signature[s.halfSize():])
	}

	return base64.RawURLEncoding.EncodeToString(signature), nil
}

// decode is the inverse of encode.
func (s *signing) decode(encoded string) (signature []byte, ok bool) {
	encoding := base64.StdEncoding
	if s.jws {
		encoding = base64.RawURLEncoding
	}

	signature, err := encoding.DecodeString(encoded)
	if err != nil {
		return nil, false
	}
	if !s.jws || s.alg.Scheme != keyalg.SchemeECDSA {
		return signature, true
	}

	half := s.halfSize()
	if len(signature) != 2*half {
		return nil, false
	}

	signature, err = asn1.Marshal(pair{R: new(big.Int).SetBytes(signature[:half]), S: new(big.Int).SetBytes(signature[half:])})
	return signature, err == nil
}

func (s *signing) verifies(v kms.Version, signature []byte) bool {
	public := v.Public()
	if key, ok := public.(*rsa.PublicKey); ok && s.alg.Scheme == keyalg.SchemePSS { // Vault may have signed with an imported key
		return rsa.VerifyPSS(key, s.alg.Hash, s.digest, signature, &rsa.PSSOptions{SaltLength: s.salt}) == nil
	}
	return s.alg.Verify(public, s.digest, signature)
}

type signRequest struct {
	signingMembers
	Version number `json:"key_version"`
}

type signAnswer struct {
	Signature string `json:"signature"`
	Version   int    `json:"key_version"`
}

func (c *call) sign(ctx context.Context, all, in signRequest) (*signAnswer, error) {
	s, err := c.prepare(ctx, all.signingMembers, in.signingMembers)
	if err != nil {
		return nil, err
	}

	current := s.key.Newest()
	for _, asked := range []number{all.Version, in.Version} {
		if asked != 0 && int(asked) != current.Number {
			return nil, kms.Refuse(refusal.Invalid, "key_version: key %s signs only with version %d", s.key.Name, current.Number)
		}
	}

	if s.alg.Scheme == keyalg.SchemePSS && s.salt > 0 && s.salt != s.alg.Hash.Size() {
		return nil, kms.Refuse(refusal.Invalid, "the salt_length of key %s is that of its hash, %d", s.key.Name, s.alg.Hash.Size())
	}

	signature, err := c.Sign(ctx, c.caller, s.key, current, s.digest)
	if err != nil {
		return nil, err
	}
	written, err := s.encode(signature)
	if err != nil {
		return nil, err
	}

	return &signAnswer{Signature: signaturePrefix(current.Number) + written, Version: current.Number}, nil
}

type verifyRequest struct {
	signingMembers
	Signature text     `json:"signature"`
	HMAC      text     `json:"hmac"` // a signature takes precedence
	CMAC      harmless `json:"cmac"`
	MACLength harmless `json:"mac_length"`
}

type verifyAnswer struct {
	Valid bool `json:"valid"`
}

func (c *call) verify(ctx context.Context, all, in verifyRequest) (*verifyAnswer, error) {
	if in.Signature == "" && in.HMAC != "" {
		if err := c.Features.Require(feature.Encryption); err != nil { // the path also serves the feature signing
			return nil, err
		}
		return verifyHMAC(ctx, c, all, in)
	}
	if in.Signature == "" {
		return nil, kms.Refuse(refusal.Invalid, "give a signature or an hmac; cmac is not supported")
	}

	s, err := c.prepare(ctx, all.signingMembers, in.signingMembers)
	if err != nil {
		return nil, err
	}

	for _, v := range s.key.InService() {
		signature, wellFormed := s.decode(strings.TrimPrefix(string(in.Signature), signaturePrefix(v.Number)))
		if wellFormed && s.verifies(v, signature) {
			return &verifyAnswer{Valid: true}, nil
		}
	}

	return &verifyAnswer{}, nil
}

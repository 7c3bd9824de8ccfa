package agent

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	_ "crypto/sha256" // of mechanisms
	_ "crypto/sha512"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
	"math/big"
	"slices"
)

// padding is how a signature is made from a digest.
type padding int

const (
	pkcs1 padding = iota + 1
	pss
	ecdsaPlain
)

// mechanism is a PKCS #11 v2.40 mechanism (pkcs11t.h). Mechanisms with a hash leave the hashing to us. They are needed because without them
// pkcs11-provider 1.0 passes CKM_RSA_PKCS a bare digest instead of a DigestInfo.
type mechanism struct {
	number  uint32
	padding padding
	hash    crypto.Hash // 0: the input is a digest, wrapped in a DigestInfo for PKCS #1 v1.5
}

// mechanisms lists the mechanisms that the keys here support. Each key signs with one hash, which was chosen when it was generated.
var mechanisms = []mechanism{
	{0x1, pkcs1, 0}, {0x40, pkcs1, crypto.SHA256}, // CKM_RSA_PKCS, CKM_SHA256_RSA_PKCS
	{0xD, pss, 0}, {0x43, pss, crypto.SHA256}, // CKM_RSA_PKCS_PSS, CKM_SHA256_RSA_PKCS_PSS
	{0x41, pkcs1, crypto.SHA384}, {0x42, pkcs1, crypto.SHA512}, // CKM_SHA384_RSA_PKCS, CKM_SHA512_RSA_PKCS
	{0x44, pss, crypto.SHA384}, {0x45, pss, crypto.SHA512}, // CKM_SHA384_RSA_PKCS_PSS, CKM_SHA512_RSA_PKCS_PSS
	// CKM_ECDSA, CKM_ECDSA_SHA256 …
	{0x1041, ecdsaPlain, 0}, {0x1044, ecdsaPlain, crypto.SHA256}, {0x1045, ecdsaPlain, crypto.SHA384}, {0x1046, ecdsaPlain, crypto.SHA512},
}

func mechanismOf(number uint64) (mechanism, bool) {
	i := slices.IndexFunc(mechanisms, func(m mechanism) bool { return uint64(m.number) == number })
	if i < 0 {
		return mechanism{}, false
	}
	return mechanisms[i], true
}

// cancel is sent instead of a mechanism to cancel the operation.
const cancel = 0xffffffff

// maxData bounds a digest that comes in parts, in bytes.
const maxData = 4 << 10

// operation is a signature in progress.
type operation struct {
	key       *Key
	mechanism mechanism
	pss       pssParameters
	hashing   hash.Hash // nil: the input is a digest
	data      []byte    // the digest, collected in parts
	inParts   bool      // C_SignUpdate was called
}

// write adds a part of the data to be signed.
func (op *operation) write(part []byte) error {
	switch {
	case op.hashing != nil:
		op.hashing.Write(part)
		return nil
	case len(op.data)+len(part) > maxData:
		return ckrDataLenRange
	}
	op.data = append(op.data, part...)
	return nil
}

// pssParameters is CK_RSA_PKCS_PSS_PARAMS.
type pssParameters struct{ hash, mgf, salt uint64 }

// hashes are the hashes that a program can name for PSS, with the numbers of their MGF1.
var hashes = map[pssParameters]crypto.Hash{{hash: 0x220, mgf: 1}: crypto.SHA1, {hash: 0x255, mgf: 5}: crypto.SHA224,
	{hash: 0x250, mgf: 2}: crypto.SHA256, {hash: 0x260, mgf: 3}: crypto.SHA384, {hash: 0x270, mgf: 4}: crypto.SHA512}

// mechanism reads a field of type M, which is followed by a key handle: the mechanism, then its parameters. p11-kit before
// 0.25.6 writes 24 bytes for PSS, and the null length where there are no parameters. Later versions write a presence byte
// before the PSS parameters, and nothing where a mechanism has none. The protocol version does not distinguish the two; the
// length does.
func (r *reader) mechanism() (number uint32, parameters pssParameters, plain bool) {
	const handle, params = 8, 24
	number = r.number32()
	switch len(r.rest) - handle {
	case 0:
		return number, parameters, true
	case 1, 4: // none, in the new and the old encoding
		b := r.consume(uint64(len(r.rest) - handle))
		return number, parameters, b[0] == 0 || b[0] == 0xff
	case params + 1:
		r.readByte()
		fallthrough
	case params:
		return number, pssParameters{r.number(), r.number(), r.number()}, false
	}

	if n := len(r.rest) - handle; n > 0 {
		r.consume(uint64(n))
	}

	return number, parameters, false
}

func (c *client) signInit(in *reader, _ *answer) error {
	s, err := c.session(in)
	if err != nil {
		return err
	}

	number, parameters, plain := in.mechanism()
	handle := in.number()
	s.signing = nil
	if number == cancel {
		return nil
	}

	o, err := c.object(handle)
	if err != nil || o.key == nil || o.key.Decrypts {
		return ckrKeyInvalid
	}

	_, isRSA := o.key.Public.(*rsa.PublicKey)
	m, known := mechanismOf(uint64(number))
	switch {
	case !known, isRSA == (m.padding == ecdsaPlain):
		return ckrMechanismInvalid
	case plain == (m.padding == pss):
		return ckrMechanismParamInvalid
	}

	s.signing = &operation{key: o.key, mechanism: m, pss: parameters}
	if m.hash != 0 {
		s.signing.hashing = m.hash.New()
	}

	return nil
}

func (c *client) sign(in *reader, a *answer) error {
	s, err := c.session(in)
	data := in.array()
	room, _ := in.buffer()
	if err == nil && s.signing == nil {
		err = ckrNotInitialized
	}
	if err != nil {
		return err
	}
	if s.signing.inParts {
		s.signing = nil
		return errBegunInParts
	}
	if s.signing.tooSmall(room, a) {
		return nil
	}

	if err := s.signing.write(data); err != nil {
		s.signing = nil
		return err
	}

	return c.finish(s, a)
}

func (c *client) signUpdate(in *reader, _ *answer) error {
	s, err := c.session(in)
	data := in.array()
	if err == nil && s.signing == nil {
		err = ckrNotInitialized
	}
	if err != nil {
		return err
	}

	s.signing.inParts = true
	if err = s.signing.write(data); err != nil {
		s.signing = nil
	}

	return err
}

func (c *client) signFinal(in *reader, a *answer) error {
	s, err := c.session(in)
	room, _ := in.buffer()
	if err == nil && s.signing == nil {
		err = ckrNotInitialized
	}
	if err != nil {
		return err
	}
	if s.signing.tooSmall(room, a) {
		return nil
	}

	return c.finish(s, a)
}

// tooSmall answers a program that asks for the size first, or has too small a buffer: that uses no key, and the audit log must not record a
// use. The operation continues.
func (op *operation) tooSmall(room uint32, a *answer) bool {
	size := op.key.size()
	if uint64(room) >= uint64(size) {
		return false
	}
	a.length(size)
	return true
}

// finish signs, and ends the operation.
func (c *client) finish(s *session, a *answer) error {
	op := s.signing
	s.signing = nil
	value, err := c.signOnServer(op)
	if err != nil {
		c.log.Warn("not signed", "key", op.key.Name, "err", err)
		return serverFailure(err)
	}
	c.log.Info("signed", "key", op.key.Name)
	a.array(value, uint32(len(value)))
	return nil
}

// mayUse checks the access rules.
func (c *client) mayUse(key string) error {
	if !slices.Contains(c.agent.Access.keysOf(c.who), key) {
		return fmt.Errorf("%w: the user may not use this key; chancery agent --allow %s=%s would allow it",
			ErrRefused, c.who.name, key)
	}
	return nil
}

func (c *client) reachesFamily() bool {
	return c.agent.Family != nil && c.mayUse(c.agent.Family.Name) == nil
}

// signOnServer asks the server to sign.
func (c *client) signOnServer(op *operation) ([]byte, error) {
	k := op.key
	if err := c.mayUse(k.Name); err != nil {
		return nil, err
	}

	digest, err := op.digest()
	if err != nil {
		return nil, err
	}
	value, err := c.agent.Server.Sign(c.ctx, k.Name, k.Hash, digest)
	if err != nil {
		return nil, err
	}

	return k.toPKCS11(value)
}

// digest extracts the digest from a program's input. An RSA key has one padding and every key one hash: any other form would
// be refused by the server, or fail to verify.
func (op *operation) digest() ([]byte, error) {
	k, by, digest := op.key, op.mechanism.hash, op.data
	if by != 0 {
		digest = op.hashing.Sum(nil)
	}

	switch op.mechanism.padding {
	case pkcs1:
		if k.PSS {
			return nil, &failure{ckrMechanismInvalid, errors.New("the key signs with RSASSA-PSS (CKM_RSA_PKCS_PSS) only")}
		}
		if by == 0 {
			var err error
			if by, digest, err = digestInfo(digest); err != nil {
				return nil, err
			}
		}

	case pss:
		if !k.PSS {
			return nil, &failure{ckrMechanismInvalid,
				errors.New("the key signs with PKCS #1 v1.5 (CKM_RSA_PKCS) only; TLS 1.3 needs an RSA-PSS or an ECDSA key")}
		}

		named := hashes[pssParameters{hash: op.pss.hash, mgf: op.pss.mgf}]
		if named == 0 || by != 0 && by != named {
			return nil, &failure{ckrMechanismParamInvalid,
				fmt.Errorf("hash %#x with MGF %#x is not supported by any key", op.pss.hash, op.pss.mgf)}
		}
		if by = named; by == k.Hash && op.pss.salt != uint64(by.Size()) {
			return nil, &failure{ckrMechanismParamInvalid,
				fmt.Errorf("the salt has %d bytes; the key signs with %d, the size of its hash", op.pss.salt, by.Size())}
		}

	case ecdsaPlain:
		if by == 0 {
			by = k.Hash
		}
	}

	if by != k.Hash {
		return nil, &failure{ckrDataInvalid, fmt.Errorf("the digest uses %v; the key signs with %v", by, k.Hash)}
	}
	if len(digest) != by.Size() {
		return nil, &failure{ckrDataLenRange,
			fmt.Errorf("the digest has %d bytes; the key signs with %v, which gives %d", len(digest), by, by.Size())}
	}

	return digest, nil
}

// digestAlgorithms are the algorithms of RFC 8017 §9.2, note 1.
var digestAlgorithms = map[string]crypto.Hash{
	"1.3.14.3.2.26":          crypto.SHA1,
	"2.16.840.1.101.3.4.2.4": crypto.SHA224,
	"2.16.840.1.101.3.4.2.1": crypto.SHA256,
	"2.16.840.1.101.3.4.2.2": crypto.SHA384,
	"2.16.840.1.101.3.4.2.3": crypto.SHA512,
}

// digestInfo reads a DigestInfo (RFC 8017 §A.2.4).
func digestInfo(data []byte) (crypto.Hash, []byte, error) {
	var info struct {
		Algorithm struct {
			Algorithm  asn1.ObjectIdentifier
			Parameters asn1.RawValue `asn1:"optional"`
		}
		Digest []byte
	}

	rest, err := asn1.Unmarshal(data, &info)
	hash := digestAlgorithms[info.Algorithm.Algorithm.String()]
	switch {
	case err != nil || hash == 0:
		return 0, nil, &failure{ckrArgumentsBad, errors.New("the data is not a DigestInfo with a known hash")}
	case len(rest) > 0:
		return 0, nil, &failure{ckrDataLenRange, fmt.Errorf("%d bytes follow the DigestInfo", len(rest))}
	}

	return hash, info.Digest, nil
}

// size returns how long the key's signatures are.
func (k *Key) size() int {
	if public, ok := k.Public.(*ecdsa.PublicKey); ok {
		return 2 * ((public.Curve.Params().N.BitLen() + 7) / 8)
	}
	if public, ok := k.Public.(*rsa.PublicKey); ok {
		return public.Size()
	}
	return 0
}

// toPKCS11 converts a signature to PKCS #11 form: for ECDSA r and s, each as long as the curve's order (v2.40 curr §2.3.1).
func (k *Key) toPKCS11(value []byte) ([]byte, error) {
	if _, ok := k.Public.(*ecdsa.PublicKey); !ok {
		return value, nil
	}
	var sig struct{ R, S *big.Int }
	rest, err := asn1.Unmarshal(value, &sig)
	half := k.size() / 2
	if err != nil || len(rest) > 0 || sig.R.Sign() <= 0 || sig.S.Sign() <= 0 || sig.R.BitLen() > 8*half || sig.S.BitLen() > 8*half {
		return nil, errors.New("the server's answer is not an ECDSA signature")
	}
	return append(sig.R.FillBytes(make([]byte, half)), sig.S.FillBytes(make([]byte, half))...), nil
}

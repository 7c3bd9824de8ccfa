package cms

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"errors"
	"math/big"
	"slices"
)

// maxExponent is the largest public exponent that package crypto/rsa verifies with. D-Trust cards, used in Germany to sign
// documents, have larger ones.
const maxExponent = 1<<31 - 1

var errExponent = errors.New("RSASSA-PSS with a public exponent above 2³¹ is not supported")

// digestInfo is the DER before the digest (RFC 8017 §9.2, note 1).
var digestInfo = map[crypto.Hash]string{
	crypto.SHA256: "\x30\x31\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x01\x05\x00\x04\x20",
	crypto.SHA384: "\x30\x41\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x02\x05\x00\x04\x30",
	crypto.SHA512: "\x30\x51\x30\x0d\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x03\x05\x00\x04\x40",
}

// verifyLarge is RSASSA-PKCS1-v1_5 verification (RFC 8017 §8.2.2) for such keys. All that it handles is public.
func verifyLarge(key *rsa.PublicKey, h crypto.Hash, digest, signature []byte) bool {
	size := key.Size()
	s := new(big.Int).SetBytes(signature)
	tail := slices.Concat([]byte{0}, []byte(digestInfo[h]), digest)
	if len(signature) != size || s.Cmp(key.N) >= 0 || digestInfo[h] == "" || len(digest) != h.Size() || size < len(tail)+10 ||
		key.N.Bit(0) == 0 {
		return false
	}
	want := slices.Concat([]byte{0, 1}, bytes.Repeat([]byte{0xff}, size-2-len(tail)), tail)
	return bytes.Equal(s.Exp(s, big.NewInt(int64(key.E)), key.N).FillBytes(make([]byte, size)), want)
}

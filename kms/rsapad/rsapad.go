// Package rsapad removes the padding from the result of bare RSA, in constant time. The standard library does that only for
// keys that it holds. Blocks have at least 256 bytes.
package rsapad

import (
	"bytes"
	"crypto"
	_ "crypto/sha1" // the default hash of OAEP, which needs no collision resistance
	"crypto/sha3"
	_ "crypto/sha512"
	"crypto/subtle"
	"encoding/binary"
)

// OAEP decodes a block as in RFC 8017 §7.1.2. It does not tell what was wrong with one.
func OAEP(block []byte, hash, mgf crypto.Hash, label []byte) (message []byte, ok bool) {
	h := hash.New()
	h.Write(label)
	block = bytes.Clone(block)
	seed, data := block[1:1+h.Size()], block[1+h.Size():]
	unmask(seed, mgf, data)
	unmask(data, mgf, seed)
	valid := subtle.ConstantTimeByteEq(block[0], 0) & subtle.ConstantTimeCompare(data[:h.Size()], h.Sum(nil))
	start, first := 0, 0 // what follows the first byte that is not zero, and that byte
	for i := len(data) - 1; i >= h.Size(); i-- {
		zero := subtle.ConstantTimeByteEq(data[i], 0)
		start = subtle.ConstantTimeSelect(zero, start, i+1)
		first = subtle.ConstantTimeSelect(zero, first, int(data[i]))
	}
	if valid&subtle.ConstantTimeByteEq(byte(first), 1) == 0 {
		return nil, false
	}
	return data[start:], true
}

// unmask applies MGF1 (RFC 8017 §B.2.1).
func unmask(out []byte, hash crypto.Hash, seed []byte) {
	for counter := uint32(0); len(out) > 0; counter++ {
		h := hash.New()
		h.Write(seed)
		h.Write(binary.BigEndian.AppendUint32(nil, counter))
		out = out[subtle.XORBytes(out, out, h.Sum(nil)):]
	}
}

// PKCS1 decodes a block as in RFC 8017 §7.2.2. An error would be Bleichenbacher's oracle, so an invalid block gives a
// pseudorandom message of pseudorandom length instead (implicit rejection). That is derived from the block, which only someone
// who already knows whether it is valid can predict.
func PKCS1(block []byte) []byte {
	const shortest = 11 // 0, 2, eight bytes of padding, 0
	random := sha3.SumSHAKE256(append([]byte("chancery/implicit-rejection/v1"), block...), 4+len(block))
	out := random[4:]
	otherStart := shortest + int(uint64(binary.BigEndian.Uint32(random))*uint64(len(block)-shortest+1)>>32)
	start := 0
	for i := len(block) - 1; i >= 2; i-- {
		start = subtle.ConstantTimeSelect(subtle.ConstantTimeByteEq(block[i], 0), i+1, start)
	}
	valid := subtle.ConstantTimeCompare(block[:2], []byte{0, 2}) & subtle.ConstantTimeLessOrEq(shortest, start)
	subtle.ConstantTimeCopy(valid, out, block)
	return out[subtle.ConstantTimeSelect(valid, start, otherStart):]
}

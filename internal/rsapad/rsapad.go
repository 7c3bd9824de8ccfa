// Package rsapad removes the padding from the result of bare RSA, in constant time. The standard library does that only for
// keys that it holds. Blocks have at least 256 bytes.
package rsapad

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	_ "crypto/sha1" // the default hash of OAEP, which needs no collision resistance
	"crypto/sha3"
	_ "crypto/sha512"
	"crypto/subtle"
	"encoding/binary"
	"math/big"
)

// OAEP decodes a block as in RFC 8017 §7.1.2. It does not tell what was wrong with one.
func OAEP(block []byte, hash, mgf crypto.Hash, label []byte) (message []byte, ok bool) {
	data, start, valid := decodeOAEP(block, hash, mgf, label)
	if valid == 0 {
		return nil, false
	}
	return data[start:], true
}

// decodeOAEP returns data whose message begins at start if valid is 1.
func decodeOAEP(block []byte, hash, mgf crypto.Hash, label []byte) (data []byte, start, valid int) {
	h := hash.New()
	h.Write(label)
	block = bytes.Clone(block)
	seed, data := block[1:1+h.Size()], block[1+h.Size():]
	unmask(seed, mgf, data)
	unmask(data, mgf, seed)
	valid = subtle.ConstantTimeByteEq(block[0], 0) & subtle.ConstantTimeCompare(data[:h.Size()], h.Sum(nil))

	first := 0 // the first byte that is not zero
	for i := len(data) - 1; i >= h.Size(); i-- {
		zero := subtle.ConstantTimeByteEq(data[i], 0)
		start = subtle.ConstantTimeSelect(zero, start, i+1)
		first = subtle.ConstantTimeSelect(zero, first, int(data[i]))
	}

	return data, start, valid & subtle.ConstantTimeByteEq(byte(first), 1)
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
	random := sha3.SumSHAKE256(append([]byte("chancery/implicit-rejection/v1"), block...), 4+len(block))
	out := random[4:]
	otherStart := shortest + int(uint64(binary.BigEndian.Uint32(random))*uint64(len(block)-shortest+1)>>32)
	start, valid := decodePKCS1(block)
	subtle.ConstantTimeCopy(valid, out, block)
	return out[subtle.ConstantTimeSelect(valid, start, otherStart):]
}

const shortest = 11 // padding of PKCS #1 v1.5: 0, 2, eight bytes, 0

func decodePKCS1(block []byte) (start, valid int) {
	for i := len(block) - 1; i >= 2; i-- {
		start = subtle.ConstantTimeSelect(subtle.ConstantTimeByteEq(block[i], 0), i+1, start)
	}
	return start, subtle.ConstantTimeCompare(block[:2], []byte{0, 2}) & subtle.ConstantTimeLessOrEq(shortest, start)
}

// ContentKey decodes a block that should hold a key of a size, by OAEP with a hash, or with none by PKCS #1 v1.5. Any other block
// gives a pseudorandom key (RFC 3218 §2.3.2). The key must not reach the sender: from millions of related ones, they could tell which
// are real.
func ContentKey(block []byte, oaep crypto.Hash, size int) []byte {
	data := block
	start, valid := decodePKCS1(block)
	if oaep != 0 {
		data, start, valid = decodeOAEP(block, oaep, oaep, nil)
	}
	valid &= subtle.ConstantTimeEq(int32(len(data)-start), int32(size))
	seed := append([]byte("chancery/content-key/v1"), byte(oaep), byte(size)) // or comparing two answers would tell which is real
	key := sha3.SumSHAKE256(append(seed, block...), size)
	subtle.ConstantTimeCopy(valid, key, data[len(data)-size:])
	return key
}

// CouldBeCiphertext reports whether a number is below the modulus, and not so close to zero or to the modulus that no padding gives it.
// A module might fail on another.
func CouldBeCiphertext(number *big.Int, public *rsa.PublicKey) bool {
	distance := new(big.Int).Sub(public.N, number)
	return distance.Sign() > 0 && distance.BitLen() >= 64 && number.BitLen() >= public.N.BitLen()/2
}

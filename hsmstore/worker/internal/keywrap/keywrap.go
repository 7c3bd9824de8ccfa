// Package keywrap is AES key wrap with padding (RFC 5649) in software. It is the reference for what a module does under that name, and sees
// throwaway keys only: a key of the cluster is wrapped and unwrapped inside its HSM. The standard library has no key wrap, and go-jose's
// key wrap cannot take the initial value of RFC 5649.
package keywrap

import (
	"bytes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
)

// half is the size of the units that key wrap works on: half an AES block.
const half = 8

// rounds is how often each unit is encrypted (RFC 3394 §2.2.1).
const rounds = 6

// marker begins the initial value, and the key's length follows it (RFC 5649 §3).
var marker = []byte{0xA6, 0x59, 0x59, 0xA6}

// ErrInvalid means that data was not wrapped by RFC 5649 under that key.
var ErrInvalid = errors.New("it is not AES key wrap with padding (RFC 5649) under that key")

// Size returns the length of a wrapped key of n bytes.
func Size(n int) int { return half + (n+half-1)/half*half }

// Wrap wraps a key that is not empty (RFC 5649 §4.1).
func Wrap(kek cipher.Block, key []byte) []byte {
	out := make([]byte, Size(len(key)))
	copy(out, marker)
	binary.BigEndian.PutUint32(out[len(marker):], uint32(len(key)))
	copy(out[half:], key)

	units := len(out)/half - 1
	if units == 1 {
		kek.Encrypt(out, out)
		return out
	}

	for step := 1; step <= rounds*units; step++ {
		apply(kek.Encrypt, out, step)
		mixIn(out, step)
	}

	return out
}

// Unwrap returns the key in wrapped data, or [ErrInvalid] (RFC 5649 §4.2). It does not take constant time.
func Unwrap(kek cipher.Block, wrapped []byte) ([]byte, error) {
	if len(wrapped) < 2*half || len(wrapped)%half != 0 {
		return nil, ErrInvalid
	}

	out := bytes.Clone(wrapped)
	if units := len(out)/half - 1; units == 1 {
		kek.Decrypt(out, out)
	} else {
		for step := rounds * units; step >= 1; step-- {
			mixIn(out, step)
			apply(kek.Decrypt, out, step)
		}
	}

	length := int(binary.BigEndian.Uint32(out[len(marker):]))
	if !bytes.HasPrefix(out, marker) || Size(length) != len(out) {
		return nil, ErrInvalid
	}

	key, padding := out[half:][:length], out[half:][length:]
	if len(bytes.Trim(padding, "\x00")) > 0 {
		return nil, ErrInvalid
	}

	return key, nil
}

// apply encrypts or decrypts the first unit of data together with the unit whose turn it is at that step.
func apply(crypt func(dst, src []byte), data []byte, step int) {
	units := len(data)/half - 1
	unit := data[half+(step-1)%units*half:][:half]

	block := append(bytes.Clone(data[:half]), unit...)
	crypt(block, block)
	copy(data, block[:half])
	copy(unit, block[half:])
}

// mixIn adds the number of the step to the first unit of data, by exclusive or.
func mixIn(data []byte, step int) {
	binary.BigEndian.PutUint64(data, binary.BigEndian.Uint64(data)^uint64(step))
}

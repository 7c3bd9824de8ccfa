package pgptrailer

import (
	"bytes"
	"crypto"
	_ "crypto/sha256" // the hash functions of all states
	_ "crypto/sha512"
	"encoding"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
)

// stateLayout is how crypto/sha256 and crypto/sha512 write their state: a magic, the chaining value, the block that is not full
// yet, padded with zeros, and the number of bytes that were hashed.
type stateLayout struct {
	hash  crypto.Hash
	magic string
	size  int // the size of the whole state, in bytes
	block int
}

var stateLayouts = []stateLayout{
	{crypto.SHA256, "sha\x03", 4 + 8*4 + 64 + 8, 64},
	{crypto.SHA384, "sha\x04", 4 + 8*8 + 128 + 8, 128},
	{crypto.SHA512, "sha\x07", 4 + 8*8 + 128 + 8, 128},
}

func layoutOf(b []byte) (stateLayout, error) {
	for _, s := range stateLayouts {
		if bytes.HasPrefix(b, []byte(s.magic)) {
			return s, nil
		}
	}
	return stateLayout{}, errors.New("hash state: not SHA-256, SHA-384 or SHA-512 in the encoding of Go's crypto packages")
}

// maxData bounds what a state says was hashed, in bytes: no file is longer, and no sum overflows.
const maxData = 1 << 50

// CheckState reports which hash function a state belongs to, if it is exactly a state.
func CheckState(state []byte) (crypto.Hash, error) {
	s, err := layoutOf(state)
	if err != nil {
		return 0, err
	}
	if len(state) != s.size {
		return 0, fmt.Errorf("state of %v: %d bytes; expected %d", s.hash, len(state), s.size)
	}

	hashed := binary.BigEndian.Uint64(state[s.size-8:])
	if hashed > maxData {
		return 0, fmt.Errorf("state of %v: more than %d bytes were hashed", s.hash, uint64(maxData))
	}

	block := state[s.size-8-s.block : s.size-8]
	if len(bytes.TrimLeft(block[hashed%uint64(s.block):], "\x00")) > 0 {
		return 0, fmt.Errorf("state of %v: extra bytes after the data", s.hash)
	}

	return s.hash, nil
}

// Save returns the state of one of the hash functions above.
func Save(h hash.Hash) ([]byte, error) {
	m, ok := h.(encoding.BinaryMarshaler)
	if !ok {
		return nil, fmt.Errorf("%T does not export its state", h)
	}
	return m.MarshalBinary()
}

// Resume continues where a state was saved.
func Resume(state []byte) (hash.Hash, error) {
	of, err := CheckState(state)
	if err != nil {
		return nil, err
	}
	h := of.New()
	u, ok := h.(encoding.BinaryUnmarshaler)
	if !ok {
		return nil, fmt.Errorf("%v cannot be resumed", of)
	}
	return h, u.UnmarshalBinary(state)
}

// Digest returns what a key signs for a message, which must be exactly a state and its [Trailer].
func Digest(message []byte) ([]byte, crypto.Hash, error) {
	state, t, err := Split(message)
	if err != nil {
		return nil, 0, err
	}
	h, err := Resume(state)
	if err != nil {
		return nil, 0, err
	}
	h.Write(t.Bytes())
	return h.Sum(nil), t.Hash, nil
}

// Split splits a message and checks both parts.
func Split(message []byte) (state []byte, t Trailer, err error) {
	s, err := layoutOf(message)
	if err != nil {
		return nil, t, err
	}
	if len(message) < s.size {
		return nil, t, fmt.Errorf("state of %v: %d bytes; expected %d", s.hash, len(message), s.size)
	}

	state = message[:s.size]
	if _, err := CheckState(state); err != nil {
		return nil, t, err
	}
	if t, err = Parse(message[s.size:]); err != nil {
		return nil, t, err
	}
	if t.Hash != s.hash {
		return nil, t, fmt.Errorf("OpenPGP trailer specifies %v but the hash state is %v", t.Hash, s.hash)
	}

	return state, t, nil
}

// Package pgptrailer defines what an OpenPGP key signs, from the key holder's side.
//
// A signature of version 4 is over the data and a trailer after it (RFC 9580 §5.2.4). The data stays where it is: the key's
// side gets the state of the hash function after the data, and hashes the trailer itself. So a message is
//
//	state of the hash function ‖ trailer
//
// and its [Digest] is what the key signs. There is exactly one way to write each message, and all others are refused. The
// package uses only the standard library, since it also runs in the process that reaches the keys.
package pgptrailer

import (
	"bytes"
	"crypto"
	"encoding/binary"
	"errors"
	"fmt"
)

// Signature types (RFC 9580 §5.2.1).
const (
	Binary        byte = 0x00 // over a file, byte by byte
	Text          byte = 0x01 // over lines that end with CR LF
	Certification byte = 0x13 // over a key and the user id that it has
)

// Algorithms of keys (RFC 9580 §9.1).
const (
	RSA   byte = 1
	ECDSA byte = 19
)

// Trailer is the signed metadata of a signature.
type Trailer struct {
	Type        byte
	Algorithm   byte
	Hash        crypto.Hash // SHA-256, SHA-384 or SHA-512
	Time        uint32      // of the signature, in seconds since 1970
	Fingerprint [20]byte    // of the signing key
}

// hashes are the allowed hash functions by their numbers (RFC 9580 §9.5).
var hashes = map[byte]crypto.Hash{8: crypto.SHA256, 9: crypto.SHA384, 10: crypto.SHA512}

// HashOf returns the hash function of a number of RFC 9580 §9.5; 0 if it is not allowed.
func HashOf(number byte) crypto.Hash { return hashes[number] }

func numberOf(h crypto.Hash) byte {
	for n, known := range hashes {
		if known == h {
			return n
		}
	}
	return 0
}

// Subpackets (RFC 9580 §5.2.3.7): length of what follows, then the type.
const (
	creationTime      = 2
	keyFlags          = 27
	issuerFingerprint = 33
	maySign           = 0x02 // key flag (§5.2.3.29): signs data, and certifies no other keys
)

// Bytes returns the trailer as it is hashed.
func (t Trailer) Bytes() []byte {
	sub := binary.BigEndian.AppendUint32([]byte{5, creationTime}, t.Time)
	sub = append(sub, 22, issuerFingerprint, 4)
	sub = append(sub, t.Fingerprint[:]...)
	if t.Type == Certification {
		sub = append(sub, 2, keyFlags, maySign)
	}
	b := []byte{4, t.Type, t.Algorithm, numberOf(t.Hash)}
	b = binary.BigEndian.AppendUint16(b, uint16(len(sub)))
	b = append(b, sub...)
	return append(b, End(len(b))...)
}

// End closes the hashed part of a signature packet, which has n bytes.
func End(n int) []byte { return binary.BigEndian.AppendUint32([]byte{4, 0xff}, uint32(n)) }

// timeAt and fingerprintAt are where the values appear in every trailer.
const (
	timeAt        = 6 + 2
	fingerprintAt = timeAt + 4 + 3
	shortest      = fingerprintAt + 20 + 6
)

// Parse reads a trailer. It accepts exactly what [Trailer.Bytes] returns, for the types, algorithms and hash functions that
// are named above.
func Parse(b []byte) (Trailer, error) {
	if len(b) < shortest {
		return Trailer{}, fmt.Errorf("OpenPGP trailer: %d bytes; at least %d are expected", len(b), shortest)
	}

	t := Trailer{Type: b[1], Algorithm: b[2], Hash: HashOf(b[3]), Time: binary.BigEndian.Uint32(b[timeAt:])}
	copy(t.Fingerprint[:], b[fingerprintAt:])

	switch {
	case t.Type != Binary && t.Type != Text && t.Type != Certification:
		return Trailer{}, fmt.Errorf("OpenPGP trailer: signature type 0x%02x is not allowed; files are signed with 0x00 or 0x01", t.Type)
	case t.Algorithm != RSA && t.Algorithm != ECDSA:
		return Trailer{}, fmt.Errorf("OpenPGP trailer: key algorithm %d is neither RSA nor ECDSA", t.Algorithm)
	case t.Hash == 0:
		return Trailer{}, fmt.Errorf("OpenPGP trailer: hash function %d is not allowed; use SHA-256, SHA-384 or SHA-512", b[3])
	case !bytes.Equal(b, t.Bytes()):
		return Trailer{}, errors.New(
			"OpenPGP trailer: only the time, the key's fingerprint and, for its own name, its flags may be signed (RFC 9580 §5.2.3.7)")
	}

	return t, nil
}

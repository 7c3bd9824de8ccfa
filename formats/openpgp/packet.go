package openpgp

import (
	"bytes"
	"crypto"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"

	"chancery/formats"
	"chancery/internal/pgptrailer"
)

// Packet tags (RFC 9580 §5).
const (
	tagSignature = 2
	tagPublicKey = 6
	tagUserID    = 13
)

const issuerKeyID = 16 // subpacket (§5.2.3.12)

// packetOf puts a header before a body (§4.2.1).
func packetOf(tag byte, body []byte) []byte {
	b := []byte{0xc0 | tag}
	switch n := len(body); {
	case n < 192:
		b = append(b, byte(n))
	case n < 8384:
		b = append(b, byte((n-192)>>8)+192, byte(n-192))
	default:
		b = binary.BigEndian.AppendUint32(append(b, 0xff), uint32(n))
	}
	return append(b, body...)
}

// appendMPI writes a number with its length in bits before it (§3.2).
func appendMPI(b []byte, n *big.Int) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(n.BitLen())), n.Bytes()...)
}

// signature is a signature packet of version 4 that was found.
type signature struct {
	packet []byte // with its header
	kind   byte
	hash   crypto.Hash // 0: a hash that is not allowed
	hashed []byte      // the trailer that its data is hashed with
	left   []byte      // the first two bytes of the digest
}

// Bounds of signature files: real ones have one or two packets of a few hundred bytes.
const (
	maxSignatures = 16
	maxSigned     = 256 << 10
)

// readSignatures reads a signature file, armored or not. Nothing else may appear in it.
func readSignatures(b []byte) ([]signature, error) {
	if len(b) > maxSigned {
		return nil, fmt.Errorf("%w: OpenPGP signature of %d bytes; at most %d are read", formats.ErrMalformed, len(b), maxSigned)
	}

	if bytes.HasPrefix(b, []byte(armorBegin)) {
		var err error
		if b, err = unarmored(signatureBlock, b); err != nil {
			return nil, err
		}
	}

	var all []signature
	for len(b) > 0 {
		tag, head, body, err := readPacket(b)
		if err != nil {
			return nil, err
		}
		if tag != tagSignature {
			return nil, fmt.Errorf("%w: OpenPGP packet %d among signatures; give the detached signature alone", formats.ErrMalformed, tag)
		}

		s, err := readSignature(body)
		if err != nil {
			return nil, err
		}
		s.packet, b = b[:head+len(body)], b[head+len(body):]
		if all = append(all, s); len(all) > maxSignatures {
			return nil, fmt.Errorf("%w: more than %d OpenPGP signatures", formats.ErrMalformed, maxSignatures)
		}
	}

	if len(all) == 0 {
		return nil, fmt.Errorf("%w: the OpenPGP signature is empty", formats.ErrUnsigned)
	}

	return all, nil
}

// readPacket reads the header of a packet in the current (§4.2.1) or the legacy format (§4.2.2).
func readPacket(b []byte) (tag byte, head int, body []byte, err error) {
	bad := fmt.Errorf("%w: OpenPGP packet is truncated or its length is not fixed", formats.ErrMalformed)
	if len(b) < 2 || b[0]&0x80 == 0 {
		return 0, 0, nil, fmt.Errorf("%w: not an OpenPGP packet", formats.ErrMalformed)
	}

	var octets int // size of the length field
	first := int(b[1])
	length := func(octets, at int) int {
		n := 0
		for _, c := range b[at : at+octets] {
			n = n<<8 | int(c)
		}
		return n
	}

	size := 0
	if b[0]&0x40 != 0 {
		tag = b[0] & 0x3f
		switch {
		case first < 192:
			octets, size = 1, first
		case first < 224 && len(b) > 2:
			octets, size = 2, (first-192)<<8+int(b[2])+192
		case first == 255 && len(b) > 5:
			octets, size = 5, length(4, 2)
		default:
			return 0, 0, nil, bad
		}
	} else {
		tag = b[0] >> 2 & 0xf
		octets = 1 << (b[0] & 3)
		if octets == 8 || len(b) < 1+octets {
			return 0, 0, nil, bad
		}
		size = length(octets, 1)
	}

	head = 1 + octets
	if size < 0 || size > len(b)-head { // below 0: where int has 32 bits
		return 0, 0, nil, bad
	}

	return tag, head, b[head : head+size], nil
}

// readSignature reads the body of a signature packet (§5.2.3).
func readSignature(b []byte) (signature, error) {
	if len(b) > 0 && b[0] != 4 {
		return signature{}, fmt.Errorf("%w: OpenPGP signature of version %d; only version 4 is supported", formats.ErrUnsupported, b[0])
	}

	cut := errors.New("OpenPGP signature is truncated")
	if len(b) < 6 {
		return signature{}, fmt.Errorf("%w: %v", formats.ErrMalformed, cut)
	}

	end := 6 + int(binary.BigEndian.Uint16(b[4:]))
	if len(b) < end+2 {
		return signature{}, fmt.Errorf("%w: %v", formats.ErrMalformed, cut)
	}

	left := end + 2 + int(binary.BigEndian.Uint16(b[end:]))
	if len(b) < left+4 {
		return signature{}, fmt.Errorf("%w: %v", formats.ErrMalformed, cut)
	}

	return signature{
		kind:   b[1],
		hash:   pgptrailer.HashOf(b[3]),
		hashed: append(bytes.Clone(b[:end]), pgptrailer.End(end)...),
		left:   b[left : left+2],
	}, nil
}

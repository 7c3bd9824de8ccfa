package signedtext

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
)

// Algorithms of COSE (RFC 9053 §2.1, RFC 8812 §2).
const (
	COSEES256 = -7
	COSEES384 = -35
	COSERS256 = -257
)

// Major types of CBOR (RFC 8949 §3.1).
const (
	cborNeg   = 1
	cborBytes = 2
	cborText  = 3
	cborArray = 4
	cborMap   = 5
)

// appendHead writes a major type and its number in the shortest form (RFC 8949 §4.2.1).
func appendHead(b []byte, major byte, n int) []byte {
	major <<= 5
	switch {
	case n < 24:
		return append(b, major|byte(n))
	case n < 1<<8:
		return append(b, major|24, byte(n))
	case n < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, major|25), uint16(n))
	}
	return binary.BigEndian.AppendUint32(append(b, major|26), uint32(n))
}

// COSEProtected returns the protected header of a signature over content of a media type (RFC 9052 §3.1).
func COSEProtected(algorithm int, contentType string) ([]byte, error) {
	if algorithm != COSEES256 && algorithm != COSEES384 && algorithm != COSERS256 {
		return nil, fmt.Errorf("algorithm %d is neither ES256, ES384 nor RS256", algorithm)
	}
	if !mediaType(contentType) || strings.Contains(strings.ToLower(contentType), "cwt") {
		return nil, fmt.Errorf("content type %.40q must be a media type, and not that of a token", contentType)
	}
	b := appendHead(nil, cborMap, 2)
	b = appendHead(append(b, 1), cborNeg, -1-algorithm)      // 1: alg
	b = appendHead(append(b, 3), cborText, len(contentType)) // 3: content type
	return append(b, contentType...), nil
}

const coseContext = "Signature1"

// COSE returns the Sig_structure of a COSE_Sign1 (RFC 9052 §4.4).
func COSE(protected, payload []byte) []byte {
	b := appendHead(nil, cborArray, 4)
	b = append(appendHead(b, cborText, len(coseContext)), coseContext...)
	for _, s := range [][]byte{protected, nil, payload} { // the second is external_aad
		b = append(appendHead(b, cborBytes, len(s)), s...)
	}
	return b
}

func checkCOSE(message []byte) error {
	rest := bytes.TrimPrefix(message, append([]byte{cborArray<<5 | 4, cborText<<5 | byte(len(coseContext))}, coseContext...))
	var parts [3][]byte // protected header, external_aad, payload
	for i := range parts {
		var ok bool
		if parts[i], rest, ok = cutValue(rest, cborBytes); !ok {
			return errors.New("it is not a Sig_structure of one signer")
		}
	}

	if err := checkProtected(parts[0]); err != nil {
		return err
	}
	if !bytes.Equal(COSE(parts[0], parts[2]), message) {
		return errors.New("external_aad is not empty, or bytes follow")
	}

	return nil
}

func checkProtected(b []byte) error {
	for _, algorithm := range []int{COSEES256, COSEES384, COSERS256} {
		start := append(appendHead([]byte{cborMap<<5 | 2, 1}, cborNeg, -1-algorithm), 3)
		value, ok := bytes.CutPrefix(b, start)
		if !ok {
			continue
		}

		name, _, _ := cutValue(value, cborText)
		again, err := COSEProtected(algorithm, string(name))
		if err == nil && !bytes.Equal(again, b) {
			break
		}

		return err
	}

	return errors.New("its header must have an allowed algorithm and a content type, and nothing else")
}

// cutValue consumes a string of a major type.
func cutValue(b []byte, major byte) (value, rest []byte, ok bool) {
	if len(b) == 0 || b[0]>>5 != major {
		return nil, nil, false
	}

	n, head := uint64(b[0]&31), 1
	if n >= 24 {
		if head += 1 << (n - 24); n > 26 || len(b) < head {
			return nil, nil, false
		}
		n = 0
		for _, c := range b[1:head] {
			n = n<<8 | uint64(c)
		}
	}

	if n > uint64(len(b)-head) {
		return nil, nil, false
	}

	return b[head : head+int(n)], b[head+int(n):], true
}

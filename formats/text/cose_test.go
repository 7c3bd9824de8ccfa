package text_test

import (
	"crypto/ecdsa"
	"encoding/asn1"
	"math/big"
	"slices"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"chancery/formats"
	"chancery/formats/text"
	"chancery/test/kit/tier"
)

func TestCOSE(t *testing.T) {
	tier.Real(t)

	each(t, func(t *testing.T, s *signer) {
		for _, detached := range []bool{false, true} {
			data := []byte("data of more than a few octets")
			path := write(t, "file", data)
			signed := sign(t, s, text.COSE{}, path, formats.Options{Detached: detached})

			var tag struct {
				_           struct{} `cbor:",toarray"`
				Protected   []byte
				Unprotected map[int]any
				Payload     []byte
				Signature   []byte
			}
			if err := cbor.Unmarshal(signed[1:], &tag); err != nil || signed[0] != 0xd2 {
				t.Fatalf("decoding %x: got %v, want a COSE_Sign1 with its tag 0xd2", signed, err)
			}

			// The Sig_structure, written again: RFC 9052 §4.4.
			structure := slices.Concat([]byte("\x84\x6aSignature1\x58"), []byte{byte(len(tag.Protected))}, tag.Protected,
				[]byte{0x40, 0x58, byte(len(data))}, data)
			value := tag.Signature
			if _, ok := s.key.Public().(*ecdsa.PublicKey); ok {
				half := len(value) / 2
				value, _ = asn1.Marshal([]*big.Int{new(big.Int).SetBytes(value[:half]), new(big.Int).SetBytes(value[half:])})
			}

			if err := openssl(t, s, structure, value); err != nil {
				t.Errorf("openssl: %v", err)
			}

			held(t, s, text.COSE{}, path, signed)
			tampered(t, text.COSE{}, write(t, "file", append(data, 'x')), signed)
		}
	})
}

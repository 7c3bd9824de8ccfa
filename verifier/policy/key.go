package policy

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// The signature types of C2SP signed-note.
const (
	logEd25519     = 1
	logECDSA       = 2
	witnessEd25519 = 4
	witnessMLDSA   = 6
)

// key verifies the lines of a log or a witness in a signed note.
type key struct {
	name   string
	id     uint32
	kind   byte
	public []byte
	verify func(text, signature []byte) bool
}

func (k *key) Name() string                       { return k.name }
func (k *key) KeyHash() uint32                    { return k.id }
func (k *key) Verify(text, signature []byte) bool { return k.verify(text, signature) }

func (k *key) isWitness() bool { return k.kind == witnessEd25519 || k.kind == witnessMLDSA }

// parseKey reads a verifier key: NAME+ID+KEY.
func parseKey(text string) (*key, error) {
	parts := strings.SplitN(text, "+", 3)
	if len(parts) != 3 || parts[0] == "" {
		return nil, errors.New("the key does not have the form NAME+ID+KEY")
	}
	encoded, err := base64.StdEncoding.DecodeString(parts[2])
	if err != nil || len(encoded) == 0 {
		return nil, errors.New("the last part of the key is not base64")
	}

	k := &key{name: parts[0], kind: encoded[0], public: encoded[1:]}
	if k.verify, err = k.verifier(); err != nil {
		return nil, err
	}

	sum := sha256.Sum256(append([]byte(k.name+"\n"), encoded...))
	if k.kind == logECDSA {
		sum = sha256.Sum256(k.public)
	}
	k.id = binary.BigEndian.Uint32(sum[:])
	if !strings.EqualFold(parts[1], fmt.Sprintf("%08x", k.id)) {
		return nil, errors.New("the key's ID does not follow from its name and its last part")
	}
	return k, nil
}

func (k *key) verifier() (func(text, signature []byte) bool, error) {
	isEd25519 := k.kind == logEd25519 || k.kind == witnessEd25519
	if isEd25519 && len(k.public) != ed25519.PublicKeySize {
		return nil, errors.New("the Ed25519 key has the wrong length")
	}

	switch k.kind {
	case logEd25519:
		return func(text, signature []byte) bool { return ed25519.Verify(k.public, text, signature) }, nil

	case logECDSA:
		parsed, err := x509.ParsePKIXPublicKey(k.public)
		public, isECDSA := parsed.(*ecdsa.PublicKey)
		if err != nil || !isECDSA || public.Curve != elliptic.P256() {
			return nil, errors.New("the ECDSA key is not one of P-256")
		}
		return func(text, signature []byte) bool {
			sum := sha256.Sum256(text)
			return ecdsa.VerifyASN1(public, sum[:], signature)
		}, nil

	case witnessEd25519:
		return timestamped(func(text []byte, time uint64, signature []byte) bool {
			return ed25519.Verify(k.public, fmt.Appendf(nil, "cosignature/v1\ntime %d\n%s", time, text), signature)
		}), nil

	case witnessMLDSA:
		public, err := mldsa.NewPublicKey(mldsa.MLDSA44(), k.public)
		if err != nil {
			return nil, errors.New("the ML-DSA-44 key has the wrong length")
		}
		return timestamped(func(text []byte, time uint64, signature []byte) bool {
			message, ok := subtreeMessage(k.name, time, string(text))
			return ok && mldsa.Verify(public, message, signature, nil) == nil
		}), nil
	}

	return nil, fmt.Errorf("the key has the signature type %d, which is not supported", k.kind)
}

// lastTime is the end of the year 9999, the last that JSON can have.
const lastTime = 253_402_300_799

// timestamped splits a cosignature into its time and its signature (C2SP tlog-cosignature). A cosignature with the time 0 does not say that
// the tree was the largest that the witness had seen, so it does not count.
func timestamped(verify func(text []byte, time uint64, signature []byte) bool) func(text, cosignature []byte) bool {
	return func(text, cosignature []byte) bool {
		if len(cosignature) < 8 {
			return false
		}

		time := binary.BigEndian.Uint64(cosignature)
		return time > 0 && time <= lastTime && verify(text, time, cosignature[8:])
	}
}

// subtreeMessage returns what ML-DSA signs of a checkpoint (C2SP tlog-cosignature, cosigned_message).
func subtreeMessage(witness string, time uint64, checkpoint string) (message []byte, ok bool) {
	lines := strings.Split(checkpoint, "\n")
	if len(lines) != 4 || len(witness) > math.MaxUint8 || len(lines[0]) > math.MaxUint8 {
		return nil, false
	}
	origin := lines[0]

	size, err := strconv.ParseUint(lines[1], 10, 64)
	if err != nil {
		return nil, false
	}
	root, err := base64.StdEncoding.DecodeString(lines[2])
	if err != nil || len(root) != sha256.Size {
		return nil, false
	}

	message = append([]byte("subtree/v1\n\x00"), byte(len(witness)))
	message = append(message, witness...)
	message = binary.BigEndian.AppendUint64(message, time)
	message = append(message, byte(len(origin)))
	message = append(message, origin...)
	message = binary.BigEndian.AppendUint64(message, 0) // the subtree begins with the first entry
	message = binary.BigEndian.AppendUint64(message, size)
	return append(message, root...), true
}

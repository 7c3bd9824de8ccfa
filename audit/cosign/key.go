package cosign

import (
	"bytes"
	"crypto/ed25519"
	"crypto/mldsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"golang.org/x/crypto/cryptobyte"

	"chancery/audit/logformat"
)

// The signature types of C2SP tlog-cosignature.
const (
	typeEd25519 = 4
	typeMLDSA44 = 6
)

// lastTime is the end of the year 9999. Verifiers cannot print a later time, which is most likely in milliseconds.
const lastTime = 253_402_300_799

// Key verifies the cosignatures of one witness. It is a verifier for package note.
type Key struct {
	name   string
	id     uint32
	public []byte

	// verify checks a signature over a checkpoint at a time.
	verify func(c logformat.Checkpoint, text []byte, time uint64, signature []byte) bool
}

// ParseKey reads a verifier key of C2SP signed-note: NAME+ID+KEY.
func ParseKey(text string) (*Key, error) {
	parts := strings.SplitN(text, "+", 3)
	if len(parts) != 3 || parts[0] == "" || strings.ContainsFunc(parts[0], unicode.IsSpace) {
		return nil, errors.New("it must have the form NAME+ID+KEY, in which the witness's operator publishes it")
	}
	name, id := parts[0], parts[1]

	encoded, err := base64.StdEncoding.DecodeString(parts[2])
	if err != nil || len(encoded) == 0 {
		return nil, errors.New("its last part is not base64; copy it again")
	}

	sum := sha256.Sum256(append([]byte(name+"\n"), encoded...))
	k := &Key{name: name, id: binary.BigEndian.Uint32(sum[:]), public: encoded[1:]}
	switch encoded[0] {
	case typeEd25519:
		err = k.useEd25519()
	case typeMLDSA44:
		err = k.useMLDSA()
	default:
		err = fmt.Errorf("its signature type is %d, not 4 (Ed25519) or 6 (ML-DSA-44); is it a log's key?", encoded[0])
	}
	if err != nil {
		return nil, err
	}

	if !strings.EqualFold(id, fmt.Sprintf("%08x", k.id)) {
		return nil, errors.New("its ID does not follow from its name and its key; copy it again")
	}
	return k, nil
}

// useEd25519 follows C2SP tlog-cosignature, "Ed25519 signed message".
func (k *Key) useEd25519() error {
	if len(k.public) != ed25519.PublicKeySize {
		return errors.New("its Ed25519 key has the wrong length; copy it again")
	}

	k.verify = func(_ logformat.Checkpoint, text []byte, time uint64, signature []byte) bool {
		message := fmt.Appendf(nil, "cosignature/v1\ntime %d\n%s", time, text)
		return ed25519.Verify(k.public, message, signature)
	}
	return nil
}

// useMLDSA follows C2SP tlog-cosignature, "ML-DSA-44 signed message".
func (k *Key) useMLDSA() error {
	public, err := mldsa.NewPublicKey(mldsa.MLDSA44(), k.public)
	if err != nil {
		return errors.New("its ML-DSA-44 key has the wrong length; copy it again")
	}

	k.verify = func(c logformat.Checkpoint, _ []byte, time uint64, signature []byte) bool {
		var b cryptobyte.Builder
		b.AddBytes([]byte("subtree/v1\n\x00"))
		b.AddUint8LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes([]byte(k.name)) })
		b.AddUint64(time)
		b.AddUint8LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes([]byte(c.Origin)) })
		b.AddUint64(0) // the subtree begins with the first entry
		b.AddUint64(c.Size)
		b.AddBytes(c.Root[:])

		message, err := b.Bytes()
		return err == nil && mldsa.Verify(public, message, signature, nil) == nil
	}
	return nil
}

// Name returns the witness's name.
func (k *Key) Name() string { return k.name }

// KeyHash returns the key's ID.
func (k *Key) KeyHash() uint32 { return k.id }

// String returns NAME+ID, which tells two keys of one witness apart.
func (k *Key) String() string { return fmt.Sprintf("%s+%08x", k.name, k.id) }

// SamePublicKey reports whether two keys are the same key, perhaps under different names.
func (k *Key) SamePublicKey(other *Key) bool { return bytes.Equal(k.public, other.public) }

// Equal reports whether two keys are the same key under the same name.
func (k *Key) Equal(other *Key) bool { return k.name == other.name && k.SamePublicKey(other) }

// Verify checks a cosignature, which begins with its time, over the text of a checkpoint. C2SP tlog-witness forbids the time 0.
func (k *Key) Verify(text, cosignature []byte) bool {
	checkpoint, err := logformat.ParseCheckpoint(string(text))
	if err != nil || len(cosignature) < 8 {
		return false
	}

	time := binary.BigEndian.Uint64(cosignature)
	validTime := time > 0 && time <= lastTime
	return validTime && k.verify(checkpoint, text, time, cosignature[8:])
}

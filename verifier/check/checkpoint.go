package check

import (
	"errors"
	"strings"

	"golang.org/x/mod/sumdb/note"

	"chancery/verifier/leaf"
)

// Checkpoint is a signed note with what it claims. The type says nothing about its signatures. In JSON it is the note, and the zero
// value is the empty text.
type Checkpoint struct {
	Origin string
	Size   uint64
	Root   leaf.Hash
	Note   string
}

// ReadCheckpoint parses a signed note (C2SP tlog-checkpoint), and verifies no signature.
func ReadCheckpoint(signed string) (Checkpoint, error) {
	// The signatures follow the last empty line (C2SP signed-note), so a note with two of them fails below.
	end := strings.LastIndex(signed, "\n\n")
	if end < 0 {
		return Checkpoint{}, errors.New("it is not a signed note")
	}

	c, err := readCheckpoint(signed[:end+1])
	if err != nil {
		return Checkpoint{}, err
	}
	return Checkpoint{Origin: c.origin, Size: c.size, Root: c.root, Note: signed}, nil
}

// MarshalText returns the note.
func (c Checkpoint) MarshalText() ([]byte, error) { return []byte(c.Note), nil }

// UnmarshalText reads what MarshalText wrote.
func (c *Checkpoint) UnmarshalText(text []byte) (err error) {
	*c = Checkpoint{}
	if len(text) > 0 {
		*c, err = ReadCheckpoint(string(text))
	}
	return err
}

// CheckpointVerifiers returns the verifiers of an audit log's checkpoint keys, which are given as SPKI: Ed25519 or ECDSA P-256.
func CheckpointVerifiers(origin string, spkis [][]byte) (note.Verifiers, error) {
	n, err := newNotary(origin, spkis)
	return n.keys, err
}

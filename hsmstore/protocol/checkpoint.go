package protocol

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"
)

// A worker is a witness of the audit log: it signs a checkpoint only with a proof that it continues the last checkpoint of that key.
const (
	OpLastCheckpoint byte = 90 // payload: JSON AskCheckpoint; reply: JSON LastCheckpoint
	OpSignCheckpoint byte = 91 // payload: see SignCheckpointFrame; reply: as for OpSign
)

// AskCheckpoint asks a worker from which tree the next checkpoint of a key must continue.
type AskCheckpoint struct {
	Key      KeyID  `json:"key"`
	Recovery string `json:"recovery,omitempty"` // the act of a recovery that the worker may have missed
}

// LastCheckpoint is the tree from which a key continues. It has Body or Root. It has neither before the key's first checkpoint, and
// after a recovery that an earlier version has recorded, and then it stands for any tree of its size.
type LastCheckpoint struct {
	Size uint64   `json:"size"`
	Body [32]byte `json:"body"` // SHA-256 of the checkpoint that was signed, which is all that a journal has of it
	Root [32]byte `json:"root"` // from the officers' act, after a recovery
}

// IsOpen reports whether any larger tree may follow, without a proof.
func (l LastCheckpoint) IsOpen() bool { return l.Size == 0 || l == LastCheckpoint{Size: l.Size} }

// HasRoot reports whether this is the tree with that root, in the audit log of that origin.
func (l LastCheckpoint) HasRoot(origin string, root tlog.Hash) bool {
	switch {
	case l.IsOpen():
		return true
	case l.Body == [32]byte{}:
		return l.Root == root
	}

	body := fmt.Appendf(nil, "%s\n%d\n%s\n", origin, l.Size, base64.StdEncoding.EncodeToString(root[:]))
	return l.Body == sha256.Sum256(body)
}

// Continuation shows that a checkpoint continues the tree of Size entries with this root (RFC 6962 §2.1.2).
type Continuation struct {
	Size  uint64
	Root  tlog.Hash
	Proof tlog.TreeProof
}

// SignCheckpointFrame adds a continuation to a [SignFrame]. Its payload has the items size u64, root, each hash of the proof, and last
// the payload of that frame.
func SignCheckpointFrame(id uint64, c Continuation, signFrame []byte) []byte {
	items := [][]byte{binary.BigEndian.AppendUint64(nil, c.Size), c.Root[:]}
	for _, hash := range c.Proof {
		items = append(items, hash[:])
	}

	payload := JoinItems(append(items, signFrame[frameHeader:]))
	return FinishFrame(append(NewFrame(id, OpSignCheckpoint, len(payload)), payload...))
}

// ParseSignCheckpoint splits the payload of a [SignCheckpointFrame]. request is the payload of an [OpSign].
func ParseSignCheckpoint(payload []byte) (c Continuation, request []byte, ok bool) {
	items := SplitItems(payload)
	if len(items) < 3 || len(items[0]) != 8 {
		return c, nil, false
	}

	var hashes []tlog.Hash
	for _, item := range items[1 : len(items)-1] {
		if len(item) != tlog.HashSize {
			return c, nil, false
		}
		hashes = append(hashes, tlog.Hash(item))
	}

	return Continuation{Size: binary.BigEndian.Uint64(items[0]), Root: hashes[0], Proof: hashes[1:]}, items[len(items)-1], true
}

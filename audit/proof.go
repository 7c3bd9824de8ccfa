package audit

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/tlog"
)

// Proven is an entry whose inclusion in a signed checkpoint has been verified.
type Proven struct {
	Leaf       Leaf
	Index      uint64
	Checkpoint Checkpoint
}

// ProofParts are the contents of a C2SP tlog-proof, as [Checkpointer.ProofText] writes it. None of it is verified.
type ProofParts struct {
	Raw    []byte // the leaf
	Index  uint64
	Hashes tlog.RecordProof
	Note   string // the signed checkpoint
}

// ParseProof reads a tlog-proof.
func ParseProof(proof []byte) (p ProofParts, err error) {
	bad := func(format string, args ...any) (ProofParts, error) {
		return ProofParts{}, fmt.Errorf("tlog-proof: "+format, args...)
	}

	// An empty line separates the proof's own lines from the signed checkpoint.
	head, note, ok := strings.Cut(string(proof), "\n\n")
	lines := strings.Split(head, "\n")
	complete := ok && len(lines) >= 3
	if !complete || lines[0] != "c2sp.org/tlog-proof@v1" {
		return bad("it is not a version 1 proof with extra data")
	}

	p.Note = note
	extra, hasExtra := strings.CutPrefix(lines[1], "extra ")
	number, hasIndex := strings.CutPrefix(lines[2], "index ")
	if !hasExtra || !hasIndex {
		return bad("lines extra and index expected")
	}

	if p.Raw, err = base64.StdEncoding.Strict().DecodeString(extra); err != nil {
		return bad("extra is not base64")
	}

	p.Index, err = strconv.ParseUint(number, 10, 63)
	canonical := err == nil && strconv.FormatUint(p.Index, 10) == number
	if !canonical {
		return bad("index %q is not a decimal number", Text(number, 32))
	}

	for _, line := range lines[3:] {
		h, err := base64.StdEncoding.Strict().DecodeString(line)
		isHash := err == nil && len(h) == tlog.HashSize
		if !isHash {
			return bad("a hash is not the base64 of 32 bytes")
		}
		p.Hashes = append(p.Hashes, tlog.Hash(h))
	}

	return p, nil
}

// OpenProof verifies a C2SP tlog-proof as [Checkpointer.ProofText] writes it, from its bytes alone. keys are the checkpoint keys (SPKI DER)
// of the audit log of that origin.
func OpenProof(proof []byte, origin string, keys [][]byte) (p Proven, err error) {
	parts, err := ParseProof(proof)
	if err != nil {
		return p, err
	}
	p.Index = parts.Index

	// The signature vouches for the root, and the hashes lead from the leaf to that root.
	if p.Checkpoint, err = OpenCheckpoint(parts.Note, origin, keys); err != nil {
		return Proven{}, err
	}
	if p.Index >= p.Checkpoint.Size {
		return Proven{}, fmt.Errorf("tlog-proof: entry %d is not below the size %d of its checkpoint", p.Index, p.Checkpoint.Size)
	}

	if err := tlog.CheckRecord(parts.Hashes, int64(p.Checkpoint.Size), p.Checkpoint.Root, int64(p.Index), LeafHash(parts.Raw)); err != nil {
		return Proven{}, fmt.Errorf("tlog-proof: the checkpoint does not contain the entry")
	}
	if p.Leaf, err = DecodeLeaf(parts.Raw); err != nil {
		return Proven{}, err
	}

	return p, nil
}

// PathStep is one step of an inclusion proof, from the leaf up.
type PathStep struct {
	Beside   tlog.Hash // the sibling's hash, which the proof gives
	Left     bool      // the sibling is on the left
	From, To uint64    // the entries below the sibling, excluding To
	Node     tlog.Hash // the parent's hash
}

// Path returns the path from a leaf to the root of a tree of that size (RFC 6962 §2.1.1). The last Node is the root, if the
// proof is right.
func (p *ProofParts) Path(size uint64) ([]PathStep, error) {
	var steps []PathStep

	// Walk down from the root. Each left subtree has the largest power of two of leaves that is smaller than the whole.
	for low, high := uint64(0), size; high-low > 1 && p.Index < size; {
		half := uint64(1) << (bits.Len64(high-low-1) - 1)
		if p.Index < low+half {
			steps = append(steps, PathStep{From: low + half, To: high})
			high = low + half
		} else {
			steps = append(steps, PathStep{Left: true, From: low, To: low + half})
			low += half
		}
	}

	slices.Reverse(steps)
	if len(steps) != len(p.Hashes) {
		return nil, fmt.Errorf("tlog-proof: %d hashes for a path of %d steps", len(p.Hashes), len(steps))
	}

	node := LeafHash(p.Raw)
	for i := range steps {
		s := &steps[i]
		s.Beside = p.Hashes[i]
		if s.Left {
			node = tlog.NodeHash(s.Beside, node)
		} else {
			node = tlog.NodeHash(node, s.Beside)
		}
		s.Node = node
	}

	return steps, nil
}

// Bundle is a tlog-proof together with entry 0, which names the audit log's checkpoint keys. It is all that chancery-verify needs to check
// one entry on its own.
type Bundle struct {
	Genesis     []byte          `json:"genesis"` // bytes of entry 0
	Proof       string          `json:"proof"`
	Intent      []byte          `json:"intent,omitempty"`      // bytes of the intent that the entry closes, if that signed a file
	Use         *UseProof       `json:"use,omitempty"`         // of one use of the batch that the entry closes
	Replacement json.RawMessage `json:"replacement,omitempty"` // an admin.Replacement, once lost HSMs were replaced

	// Keys are tlog-proofs of the entries that generated later checkpoint keys, oldest first, each in a checkpoint that an earlier key has
	// signed. Only the proof of a request has them, and chancery-verify ignores them.
	Keys []string `json:"keys,omitempty"`
}

// Encode returns its JSON.
func (b Bundle) Encode() ([]byte, error) {
	text, err := json.Marshal(struct {
		Version Format `json:"version"`
		Bundle
	}{NewestFormat, b})
	return append(text, '\n'), err
}

// OpenGenesis decodes an entry 0, and checks that the ledger ID in it is its own hash. It returns the entry with the origin and the
// checkpoint keys (SPKI DER) of its audit log. Whether that is the expected log is for the caller to check. These results also accompany an
// error that wraps [ErrNewer].
func OpenGenesis(b []byte) (l Leaf, origin string, keys [][]byte, err error) {
	l, unknown := DecodeLeaf(b)
	if unknown != nil && !errors.Is(unknown, ErrNewer) {
		return l, "", nil, unknown
	}

	// The ID follows the magic, the kind and the operation.
	withoutID := bytes.Clone(b)
	clear(withoutID[len(leafMagic)+1+2:][:len(l.Ledger)])
	idIsOwnHash := LedgerID(Digest("ledger", withoutID)) == l.Ledger
	if l.Kind != KindGenesis || !idIsOwnHash {
		return l, "", nil, fmt.Errorf("%w: it is not a genesis: the audit log ID is not the digest of the leaf", ErrLeaf)
	}

	domain, _ := l.Get(TagDomain)
	list, _ := l.Get(TagCheckpointKeys)
	keys, err = ParseList(list)
	return l, Origin(string(domain), l.Ledger), keys, cmp.Or(err, unknown)
}

// IsGenesisOf reports whether an entry is entry 0 of an audit log, whose ID is its hash.
func (l Leaf) IsGenesisOf(id LedgerID) bool {
	encoded, err := l.Encode()
	if err != nil {
		return false
	}

	_, _, _, err = OpenGenesis(encoded)
	return err == nil && l.Ledger == id
}

// ErrProofPending means that no checkpoint covers the entry yet; one will within seconds.
var ErrProofPending = errors.New("no checkpoint covers the entry yet")

package audit

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/tlog"
)

// Proven is a leaf that a signed checkpoint contains.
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
	head, note, ok := strings.Cut(string(proof), "\n\n")
	lines := strings.Split(head, "\n")
	if !ok || len(lines) < 3 || lines[0] != "c2sp.org/tlog-proof@v1" {
		return bad("it is not a version 1 proof with extra data")
	}

	p.Note = note
	extra, ok1 := strings.CutPrefix(lines[1], "extra ")
	number, ok2 := strings.CutPrefix(lines[2], "index ")
	if !ok1 || !ok2 {
		return bad("lines extra and index expected")
	}

	if p.Raw, err = base64.StdEncoding.Strict().DecodeString(extra); err != nil {
		return bad("extra is not base64")
	}
	if p.Index, err = strconv.ParseUint(number, 10, 63); err != nil || strconv.FormatUint(p.Index, 10) != number {
		return bad("index %q is not a decimal number", Text(number, 32))
	}

	for _, line := range lines[3:] {
		h, err := base64.StdEncoding.Strict().DecodeString(line)
		if err != nil || len(h) != tlog.HashSize {
			return bad("a hash is not the base64 of 32 bytes")
		}
		p.Hashes = append(p.Hashes, tlog.Hash(h))
	}

	return p, nil
}

// OpenProof verifies a C2SP tlog-proof as [Checkpointer.ProofText] writes it, from its
// bytes alone. keys are the checkpoint keys (SPKI DER) of the ledger of that origin.
func OpenProof(proof []byte, origin string, keys [][]byte) (p Proven, err error) {
	parts, err := ParseProof(proof)
	if err != nil {
		return p, err
	}
	p.Index = parts.Index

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
	Beside   tlog.Hash // the hash that the proof gives
	Left     bool      // it is on the left
	From, To uint64    // the entries below it, excluding To
	Node     tlog.Hash // of both together
}

// Path returns the path from a leaf to the root of a tree of that size (RFC 6962 §2.1.1). The last Node is the root, if the
// proof is right.
func (p *ProofParts) Path(size uint64) ([]PathStep, error) {
	var steps []PathStep
	for low, high := uint64(0), size; high-low > 1 && p.Index < size; { // from the root down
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

// Bundle is a tlog-proof with what names the ledger's checkpoint keys: all that chancery-verify needs to check one entry on its
// own.
type Bundle struct {
	Genesis     []byte          `json:"genesis"` // bytes of leaf 0
	Proof       string          `json:"proof"`
	Use         *UseProof       `json:"use,omitempty"`         // of one use of the batch that the entry closes
	Replacement json.RawMessage `json:"replacement,omitempty"` // an admin.Replacement, once lost HSMs were replaced
}

// Encode returns its JSON.
func (b Bundle) Encode() ([]byte, error) {
	text, err := json.Marshal(struct {
		Version int `json:"version"`
		Bundle
	}{1, b})
	return append(text, '\n'), err
}

// OpenGenesis checks the bytes of a leaf 0 for consistency and returns it with the origin and the checkpoint keys (SPKI DER)
// of its ledger.
func OpenGenesis(b []byte) (l Leaf, origin string, keys [][]byte, err error) {
	if l, err = DecodeLeaf(b); err != nil {
		return l, "", nil, err
	}

	zero := l
	zero.Ledger = LedgerID{}
	z, err := zero.Encode()
	if err != nil || l.Kind != KindGenesis || LedgerID(Digest("ledger", z)) != l.Ledger {
		return l, "", nil, fmt.Errorf("%w: it is not a genesis: the ledger id is not the digest of the leaf", ErrLeaf)
	}

	domain, _ := l.Get(TagDomain)
	list, _ := l.Get(TagCheckpointKeys)
	keys, err = ParseList(list)
	return l, Origin(string(domain), l.Ledger), keys, err
}

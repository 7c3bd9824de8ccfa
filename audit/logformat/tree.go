package logformat

import (
	"crypto/sha256"

	"golang.org/x/mod/sumdb/tlog"
)

// Tree is a Merkle tree by its size and its compact range, that is, the roots of its largest complete subtrees.
type Tree struct {
	Size  uint64
	Range []tlog.Hash // left to right: one hash per set bit of Size, largest first
}

// Add appends a leaf hash. As in binary addition, it is joined with its left neighbour for each trailing one bit of the size.
func (t *Tree) Add(h tlog.Hash) {
	for n := t.Size; n&1 == 1; n >>= 1 {
		h = tlog.NodeHash(t.Range[len(t.Range)-1], h)
		t.Range = t.Range[:len(t.Range)-1]
	}
	t.Range = append(t.Range, h)
	t.Size++
}

// Root returns the tree hash of RFC 6962 §2.1.
func (t Tree) Root() tlog.Hash {
	if len(t.Range) == 0 {
		return sha256.Sum256(nil)
	}

	root := t.Range[len(t.Range)-1]
	for i := len(t.Range) - 2; i >= 0; i-- {
		root = tlog.NodeHash(t.Range[i], root)
	}
	return root
}

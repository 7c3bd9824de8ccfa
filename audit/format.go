package audit

import (
	"errors"
	"fmt"

	"chancery/audit/logformat"
)

// Format is the version that exports and proof bundles state. A verifier declines a later version than its own, so that it does not take
// for a forgery what it does not know.
type Format int

// NewestFormat is the format that is written. Raise it in a release that adds an operation, a mandatory tag or a purpose, or that relaxes a
// rule of the verifiers. The verifier has its own copy.
const NewestFormat Format = 5

// StateUnrecorded is the TagState of the revocation of a certificate that a signer has signed, and that has no entry.
const StateUnrecorded = "unrecorded"

// RevokesUnrecorded reports whether the entry is a revocation with [StateUnrecorded].
func (l Leaf) RevokesUnrecorded() bool {
	state, _ := l.Get(TagState)
	return l.Op == OpRevoke && string(state) == StateUnrecorded
}

// ErrNewer means that an entry has a kind, an operation, a mandatory tag or a purpose that this version does not know. That alone
// does not show who wrote it: a later version or a forger.
var ErrNewer = errors.New("the entry is newer than this program")

// CheckKnown returns an error that wraps [ErrNewer] if this version does not know the entry's operation or purpose. [DecodeLeaf]
// accepts such an entry, so that a node can work beside a newer one.
func (l Leaf) CheckKnown() error {
	if _, known := opNames[l.Op]; !known {
		return fmt.Errorf("unknown operation %d: %w", l.Op, ErrNewer)
	}
	if purpose, _ := l.Uint(TagPurpose); purpose > uint64(logformat.LastPurpose) {
		return fmt.Errorf("unknown purpose %d: %w", purpose, ErrNewer)
	}
	return nil
}

// DecodeKnown is [DecodeLeaf] for those who vouch for what an entry means. It also makes the check of [Leaf.CheckKnown].
func DecodeKnown(b []byte) (Leaf, error) {
	l, err := DecodeLeaf(b)
	if err != nil {
		return l, err
	}
	return l, l.CheckKnown()
}

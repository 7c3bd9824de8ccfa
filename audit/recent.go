package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit/logformat"
)

// recentEntries keeps the newest committed entries in memory until [Ledger.Next] has passed them. A signer must be shown the intents of its
// signatures even if the database fails just after their commit.
type recentEntries struct {
	mu     sync.Mutex
	end    uint64 // the index after the last of them
	leaves [][]byte

	decided atomic.Uint64 // see [Ledger.DecidedUpTo]
}

// maxRecent bounds the memory while nobody reads the entries.
const maxRecent = 1 << 16

// add appends the entries with which the audit log has reached the size end.
func (r *recentEntries) add(end uint64, leaves [][]byte) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.end = end
	r.leaves = append(r.leaves, leaves...)
	r.leaves = r.leaves[max(0, len(r.leaves)-maxRecent):]

	if slices.ContainsFunc(leaves, isDecision) {
		r.decided.Store(end)
	}
}

func isDecision(encoded []byte) bool {
	leaf, err := DecodeLeaf(encoded[:min(len(encoded), leafHeader)]) // without the fields, which cost time
	return err == nil && leaf.Kind == KindEvent && (leaf.Op == OpGrant || leaf.Op == OpUserList)
}

// DecidedUpTo returns a size of the audit log after which this process has seen no grant and no user list. It is 0 without
// [Options.KeepRecent].
func (l *Ledger) DecidedUpTo() uint64 { return l.recent.decided.Load() }

// take returns the entries from..to-1, and forgets all earlier entries. It returns nil if it does not have them.
func (r *recentEntries) take(from, to uint64) [][]byte {
	r.mu.Lock()
	defer r.mu.Unlock()

	first := r.end - uint64(len(r.leaves))
	if from < first || to > r.end {
		return nil
	}

	r.leaves = slices.Delete(r.leaves, 0, int(from-first))
	return slices.Clone(r.leaves[:to-from])
}

// ErrOtherHistory accompanies [ErrTampered] if a tree is not an earlier state of this audit log.
var ErrOtherHistory = errors.New("the database was rolled back, or has another history")

// Next returns at most limit entries that follow a tree, and the head up to which there are more. The entries are authentic, even if they
// were read from the database. The error wraps [ErrOtherHistory] if this audit log does not begin with the tree.
func (l *Ledger) Next(ctx context.Context, tree logformat.Tree, limit uint64) (leaves [][]byte, head Head, err error) {
	head = l.Head()
	if tree.Size > head.Size {
		return nil, head, fmt.Errorf("%w: it has %d entries, not %d: %w", ErrTampered, head.Size, tree.Size, ErrOtherHistory)
	}

	to := min(head.Size, tree.Size+limit)
	if leaves = l.recent.take(tree.Size, to); leaves == nil && to > tree.Size {
		err := l.st.Leaves(ctx, tree.Size, to, func(_ uint64, leaf []byte) error {
			leaves = append(leaves, slices.Clone(leaf))
			return nil
		})
		if err != nil {
			return nil, head, fmt.Errorf("reading entries %d to %d: %w", tree.Size, to-1, err)
		}
	}

	grown := logformat.Tree{Size: tree.Size, Range: slices.Clone(tree.Range)}
	for _, leaf := range leaves {
		grown.Add(LeafHash(leaf))
	}
	if continues, err := l.continues(ctx, grown, head); err != nil || continues {
		return leaves, head, err
	}

	continues, err := l.continues(ctx, tree, head)
	switch {
	case err != nil:
		return nil, head, err
	case continues:
		return nil, head, fmt.Errorf("%w: one of the entries %d to %d in the table ledger_leaf was changed", ErrTampered, tree.Size, to-1)
	}
	return nil, head, fmt.Errorf("%w: the first %d entries differ: %w", ErrTampered, tree.Size, ErrOtherHistory)
}

// continues reports whether a head of this process begins with a tree.
func (l *Ledger) continues(ctx context.Context, tree logformat.Tree, head Head) (bool, error) {
	if tree.Size == head.Size || tree.Size == 0 {
		return tree.Size == 0 || tree.Root() == head.Root(), nil
	}

	root, proof, err := l.ProveContinuation(ctx, tree.Size, head.Size)
	if err != nil {
		return false, err
	}
	if tlog.CheckTree(proof, int64(head.Size), head.Root(), int64(tree.Size), root) != nil {
		return false, fmt.Errorf("%w: the table ledger_tile does not produce the root of head %d", ErrTampered, head.Size)
	}
	return root == tree.Root(), nil
}

// TreeAt returns the tree of the first n entries of an audit log that has size entries.
func TreeAt(ctx context.Context, r Reader, size, n uint64) (logformat.Tree, error) {
	tree := logformat.Tree{Size: n}
	for level := 63; level >= 0; level-- {
		if n>>level&1 == 0 {
			continue
		}

		hash, err := nodeHash(ctx, r, size, level, n>>level-1)
		if err != nil {
			return logformat.Tree{}, fmt.Errorf("computing the tree of %d entries: %w", n, err)
		}
		tree.Range = append(tree.Range, hash)
	}
	return tree, nil
}

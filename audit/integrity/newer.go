package integrity

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/audit"
)

// declineIfNewer returns the error with which a pass of [Ledger] has ended, unless that is a violation at an entry that this version does
// not know. Such an entry is what a later version writes, but a forger would like to be told "newer" too. So the whole tree must still
// agree with the journal, the head and the checkpoints, which are all the checkpoints of the pass.
//
// The sweeper makes no such exception: it closes the audit log rather than sign on top of what it cannot read.
func (v *verifier) declineIfNewer(ctx context.Context, ended error, checkpoints []pendingCheckpoint) error {
	violation, ok := errors.AsType[*audit.Violation](ended)
	if !ok || violation.Index >= v.head.Size {
		return ended
	}

	index := violation.Index
	unknown := v.src.Ledger.Leaves(ctx, index, index+1, func(_ uint64, raw []byte) error {
		_, err := audit.DecodeKnown(raw)
		return err
	})
	if !errors.Is(unknown, audit.ErrNewer) {
		return ended
	}

	if err := v.checkTreeAlone(ctx, checkpoints); err != nil {
		return err
	}

	// Later notes may be signed by keys that the unread entries name.
	v.signers.dropNotesAfterFirstOver(index)
	if err := v.signers.checkNotes(); err != nil {
		return withPromise("P9", err)
	}

	return fmt.Errorf("entry %d: %w; the audit log is not verified: use the version of Chancery that wrote it", index, unknown)
}

// checkTreeAlone hashes all entries again, without looking at what they say.
func (v *verifier) checkTreeAlone(ctx context.Context, checkpoints []pendingCheckpoint) error {
	v.edge = audit.Edge{}
	v.pending = checkpoints
	v.lastOK = 0

	err := v.src.Ledger.Leaves(ctx, 0, v.head.Size, func(index uint64, raw []byte) error {
		h := audit.LeafHash(raw)
		if err := v.checkJournaled(index, h); err != nil {
			return err
		}

		v.edge.Add(h)
		return v.checkReached(index)
	})
	if err != nil {
		return err
	}

	return v.checkHead()
}

// dropNotesAfterFirstOver keeps only the notes up to the smallest note that covers the entry.
func (s *signers) dropNotesAfterFirstOver(index uint64) {
	first := uint64(audit.NoIndex)
	for _, n := range s.notes {
		if n.size > index && !s.lost[lostNote{n.size, n.root}] {
			first = min(first, n.size)
		}
	}

	s.notes = slices.DeleteFunc(s.notes, func(n seenNote) bool { return n.size > first })
}

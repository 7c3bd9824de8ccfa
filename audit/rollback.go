package audit

import (
	"context"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"
)

// RollbackError is the proof that the audit log has lost entries: a checkpoint with its own signature that it does not continue.
type RollbackError struct {
	Signed uint64 // the size in the checkpoint
	Size   uint64 // of the audit log
}

func (e RollbackError) Error() string {
	if e.Signed > e.Size {
		return fmt.Sprintf("a signed checkpoint of %d audit log entries, and the database has only %d", e.Signed, e.Size)
	}
	return fmt.Sprintf("a signed checkpoint of %d audit log entries that differ from those in the database", e.Signed)
}

// HasSigned reports whether a note is a checkpoint with the signature of one of the audit log's keys.
func (l *Ledger) HasSigned(note string) bool {
	_, err := OpenCheckpoint(note, l.Origin(), l.checkpointKeys())
	return err == nil
}

// CheckContinues compares the audit log with a checkpoint from anywhere. It returns a [RollbackError] if the checkpoint is authentic and
// the log does not continue it. Any other error proves nothing. A recovery abandons checkpoints, so the caller must know that this one was
// signed after the last recovery.
func (l *Ledger) CheckContinues(ctx context.Context, note string) error {
	checkpoint, err := OpenCheckpoint(note, l.Origin(), l.checkpointKeys())
	if err != nil {
		return err
	}

	// Another node may have signed entries that this node has not seen yet.
	head, err := l.st.Head(ctx)
	if err != nil {
		return err
	}
	rollback := RollbackError{Signed: checkpoint.Size, Size: head.Size}
	if checkpoint.Size > head.Size {
		return rollback
	}

	// The head needs no tile, so a damaged tile cannot hide this difference.
	if checkpoint.Size == head.Size && checkpoint.Root != head.Root() {
		return rollback
	}

	root, err := tlog.TreeHash(int64(checkpoint.Size), hashReader(ctx, l.st, head.Size))
	if err != nil {
		return fmt.Errorf("computing the tree of %d entries: %w", checkpoint.Size, err)
	}
	if root == checkpoint.Root {
		return nil
	}

	// Only the head is authenticated. A damaged tile changes the root too, and needs a repair instead of a recovery.
	proof, err := TreeProof(ctx, l.st, checkpoint.Size, head.Size)
	if err != nil {
		return err
	}
	if tlog.CheckTree(proof, int64(head.Size), head.Root(), int64(checkpoint.Size), root) != nil {
		return fmt.Errorf("%w: the stored tree of %d entries is not the one that the head commits to", ErrTampered, checkpoint.Size)
	}
	return rollback
}

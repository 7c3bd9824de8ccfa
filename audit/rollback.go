package audit

import (
	"context"
	"fmt"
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
	continues, err := l.isPrefix(ctx, head, checkpoint)
	if err != nil {
		return err
	}
	if continues {
		return nil
	}
	return RollbackError{Signed: checkpoint.Size, Size: head.Size}
}

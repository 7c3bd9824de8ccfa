package server

import (
	"context"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/witness"
	"chancery/cmd/internal/config"
)

// buildWitnesses builds what has checkpoints cosigned. Only a serving CA runs it, so no command or rehearsal tells a witness of a log
// that may never be served.
func (s *openCA) buildWitnesses() error {
	witnesses, err := s.cfg.Ledger.TypedWitnesses()
	if err != nil {
		return err
	}
	guard, err := config.Guard(s.network, "ledger.allow_networks", s.cfg.Ledger.AllowNetworks)
	if err != nil {
		return err
	}

	log := witnessedLedger{Ledger: s.ledger, stored: s.db, checkpoints: s.checkpoint}
	s.witnesses = witness.NewSubmitter(log, witnesses, guard.Client(witness.Timeout), s.log)
	s.checkpoint.OnSigned = s.witnesses.Wake
	s.cosigned = cosignedCheckpoints{
		checkpoints: s.checkpoint,
		notes:       witness.Notes{Storage: s.db.Witnesses(), Origin: s.ledger.Origin(), Keys: witness.Keys(witnesses)},
	}
	return nil
}

// witnessWaiter returns what the keys with witnesses wait for.
func (s *openCA) witnessWaiter() witness.Waiter {
	prove := func(ctx context.Context, index, size uint64) (tlog.RecordProof, error) {
		return audit.Proof(ctx, s.db, index, size)
	}
	return witness.Waiter{Submitter: s.witnesses, Storage: s.db.Witnesses(), Prove: prove}
}

// witnessedLedger implements [witness.Ledger].
type witnessedLedger struct {
	*audit.Ledger
	stored      audit.Reader
	checkpoints *audit.Checkpointer
}

// Newest proves the stored checkpoint against the tree in memory. A writer of the database could store one that a recovery has given up,
// with its head, and a witness that began with that would refuse the true log for good.
func (l witnessedLedger) Newest(ctx context.Context) (audit.Checkpoint, error) {
	if err := l.Broken(); err != nil {
		return audit.Checkpoint{}, err
	}

	newest, err := l.checkpoints.Newest(ctx)
	if err != nil {
		return audit.Checkpoint{}, err
	}
	head := l.Head()
	if newest.Size == 0 || newest.Size > head.Size {
		return audit.Checkpoint{}, fmt.Errorf("%w: this node knows no tree of %d entries", audit.ErrNotFound, newest.Size)
	}

	proof, err := l.Prove(ctx, newest.Size, head.Size)
	if err != nil {
		return audit.Checkpoint{}, err
	}
	if tlog.CheckTree(proof, int64(head.Size), head.Root(), int64(newest.Size), newest.Root) != nil {
		return audit.Checkpoint{}, fmt.Errorf("%w: the one in the table ledger_checkpoint is not of this tree", audit.ErrTampered)
	}
	return newest, nil
}

func (l witnessedLedger) Size(ctx context.Context) (uint64, error) {
	head, err := l.stored.Head(ctx)
	return head.Size, err
}

func (l witnessedLedger) Prove(ctx context.Context, old, size uint64) (tlog.TreeProof, error) {
	_, proof, err := l.ProveContinuation(ctx, old, size)
	return proof, err
}

func (l witnessedLedger) RecoveryOf(ctx context.Context, size uint64) (entry uint64, err error) {
	recovery, _, found, err := l.Ledger.RecoveryOf(ctx, size)
	if !found {
		return 0, err
	}
	return recovery.From, nil
}

// cosignedCheckpoints gives clients the checkpoints with the most cosignatures.
type cosignedCheckpoints struct {
	checkpoints *audit.Checkpointer
	notes       witness.Notes
}

// latest returns the note of the newest checkpoint, with the cosignatures that it has so far.
func (c cosignedCheckpoints) latest(ctx context.Context) (string, error) {
	newest, err := c.checkpoints.Newest(ctx)
	if err != nil {
		return "", err
	}

	best, err := c.notes.Best(ctx, newest.Size)
	if err != nil {
		return "", err
	}
	if best.Size != newest.Size {
		return newest.Note, nil
	}
	return best.Note, nil
}

// proof is [audit.Checkpointer.ProofText] in a cosigned checkpoint, if one covers the entry.
func (c cosignedCheckpoints) proof(ctx context.Context, index uint64) ([]byte, error) {
	best, err := c.notes.Best(ctx, index+1)
	if err != nil {
		return nil, err
	}
	if best.Cosignatures == 0 {
		return c.checkpoints.ProofText(ctx, index)
	}
	return c.checkpoints.ProofIn(ctx, best.Note, index)
}

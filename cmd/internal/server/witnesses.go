package server

import (
	"context"
	"fmt"
	"net/http"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/witness"
	"chancery/cmd/internal/config"
	"chancery/ops/auditlog"
)

// buildWitnesses builds what has checkpoints cosigned. Only a serving CA runs it, so no command or rehearsal tells a witness of a log
// that may never be served.
func (s *openCA) buildWitnesses() error {
	witnesses, client, err := s.configuredWitnesses()
	if err != nil {
		return err
	}

	log := witnessedLedger{Ledger: s.ledger, stored: s.db, checkpoints: s.checkpoint}
	s.witnesses = witness.NewSubmitter(log, witnesses, client, s.log)
	s.checkpoint.OnSigned = s.witnesses.Wake
	s.auditLog = &auditlog.Service{
		Ledger: s.ledger, Search: s.db.Searched(), Inventory: s.authority.Inventory,
		Users: s.db.Users(), Issuers: s.db.CA(), Cluster: s.db.Cluster(), History: s.db.History(),
		Checkpoints: s.checkpoint,
		Cosigned:    witness.Notes{Storage: s.db.Witnesses(), Origin: s.ledger.Origin(), Keys: witness.Keys(witnesses)},
	}
	return nil
}

// configuredWitnesses returns the witnesses, and the client that may reach them.
func (s *storage) configuredWitnesses() ([]witness.Witness, *http.Client, error) {
	witnesses, err := s.cfg.Ledger.TypedWitnesses()
	if err != nil {
		return nil, nil, err
	}
	guard, err := config.Guard(s.network, "ledger.allow_networks", s.cfg.Ledger.AllowNetworks)
	if err != nil {
		return nil, nil, err
	}
	return witnesses, guard.Client(witness.Timeout), nil
}

// witnessWaiter returns what the keys with witnesses wait for.
func (s *openCA) witnessWaiter() witness.Waiter {
	prove := func(ctx context.Context, index, size uint64) (tlog.RecordProof, error) {
		return audit.Proof(ctx, s.db, index, size)
	}
	return witness.Waiter{Submitter: s.witnesses, Storage: s.db.Witnesses(), Prove: prove, Expedite: s.checkpoint.Expedite}
}

// witnessedLedger implements [witness.Ledger].
type witnessedLedger struct {
	*audit.Ledger
	stored      audit.Reader
	checkpoints *audit.Checkpointer
}

// Newest proves the stored checkpoint against the tree in memory. A writer of the database could store a checkpoint that a recovery has
// given up, with its head, and a witness that began with that would refuse the true log for good.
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

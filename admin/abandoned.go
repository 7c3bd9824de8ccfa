package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
)

// A grant exists only in the memory of the node that made it. If that node never starts again, another node must end the request.

// abandonedAfter is how old a grant of a stopped node must be before the sweep ends its request. A node that has only lost its database for
// a while can still finish the operation.
const abandonedAfter = 15 * time.Minute

// failAbandoned ends the approved requests of other nodes that have stopped.
//
// The request may be half done, so operators must look at what exists before they ask again.
func (b *Approvals) failAbandoned(ctx context.Context) error {
	recs, err := b.cfg.Storage.Proposals(ctx, Approved, maxPending)
	if err != nil {
		return fmt.Errorf("listing proposals: %w", err)
	}

	for _, rec := range recs {
		grant, err := b.cfg.Ledger.Leaf(ctx, rec.GrantLeaf)
		if err != nil {
			return fmt.Errorf("reading the grant of %s: %w", quorum.ProposalID(rec.Hash), err)
		}
		if b.cfg.Now().Sub(grant.Time) < abandonedAfter {
			continue
		}

		if err := b.failIfNodeStopped(ctx, rec); err != nil && !errors.Is(err, audit.ErrConflict) {
			return err
		}
	}

	return nil
}

// failIfNodeStopped ends an approved request as failed. It returns audit.ErrConflict if the request has ended, or its node runs. Should
// that node come back with the grant still in its memory, its audit log refuses the remaining acts.
func (b *Approvals) failIfNodeStopped(ctx context.Context, rec Record) error {
	if b.cfg.HoldStoppedNode == nil || rec.Node == b.cfg.Ledger.Node() {
		return audit.ErrConflict
	}

	release, stopped, err := b.cfg.HoldStoppedNode(ctx, rec.Node)
	if err != nil {
		return fmt.Errorf("looking for node %s: %w", rec.Node, err)
	}
	if !stopped {
		return audit.ErrConflict
	}
	defer release()

	return b.endProposal(ctx, rec, Approved, Failed, nil, errInterrupted.Error())
}

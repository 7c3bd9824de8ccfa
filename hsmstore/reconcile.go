package hsmstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
)

// Reconcile closes every intent of this node that a crash left open, and returns how many. It is not known whether an HSM signed
// under them, so they become orphans and their serial numbers are revoked. Operations of this process are left alone.
//
// Call it at startup, once the node holds its lock and before any key is handed to a caller. The intents in keep stay open,
// because their messages are known and [Store.Resume] will sign them.
//
// It is not safe beside operations that are just beginning: an operation whose intent has committed, and is not yet in
// signingPath.ownIntents, looks as if a crash had left it. And until it is called, [signingPath.sweep] would close the intents that are to
// be kept. So [Store.Run] refuses to start before it.
func (s *Store) Reconcile(ctx context.Context, keep ...uint64) (int, error) {
	for _, intent := range keep {
		s.signingPath.ownIntents.Store(intent, struct{}{})
	}

	n, err := s.signingPath.orphanOpenIntents(ctx, "left open by a crash; a signature may exist", 0)
	if err != nil {
		return n, err
	}

	s.reconciled.Store(true)
	return n, nil
}

// orphanOpenIntents closes this node's open intents that are at least age old and that no operation of this process will close.
func (dr *signingPath) orphanOpenIntents(ctx context.Context, why string, age time.Duration) (int, error) {
	open, err := dr.ledger.OpenIntents(ctx)
	if err != nil {
		return 0, err
	}

	n := 0
	for _, o := range open {
		_, inProgress := dr.ownIntents.Load(o.Index)
		tooYoung := age > 0 && time.Since(o.Leaf.Time) < age
		if inProgress || tooYoung {
			continue
		}

		// A conflict means that the intent was closed after the list was read.
		_, err := dr.ledger.Orphan(ctx, o, why, nil, orphanRows(o)...)
		if err != nil && !errors.Is(err, audit.ErrConflict) {
			return n, fmt.Errorf("closing intent %d: %w", o.Index, err)
		}
		n++
	}

	return n, nil
}

const (
	sweepInterval = 10 * time.Second
	// sweepAge is longer than any caller needs from the commit of an intent to registering its operation.
	sweepAge = 30 * time.Second
)

// sweep closes the intents whose closing entry the audit log rejected at the time, as when the disk was full, and the intents of dead
// nodes. [Store.Run] calls it every sweepInterval. It is unrelated to the sweep of pending requests in package admin, and to the sweeper of
// package audit/integrity, which verifies the log.
func (dr *signingPath) sweep(ctx context.Context, age time.Duration) {
	n, err := dr.orphanOpenIntents(ctx, "left open when the audit log could not be written; a signature may exist", age)
	if err != nil && ctx.Err() == nil {
		dr.log.Error("open intents could not be closed", "err", err)
	}
	if n > 0 {
		dr.log.Warn("intents left open by failed operations are closed", "count", n)
	}
	if err := dr.closeAbandoned(ctx); err != nil && ctx.Err() == nil {
		dr.log.Error("intents of nodes that stopped could not be closed", "err", err)
	}
}

// abandonAge is how old an intent must be before another node closes it: a node that lost its connection to the database, as
// all do in a failover, comes back sooner.
const abandonAge = 10 * time.Second

// closeAbandoned closes, as orphans, the intents left open by a dead node.
func (dr *signingPath) closeAbandoned(ctx context.Context) error {
	return dr.ledger.Abandoned(ctx, func(left audit.Left) error {
		n := 0
		for _, o := range left.Intents {
			if time.Since(o.Leaf.Time) < abandonAge {
				continue
			}

			// Any living node may do this. A conflict means that the intent has been closed meanwhile.
			_, err := dr.ledger.Orphan(ctx, o, "left open by node "+left.Node+", which ended; a signature may exist", nil, orphanRows(o)...)
			if err != nil && !errors.Is(err, audit.ErrConflict) {
				return fmt.Errorf("closing intent %d: %w", o.Index, err)
			}
			n++
		}

		if n > 0 {
			dr.log.Warn("a node stopped and left intents open; they are closed and their serials revoked", "node", left.Node, "count", n)
		}

		return nil
	})
}

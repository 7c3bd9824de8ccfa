package hsmstore

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"chancery/audit"
	"chancery/internal/gate"
)

// newLedgerGates bounds the intents that clients can put into the ledger's queue. That queue has no priorities, so a revocation or the
// intent of a CRL waits for all that is in it. The urgent classes have no gate.
func newLedgerGates() map[Class]*gate.Gate {
	const slotsPerCore = 32 // enough to share the cost of a commit
	slots := slotsPerCore * runtime.GOMAXPROCS(0)
	return map[Class]*gate.Gate{ClassAPI: gate.New(slots), ClassBulk: gate.New(slots)}
}

// enterLedger waits until the ledger has room for an intent of a class, and keeps that room until leave is called.
func (dr *door) enterLedger(ctx context.Context, c Class) (leave func(), err error) {
	g := dr.ledgerGates[c]
	if g == nil {
		return func() {}, nil
	}
	if err := ctx.Err(); err != nil { // the ledger is not to blame
		return nil, err
	}
	if err := g.Enter(ctx); err != nil {
		return nil, fmt.Errorf("%w: the ledger had no room in time, and nothing was written: %w", audit.ErrUnavailable, err)
	}
	return g.Leave, nil
}

// commitIntent writes an intent when it is its turn. A batch serves many callers with one entry, and so need not wait.
func (dr *door) commitIntent(ctx context.Context, in audit.Intent, req SignRequest) (audit.Opened, error) {
	if req.batch == nil {
		leave, err := dr.enterLedger(ctx, req.Class)
		if err != nil {
			return audit.Opened{}, err
		}
		defer leave()
	}
	return dr.ledger.Begin(ctx, in, req.Projections...)
}

// AwaitLedger waits while the ledger is behind with the intents of a class. Whoever prepared further messages meanwhile would take the
// processor from the ledger, and put it further behind.
func (k *Key) AwaitLedger(ctx context.Context, c Class) error {
	leave, err := k.door.enterLedger(ctx, c)
	if err != nil {
		return err
	}
	leave()
	return nil
}

// CheckLoad returns ErrBusy if more work of a class is asked of the HSMs than they can do, and audit.ErrBusy if it is more than the ledger
// can record. It is asked where a client's request begins, before that has spent anything. [Key.Begin] does not ask, because it also
// serves the later steps of a request, such as a timestamp.
func (k *Key) CheckLoad(c Class) error {
	if k.door.cluster.queue.Overloaded(c) {
		k.door.lastOverload.Store(new(time.Now()))
		return fmt.Errorf("%w: the HSMs are at their limit; nothing was started, try again later", ErrBusy)
	}
	if g := k.door.ledgerGates[c]; g != nil && g.Overloaded() {
		return audit.ErrBusy
	}
	return nil
}

package hsmstore

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"chancery/audit"
	"chancery/internal/gate"
)

// ledgerGates bound the intents that clients can put into the audit log's queue. That queue has no priorities, so a revocation or the
// intent of a CRL waits for everything that is in it. Each kind of work has its own gate, so that a flood of one kind does not starve the
// others.
type ledgerGates struct{ certificates, bulk, other *gate.Gate }

func newLedgerGates() ledgerGates {
	// These slots are enough to share the cost of a commit. There is one sequencer, however many cores there are.
	const slotsPerCore, mostSlots = 32, 256
	slots := min(slotsPerCore*runtime.GOMAXPROCS(0), mostSlots)
	return ledgerGates{certificates: gate.New(slots), bulk: gate.New(slots), other: gate.New(slots)}
}

// ledgerGate returns the gate for the key's intents of a class, or nil if the class is urgent.
func (k *Key) ledgerGate(c Class) *gate.Gate {
	gates := k.signingPath.ledgerGates
	switch {
	case c == ClassBulk:
		return gates.bulk
	case c == ClassAPI && k.purpose == audit.PurposeIssuer:
		return gates.certificates
	case c == ClassAPI:
		return gates.other
	}
	return nil
}

// enterLedger waits until the audit log has capacity for an intent of a class, and reserves that capacity until leave is called.
func (k *Key) enterLedger(ctx context.Context, c Class) (leave func(), err error) {
	g := k.ledgerGate(c)
	if g == nil {
		return func() {}, nil
	}
	if err := ctx.Err(); err != nil { // the audit log is not to blame
		return nil, err
	}
	if err := g.Enter(ctx); err != nil {
		return nil, fmt.Errorf("%w: timed out waiting for the audit log, and nothing was written: %w", audit.ErrUnavailable, err)
	}
	return g.Leave, nil
}

// commitIntent writes an intent when it is its turn. A batch serves many callers with one entry, and so need not wait.
func (k *Key) commitIntent(ctx context.Context, in audit.Intent, req SignRequest) (audit.Opened, error) {
	if req.batch == nil {
		leave, err := k.enterLedger(ctx, req.Class)
		if err != nil {
			return audit.Opened{}, err
		}
		defer leave()
	}
	return k.signingPath.ledger.Begin(ctx, in, req.RowChanges...)
}

// AwaitLedger waits while the audit log is behind with the intents of a class. A caller that prepared further messages meanwhile would take
// CPU time from the log, and put it further behind.
func (k *Key) AwaitLedger(ctx context.Context, c Class) error {
	leave, err := k.enterLedger(ctx, c)
	if err != nil {
		return err
	}
	leave()
	return nil
}

// CheckLoad returns ErrBusy if more work of a class is asked of the HSMs than they can do, and audit.ErrBusy if it is more than the audit
// log can record. It is asked where a client's request begins, before the request has spent anything. [Key.Begin] does not ask, because it
// also serves the later steps of a request, such as a timestamp.
func (k *Key) CheckLoad(c Class) error {
	if k.signingPath.cluster.queue.Overloaded(c) {
		k.signingPath.lastOverload.Store(new(time.Now()))
		return fmt.Errorf("%w: the HSMs are at their limit; nothing was started, try again later", ErrBusy)
	}
	if g := k.ledgerGate(c); g != nil && g.Overloaded() {
		return audit.ErrBusy
	}
	return nil
}

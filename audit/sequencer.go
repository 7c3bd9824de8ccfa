package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// This file is the audit log's group commit. The sequencer is the only goroutine that writes: it takes the queued items as a batch, stores
// the batch in one transaction, and reports the outcome to each caller. Read submit, Run, commit and transact, in that order. The package
// comment says what a crash leaves at each step.

// item is a queued write: an entry with its row changes, or row changes alone.
type item struct {
	leaf         *StoredLeaf // nil if there are only row changes
	content      Leaf        // leaf, decoded
	proj         []RowChange
	precondition func() error // see Intent.Precondition
	admit        func() error // see Replay.Append
	decisionRows []byte       // see Options.DecisionRows
	err          error        // the outcome, valid once finished is closed
	finished     chan struct{}
	taken        atomic.Bool // see claim
}

// claim is a compare-and-swap that settles the race between the sequencer, which wants to write the item, and a caller that wants to cancel
// it. It returns true to exactly one of them.
func (it *item) claim() bool { return it.taken.CompareAndSwap(false, true) }

// Run is the sequencer. It returns nil when ctx is done and everything that was queued before is committed. It returns an error when the
// audit log was tampered with or a disk can no longer be trusted; only a restart lets the log continue after that.
func (l *Ledger) Run(ctx context.Context) error {
	defer func() {
		l.ended.Store(true)
		close(l.stop)

		// A caller may have queued an item just before ended was set, and would otherwise wait forever.
		for {
			select {
			case it := <-l.queue:
				it.fail(fmt.Errorf("%w: the server is stopping", ErrUnavailable))
			default:
				return
			}
		}
	}()

	var pace pacing

	// A node that writes nothing must still learn what the other nodes write.
	var others <-chan time.Time
	if l.opt.Shared {
		t := time.NewTicker(followInterval)
		defer t.Stop()
		others = t.C
	}

	for {
		select {
		case it := <-l.queue:
			batch := l.collectBatch(it, pace)
			began := time.Now()
			if err := l.commit(batch); err != nil {
				return err
			}
			pace = paceAfter(len(batch)+len(l.queue), time.Since(began))

		case <-others:
			if err := l.pollHead(); err != nil {
				return err
			}

		case <-ctx.Done():
			// Refuse new items, but commit the items that wait: they may close intents.
			l.ended.Store(true)
			for {
				select {
				case it := <-l.queue:
					if err := l.commit(l.collectBatch(it, pacing{})); err != nil {
						return err
					}
				default:
					return l.confirmLastBatch()
				}
			}
		}
	}
}

// confirmLastBatch records the final size in the intent journal. A batch counts as committed there only once another line follows
// it, so without this a rollback of the last batch would go unnoticed.
func (l *Ledger) confirmLastBatch() error {
	if l.opt.Journal == nil || l.refusal(OpCRL) != nil {
		return nil
	}
	return l.opt.Journal.confirm(l.Head().Size)
}

// notifyCommitted notifies the item's row changes if it was stored.
func (it *item) notifyCommitted() {
	for _, p := range it.proj {
		if c, ok := p.(Committed); ok && it.err == nil {
			c.Committed()
		}
	}
}

func (it *item) fail(err error) { it.err = err; close(it.finished) }

// commit makes one batch durable and answers its callers. They learn the outcome only after both the database and the intent journal are on
// disk. The error of a batch goes to its callers; commit itself returns an error only if the sequencer must stop.
func (l *Ledger) commit(batch []*item) error {
	if l.isHalted() {
		batch = slices.DeleteFunc(batch, func(it *item) bool {
			refused := l.refusal(it.content.Op)
			if refused != nil {
				it.fail(fmt.Errorf("%w: %w", ErrUnavailable, refused))
			}
			return refused != nil
		})
	}
	if len(batch) == 0 {
		return nil
	}

	// Tampering and a failed disk close the audit log and stop the sequencer. A schema of another version closes it too, but leaves the
	// server up to say why. Any other error fails only this batch.
	next, err := l.storeBatch(batch)
	switch {
	case errors.Is(err, errSplit):
		// After a fault of the first half, the second half is refused.
		return cmp.Or(l.commit(batch[:len(batch)/2]), l.commit(batch[len(batch)/2:]))
	case err == nil:
		l.advance(next)
	case errors.Is(err, ErrTampered), errors.Is(err, ErrDisk):
		l.fence(err)
		err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	case errors.Is(err, ErrSchema):
		l.Halt(err)
		err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	case IsDiskFull(err):
		l.opt.Log.Error("audit log cannot be written", "err", err)
		err = fmt.Errorf("%w: %w: %v", ErrUnavailable, ErrDiskFull, err)
	default:
		l.opt.Log.Error("audit log cannot be written", "err", err)
		err = Unavailable(err)
	}

	for _, it := range batch {
		if err != nil {
			it.err = err
		}
		it.notifyCommitted()
		close(it.finished)
	}

	// The audit log may have been halted while the batch was written. The sequencer then keeps running, and refuses later batches.
	if l.isHalted() {
		return nil
	}

	return l.Broken()
}

// errSplit means that an item of a batch has failed, and that each half is to be committed by itself.
var errSplit = errors.New("the batch must be split")

// storeBatch stores a batch in one transaction and returns the new edge of the tree. After an error nothing of the batch was
// committed, unless the error wraps ErrDisk: then the outcome is unknown, and the next start closes any open intents.
func (l *Ledger) storeBatch(batch []*item) (next *Edge, err error) {
	if err := l.refusal(OpCRL); err != nil {
		return nil, err
	}

	fill := func(tx Tx, w *pendingBatch) error {
		for _, it := range batch {
			if err := l.addToBatch(tx, w, it); err != nil {
				return err
			}
		}
		return nil
	}

	// Almost every batch succeeds as a whole, so the first attempt does without savepoints.
	mode := optimistic
	if slices.ContainsFunc(batch, (*item).isFinal) {
		mode = together
	}
	next, err = l.transact(mode, fill)
	if mayRepeat(err) && errors.Is(err, ErrStale) {
		next, err = l.transact(mode, fill)
	}
	if !mayRepeat(err) {
		return next, err
	}

	// With savepoints, an item fails alone. But each statement then takes a round trip, so a binary search finds the item first.
	if l.opt.Shared && len(batch) > 1 {
		return nil, errSplit
	}
	return l.transact(apart, fill)
}

// mayRepeat reports whether the database has refused a batch, and no journal's disk has failed at the same time.
func mayRepeat(err error) bool {
	refused := errors.Is(err, ErrStale) || errors.Is(err, ErrTogether)
	return refused && !errors.Is(err, ErrDisk)
}

// isFinal reports whether a recovery would repeat an item from its line in a journal, as it does a revocation. Such a line must not be
// written before the database has accepted the item.
func (it *item) isFinal() bool {
	return it.decisionRows != nil || it.leaf != nil && it.leaf.Kind == KindEvent
}

// txMode says how a transaction stores its items.
type txMode int

const (
	together   txMode = iota // all succeed or fail as one
	optimistic               // the same, with [Tx.Optimistic]
	apart                    // each has a savepoint
)

// pendingBatch is what a transaction has added to the audit log so far. It takes effect in memory only after the commit.
type pendingBatch struct {
	from      uint64           // size of the audit log before the batch
	next      *Edge            // the tree with the batch
	first     []byte           // the first leaf of the batch; see resolveCommit
	tiles     []Tile           // the tiles that the batch has filled
	recs      []journalRecord  // for the intent journal
	decisions []DecisionRecord // for the decision journal
}

// beginBatch starts a batch at the stored head. If that is not the head that this process knows, either other nodes have written,
// and it catches up, or the database was tampered with.
func (l *Ledger) beginBatch(tx Tx) (*pendingBatch, error) {
	head, err := tx.Head()
	if err != nil {
		return nil, err
	}
	if !l.edge.Equal(head) {
		if err := l.catchUp(context.Background(), tx, head); err != nil {
			return nil, err
		}
	}
	return &pendingBatch{from: head.Size, next: l.edge.clone()}, nil
}

// transact commits the entries that fill adds, to the database and to the journals.
func (l *Ledger) transact(mode txMode, fill func(Tx, *pendingBatch) error) (*Edge, error) {
	var w *pendingBatch
	var synced chan error // result of the journals' fsync; nil if there is nothing to sync
	hasDecisions := false // the batch has been written to the decision journal

	// The transaction has no deadline, because its outcome must be known.
	err := l.st.Update(context.Background(), func(tx Tx) (err error) {
		switch mode {
		case optimistic:
			tx.Optimistic(l.edge.Head())
		case apart:
			tx.Apart()
		}

		// Store the entries, their rows and the new head. A crash before COMMIT leaves none of them.
		if w, err = l.beginBatch(tx); err != nil {
			return err
		}
		if err := fill(tx, w); err != nil {
			return err
		}
		if len(w.recs) == 0 {
			return nil
		}

		if err := tx.PutTiles(w.tiles); err != nil {
			return err
		}
		if err := tx.SetHead(w.next.Head()); err != nil {
			return err
		}
		if l.opt.Journal == nil {
			return nil
		}

		// Write the journals before COMMIT, so that a full journal disk rolls the batch back. A crash from here on may leave
		// lines about entries that were never committed, which readers of both journals expect.
		if hasDecisions, err = l.writeDecisions(w); err != nil {
			return err
		}
		if err := l.opt.Journal.write(w.from, w.recs); err != nil {
			return err
		}

		// The journals' fsync runs concurrently with COMMIT. Their order does not matter, since nobody is answered before both
		// end.
		synced = make(chan error, 1)
		go func() { synced <- errors.Join(l.opt.Journal.sync(), l.opt.Decisions.flush()) }()
		Failpoint("before-commit")
		return nil
	})

	Failpoint("after-commit")
	var syncErr error
	if synced != nil {
		syncErr = <-synced
	}
	if errors.Is(err, ErrUncertain) && !errors.Is(err, ErrDisk) {
		err = l.resolveCommit(w, err)
	}

	// If the journal is not on disk, a rollback of the database could go unnoticed. So nobody may act on the batch, even if it
	// was committed.
	if syncErr != nil {
		return nil, errors.Join(syncErr, err)
	}

	// The items of a refused batch are tried again, at other indexes. A recovery must not take their first lines for lost entries.
	if mayRepeat(err) && synced != nil {
		err = cmp.Or(l.opt.Journal.void(w.from), err)
	}

	if hasDecisions {
		err = l.settleDecisions(w, err)
	}
	if err != nil {
		return nil, err
	}

	return w.next, nil
}

// writeDecisions appends the decision records of a batch to the decision journal, without syncing it.
func (l *Ledger) writeDecisions(w *pendingBatch) (wrote bool, err error) {
	d := l.opt.Decisions
	if d == nil || len(w.decisions) == 0 {
		return false, nil
	}

	// The journal is in the order of the audit log, so the records of other nodes that it still lacks come first.
	if l.opt.Shared {
		if err := d.copyMissing(context.Background(), w.from); err != nil {
			return false, err
		}
	}

	err = d.write(w.decisions...)
	return err == nil, err
}

// settleDecisions records in the journals whether a batch with decision records was committed. outcome is the error of that
// batch, and the result replaces it.
func (l *Ledger) settleDecisions(w *pendingBatch, outcome error) error {
	switch {
	case outcome == nil:
		// Confirm the batch before its callers are answered. Otherwise a database that was rolled back by just this batch would look like a
		// crash before COMMIT, and the next start would void a revocation of access that had been reported as done.
		err := l.opt.Journal.confirm(w.next.Size(), w.decisions...)
		if errors.Is(err, ErrDisk) {
			return err
		}
		if err != nil {
			l.opt.Log.Warn("a committed batch could not be confirmed in the intent journal", "err", err)
		}
		return nil

	case errors.Is(outcome, ErrDisk), errors.Is(outcome, ErrTampered):
		// The batch may have been committed, so its records stay. The next start compares them with the database.
		return outcome
	}

	// The batch was rolled back. A recovery must not repeat what its callers were refused.
	return errors.Join(outcome, l.opt.Decisions.void(w.from))
}

// addToBatch stores an item in tx and adds its entry to the pending tree. An error that concerns only this item is left in it.err. The
// errors that it returns abort the whole transaction.
func (l *Ledger) addToBatch(tx Tx, w *pendingBatch, it *item) error {
	if it.leaf != nil {
		it.leaf.Index = w.next.Size()
	}

	// The precondition runs under the lock on the head. So no entry, such as an entry that disables the key, can come between the check and
	// the intent.
	it.err = l.checkGrantNotFailed(it.content)
	if it.err == nil && it.precondition != nil {
		it.err = it.precondition()
	}
	if it.err != nil {
		return nil
	}

	it.err = tx.Item(func() error { return it.store(tx) })
	switch {
	case errors.Is(it.err, ErrUnavailable), errors.Is(it.err, ErrTampered), errors.Is(it.err, ErrTogether), errors.Is(it.err, ErrStale):
		return it.err
	case it.err != nil: // this item fails alone
		return nil
	case it.leaf == nil: // only rows, so the tree does not grow
		return nil
	}

	rec := newJournalRecord(it.leaf.Index, it.leaf.Bytes, it.content)
	w.tiles = append(w.tiles, w.next.Add(rec.hash)...)
	w.next.added = append(w.next.added, it.leaf.Bytes)
	w.recs = append(w.recs, rec)
	if w.first == nil {
		w.first = it.leaf.Bytes
	}
	if it.decisionRows != nil {
		w.decisions = append(w.decisions, DecisionRecord{Index: it.leaf.Index, Leaf: it.leaf.Bytes, Rows: it.decisionRows})
	}

	l.newest = l.newest.followedBy(it.leaf.Index, it.content.Time, &l.opt)
	return nil
}

// advance makes a committed edge the current edge, and wakes the checkpointer if the tree has grown.
func (l *Ledger) advance(next *Edge) {
	if l.opt.KeepRecent {
		l.recent.add(next.Size(), next.added)
	}
	next.added = nil

	l.mu.Lock()
	grew := next.Size() > l.head.Size
	l.edge, l.head = next, next.Head()
	l.mu.Unlock()
	if grew {
		select {
		case l.changed <- struct{}{}:
		default:
		}
	}
}

// fence closes the audit log: nothing is written, and so nothing is signed, until a restart. The first cause is kept.
func (l *Ledger) fence(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.faults++
	l.crlsContinue = false
	if l.broken == nil {
		l.broken = err
		l.opt.Log.Error("ALARM: the audit log is closed until a restart; nothing is signed", "err", err)

		// Wake the checkpointer, so that it stops too.
		select {
		case l.changed <- struct{}{}:
		default:
		}
	}
}

// Halt closes the audit log because of a fault that a restart alone would not fix. The sequencer keeps running and rejects every write, so
// that the server stays up to show why.
func (l *Ledger) Halt(err error) {
	l.mu.Lock()
	l.halted = true
	l.mu.Unlock()
	l.fence(err)
}

// ContinueCRLs lets a halted audit log accept the entries of CRLs, and nothing else. It is for the caller of [Ledger.Halt] that has found
// only damaged rows, on which no CRL depends. Any other fault, before or afterwards, closes the audit log for CRLs too. It reports
// whether they continue.
func (l *Ledger) ContinueCRLs() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.crlsContinue = l.halted && l.faults == 1
	return l.crlsContinue
}

// refusal returns why the audit log refuses the entries of an operation, or nil.
func (l *Ledger) refusal(op Op) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.crlsContinue && op == OpCRL {
		return nil
	}
	return l.broken
}

func (l *Ledger) isHalted() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.halted
}

// store carries out the item's row changes and appends its entry. A row change that panics fails only its own item, like a row change that
// cannot be stored.
func (it *item) store(tx Tx) (err error) {
	var p RowChange
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("storing %T panicked: %v", p, r)
		}
	}()

	// Only here, under the lock on the head, is the index certain.
	if it.leaf != nil && (it.leaf.Kind == KindGenesis) != (it.leaf.Index == 0) {
		return fmt.Errorf("%w: leaf 0, and only leaf 0, must be a genesis leaf", ErrExists)
	}

	for _, p = range it.proj {
		if err := tx.Apply(p, it.leaf); err != nil {
			return err
		}
	}

	if it.leaf == nil {
		return nil
	}

	if it.admit != nil {
		if err := it.admit(); err != nil {
			return err
		}
	}

	return tx.Append(*it.leaf)
}

// submit queues an item and waits for its outcome. If ctx is done while the item is still queued, as behind a database that hangs, it is
// cancelled. Once the sequencer has claimed it, submit waits regardless of ctx, because the caller must learn whether it was written.
func (l *Ledger) submit(ctx context.Context, it *item) error {
	if broken := l.refusal(it.content.Op); broken != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, broken)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if l.ended.Load() {
		return fmt.Errorf("%w: the server is stopping", ErrUnavailable)
	}

	it.finished = make(chan struct{})
	select {
	case l.queue <- it:
	default:
		return ErrBusy
	}

	// A nil channel blocks forever, so the end of ctx is handled once.
	for cancelled := ctx.Done(); ; cancelled = nil {
		select {
		case <-it.finished:
			return it.err
		case <-cancelled:
			if it.claim() {
				return fmt.Errorf("%w: timed out waiting for the audit log, and nothing was written: %w", ErrUnavailable, ctx.Err())
			}
		case <-l.stop:
			select {
			case <-it.finished:
			default:
				if l.drainQueue(it) {
					return fmt.Errorf("%w: the server is stopping", ErrUnavailable)
				}
			}
			return it.err
		}
	}
}

// drainQueue fails the items that were queued just as Run ended, until mine has been answered. It reports whether mine failed.
func (l *Ledger) drainQueue(mine *item) bool {
	for {
		select {
		case it := <-l.queue:
			it.fail(fmt.Errorf("%w: the server is stopping", ErrUnavailable))
		case <-mine.finished:
			return mine.err != nil
		}
	}
}

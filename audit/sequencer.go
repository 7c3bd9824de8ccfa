package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// The sequencer is the only goroutine that writes: it takes the queued items as a batch, stores it in one transaction, and
// reports the outcome to each caller.

// item is a queued write: a leaf with its projections, or projections alone.
type item struct {
	leaf         *StoredLeaf // nil: only projections
	content      Leaf        // of leaf
	proj         []Projection
	precondition func() error // see Intent.Precondition
	admit        func() error // see Replay.Append
	lasting      []byte       // see Options.Lasting
	err          error
	finished     chan struct{}
	taken        atomic.Bool // by the sequencer, or withdrawn by the caller
}

// claim takes exclusive ownership of an item, for the sequencer or the caller.
func (it *item) claim() bool { return it.taken.CompareAndSwap(false, true) }

// Run is the sequencer. It returns when ctx is done and everything that was queued before is committed; or with an error,
// when the ledger was tampered with or a disk can no longer be trusted. It takes a restart to continue after that.
func (l *Ledger) Run(ctx context.Context) error {
	defer func() {
		l.ended.Store(true)
		close(l.stop)

		for { // answer any items that slipped in
			select {
			case it := <-l.queue:
				it.fail(fmt.Errorf("%w: the server is stopping", ErrUnavailable))
			default:
				return
			}
		}
	}()

	var pace pacing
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
			l.ended.Store(true) // from here on nobody queues anything new
			for {
				select {
				case it := <-l.queue:
					if err := l.commit(l.collectBatch(it, pacing{})); err != nil {
						return err
					}
				default:
					return l.seal()
				}
			}
		}
	}
}

// seal records the final size in the journal, so that it also knows the last batch to be committed.
func (l *Ledger) seal() error {
	if l.opt.Journal == nil || l.Broken() != nil {
		return nil
	}
	return l.opt.Journal.seal(l.Head().Size)
}

// committed notifies the projections of an item that was stored.
func (it *item) committed() {
	for _, p := range it.proj {
		if c, ok := p.(Committed); ok && it.err == nil {
			c.Committed()
		}
	}
}

func (it *item) fail(err error) { it.err = err; close(it.finished) }

// commit makes one batch durable. Anyone who waits for an item of the batch learns its outcome only after COMMIT and the
// intent journal are both on disk. An error ends the sequencer.
func (l *Ledger) commit(batch []*item) error {
	if len(batch) == 0 {
		return nil
	}
	if l.isHalted() {
		for _, it := range batch {
			it.fail(fmt.Errorf("%w: %w", ErrUnavailable, l.Broken()))
		}
		return nil
	}

	next, err := l.write(batch)
	switch {
	case err == nil:
		l.advance(next)
	case errors.Is(err, ErrTampered), errors.Is(err, ErrDisk):
		l.fence(err)
		err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	case errors.Is(err, ErrSchema):
		l.Halt(err)
		err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	case IsDiskFull(err):
		l.opt.Log.Error("ledger cannot be written", "err", err)
		err = fmt.Errorf("%w: %w: %v", ErrUnavailable, ErrDiskFull, err)
	default:
		l.opt.Log.Error("ledger cannot be written", "err", err)
		err = fmt.Errorf("%w: %v", ErrUnavailable, err)
	}

	for _, it := range batch {
		if err != nil {
			it.err = err
		}
		it.committed()
		close(it.finished)
	}

	if l.isHalted() { // while the batch was written: the sequencer stays and refuses
		return nil
	}

	return l.Broken()
}

// write carries out one transaction and returns the new edge. When it returns an error, nothing of the batch was committed;
// unless the error wraps ErrDisk: then that is not known, and the next start closes any open intents.
//
// Items are stored together first, as almost all can be; if one fails, all are undone and
// stored one by one, so that the others succeed.
func (l *Ledger) write(batch []*item) (next *Edge, err error) {
	if err := l.Broken(); err != nil {
		return nil, err
	}

	fill := func(tx Tx, w *written) error {
		for _, it := range batch {
			if err := l.apply(tx, w, it); err != nil {
				return err
			}
		}
		return nil
	}

	next, err = l.transact(false, fill)
	if errors.Is(err, ErrTogether) {
		next, err = l.transact(true, fill)
	}

	return next, err
}

// written is what a transaction has added to the ledger.
type written struct {
	from    uint64 // size before it
	next    *Edge
	first   []byte // leaf
	tiles   []Tile
	recs    []journalRecord
	lasting []Lasting
}

// beginBatch learns what other nodes have written.
func (l *Ledger) beginBatch(tx Tx) (*written, error) {
	head, err := tx.Head()
	if err != nil {
		return nil, err
	}
	if !l.edge.Equal(head) {
		if err := l.catchUp(context.Background(), head); err != nil {
			return nil, err
		}
	}
	return &written{from: head.Size, next: l.edge.clone()}, nil
}

// transact commits the entries that fill adds, to the database and to the journals.
func (l *Ledger) transact(apart bool, fill func(Tx, *written) error) (*Edge, error) {
	var w *written
	var synced chan error                                              // result of the journals' fsync, if there is anything to sync
	decided := false                                                   // the decision journal has entries of this batch
	err := l.st.Update(context.Background(), func(tx Tx) (err error) { // never abandoned half-way: the outcome must be known
		if apart {
			tx.Apart()
		}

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

		// A journal on a full disk undoes the batch. Only its fsync runs concurrently with COMMIT.
		if decided, err = l.writeDecisions(w); err != nil {
			return err
		}
		if err := l.opt.Journal.write(w.from, w.recs); err != nil {
			return err
		}

		synced = make(chan error, 1)
		go func() { synced <- errors.Join(l.opt.Journal.sync(), l.opt.Decisions.flush()) }()
		Failpoint("before-commit")
		return nil
	})

	Failpoint("after-commit")
	var serr error
	if synced != nil {
		serr = <-synced
	}
	if errors.Is(err, ErrUncertain) && !errors.Is(err, ErrDisk) {
		err = l.resolveCommit(w, err)
	}

	if serr != nil {
		// Committed or not: a rollback of the database could no longer be noticed, so
		// nothing of the batch may be acted upon.
		return nil, errors.Join(serr, err)
	}

	if decided {
		err = l.settleDecisions(w, err)
	}
	if err != nil {
		return nil, err
	}

	return w.next, nil
}

// writeDecisions adds the lasting entries of a batch to the decision journal, after those of other nodes.
func (l *Ledger) writeDecisions(w *written) (wrote bool, err error) {
	d := l.opt.Decisions
	if d == nil || len(w.lasting) == 0 {
		return false, nil
	}

	if l.opt.Shared {
		if err := d.follow(context.Background(), w.from); err != nil {
			return false, err
		}
	}

	err = d.write(w.lasting...)
	return err == nil, err
}

// settleDecisions tells the journals the outcome of a batch with lasting entries, and returns it.
func (l *Ledger) settleDecisions(w *written, outcome error) error {
	switch {
	case outcome == nil:
		// Without this line on disk, a database that lacks just this batch would pass for one that a crash interrupted, and the
		// next start would void a withdrawal that was answered.
		err := l.opt.Journal.seal(w.next.Size(), w.lasting...)
		if errors.Is(err, ErrDisk) {
			return err
		}
		if err != nil {
			l.opt.Log.Warn("a committed batch could not be confirmed in the intent journal", "err", err)
		}
		return nil

	case errors.Is(outcome, ErrDisk), errors.Is(outcome, ErrTampered): // it may have been committed
		return outcome
	}

	return errors.Join(outcome, l.opt.Decisions.void(w.from))
}

// apply applies an item to tx and to the tree, or sets its error. It returns the errors that end the transaction.
func (l *Ledger) apply(tx Tx, w *written, it *item) error {
	if it.leaf != nil {
		it.leaf.Index = w.next.Size()
	}
	it.err = nil
	if it.precondition != nil {
		it.err = it.precondition()
	}

	if it.err != nil {
		return nil
	}

	it.err = tx.Item(func() error { return it.apply(tx) })
	if errors.Is(it.err, ErrUnavailable) || errors.Is(it.err, ErrTampered) || errors.Is(it.err, ErrTogether) {
		return it.err
	}
	if it.err != nil || it.leaf == nil {
		return nil
	}

	rec := record(it.leaf.Index, it.leaf.Bytes, it.content)
	w.tiles = append(w.tiles, w.next.Add(rec.hash)...)
	w.recs = append(w.recs, rec)
	if w.first == nil {
		w.first = it.leaf.Bytes
	}
	if it.lasting != nil {
		w.lasting = append(w.lasting, Lasting{Index: it.leaf.Index, Leaf: it.leaf.Bytes, Rows: it.lasting})
	}

	l.newest = l.newest.followedBy(it.leaf.Index, it.content.Time, &l.opt)
	return nil
}

// decideFor is how long the head is polled after a COMMIT without a clear answer.
const decideFor = 5 * time.Second

// resolveCommit finds out the outcome of a COMMIT that gave no clear answer: the batch is never written again, the head is
// read. A head that cannot be read for decideFor is ErrDisk. Rows without a leaf leave no trace in the head: their writer is
// told that it failed, and finds any stored rows when it retries.
func (l *Ledger) resolveCommit(w *written, cause error) error {
	if w == nil || w.first == nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, cause)
	}

	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		head, err := l.st.Head(context.Background())
		switch {
		case err == nil && w.next.Equal(head):
			return nil
		case err == nil && l.edge.Equal(head):
			return fmt.Errorf("%w: COMMIT did not take effect: %v", ErrUnavailable, cause)
		case err == nil && l.opt.Shared && head.Size > l.edge.Size():
			var stored []byte
			if err = l.st.Leaves(context.Background(), l.edge.Size(), l.edge.Size()+1,
				func(_ uint64, b []byte) error { stored = b; return nil }); err == nil {
				if bytes.Equal(stored, w.first) {
					return nil // others have written since
				}
				return fmt.Errorf("%w: COMMIT did not take effect: %v", ErrUnavailable, cause)
			}
		case err == nil:
			return fmt.Errorf("%w: head has size %d, this process knows %d", ErrTampered, head.Size, l.edge.Size())
		}

		if time.Since(began) > decideFor {
			return fmt.Errorf("%w: %w; reading the head: %v", ErrDisk, cause, err)
		}
	}
}

// advance makes a committed edge the current one.
func (l *Ledger) advance(next *Edge) {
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

// fence stops all writing until a restart. The first cause is kept.
func (l *Ledger) fence(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.broken == nil {
		l.broken = err
		l.opt.Log.Error("ALARM: the ledger is closed until a restart; nothing is signed", "err", err)
		select { // the checkpointer learns of it too
		case l.changed <- struct{}{}:
		default:
		}
	}
}

// Halt is fence for faults that a restart alone would not fix: the sequencer continues and rejects every write, so that the
// server stays up to show why.
func (l *Ledger) Halt(err error) {
	l.mu.Lock()
	l.halted = true
	l.mu.Unlock()
	l.fence(err)
}

func (l *Ledger) isHalted() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.halted
}

// apply carries out the projections and appends the leaf. A projection that panics fails only its own item, like one that
// cannot be stored.
func (it *item) apply(tx Tx) (err error) {
	var p Projection
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("storing %T panicked: %v", p, r)
		}
	}()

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

// submit queues an item, unless ctx has ended or the queue is full, and waits for the commit. When ctx ends while the item
// still waits, behind a database that hangs, it is withdrawn; once the sequencer has it, the outcome is awaited regardless of
// ctx.
func (l *Ledger) submit(ctx context.Context, it *item) error {
	if broken := l.Broken(); broken != nil {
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

	for gone := ctx.Done(); ; gone = nil {
		select {
		case <-it.finished:
			return it.err
		case <-gone:
			if it.claim() {
				return fmt.Errorf("%w: the ledger did not get to it in time, and nothing was written: %w", ErrUnavailable, ctx.Err())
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

// drainQueue takes what is left in the queue after Run has ended, so that an item
// queued in that very moment is answered; it reports whether it was still there.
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

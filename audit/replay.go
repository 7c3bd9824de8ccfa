package audit

import (
	"context"
	"errors"
	"slices"
)

// Replay is one transaction that restores lost entries to an audit log. They keep their ID and time, so the same entries on the same log
// always give the same tree, whose root the officers can sign beforehand.
type Replay struct {
	ledger *Ledger
	tx     Tx
	batch  *pendingBatch
}

// errRehearsed makes the storage roll a rehearsal back.
var errRehearsed = errors.New("only rehearsed")

// Replay runs fn in one transaction, and commits what it appends. The sequencer must not be running.
func (l *Ledger) Replay(fn func(*Replay) error) error {
	next, err := l.transact(apart, func(tx Tx, w *pendingBatch) error { return fn(&Replay{l, tx, w}) })
	if err != nil {
		return err
	}
	l.advance(next)
	return nil
}

// Rehearse is a dry run of [Ledger.Replay]: it runs fn and rolls the transaction back.
func (l *Ledger) Rehearse(ctx context.Context, fn func(*Replay) error) error {
	err := l.st.Update(ctx, func(tx Tx) error {
		tx.Apart()
		w, err := l.beginBatch(tx)
		if err != nil {
			return err
		}
		if err := fn(&Replay{l, tx, w}); err != nil {
			return err
		}
		return errRehearsed
	})
	if errors.Is(err, errRehearsed) {
		return nil
	}

	return err
}

// Head returns the tree with the entries so far.
func (r *Replay) Head() Head { return r.batch.next.Head() }

// RepairRows undoes what somebody else has done to the tables that grant access, so that such rows stand in the way of no entry. It adds
// no entry, and does nothing in a database that is not protected.
func (r *Replay) RepairRows() error {
	err := r.tx.Apply(RepairRows{}, nil)
	if errors.Is(err, ErrConflict) {
		return nil
	}
	return err
}

// Append adds an entry with its rows. admit, if not nil, is called once the rows are stored, and can still refuse the entry. An
// error that wraps [ErrUnavailable] or [ErrTampered] must end the replay; after any other, nothing of this entry is left.
func (r *Replay) Append(leaf Leaf, admit func(index uint64, leaf Leaf) error, p ...RowChange) (Opened, error) {
	leaf.Fields = Fields(slices.Clone(leaf.Fields)).Sorted()
	it, err := r.ledger.newItem(leaf, p)
	if err != nil {
		return Opened{}, err
	}

	// An intent still belongs to the node that first wrote it, whichever node replays it.
	if node, ok := leaf.Get(TagNode); ok && leaf.Kind == KindIntent {
		it.leaf.Node = string(node)
	}
	if admit != nil {
		it.admit = func() error { return admit(it.leaf.Index, leaf) }
	}

	if err := r.ledger.addToBatch(r.tx, r.batch, it); err != nil {
		return Opened{}, err
	}
	if it.err != nil {
		return Opened{}, it.err
	}

	// The storage may buffer entries until the head is set. This one must be stored now, because the next may close it.
	if err := r.tx.SetHead(r.Head()); err != nil {
		return Opened{}, errors.Join(ErrUnavailable, err)
	}

	return Opened{Index: it.leaf.Index, Hash: LeafHash(it.leaf.Bytes), Leaf: leaf}, nil
}

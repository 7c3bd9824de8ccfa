package dbstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/dbstore/dbkey"
	"chancery/dbstore/protection"
	"chancery/dbstore/replica"
)

// A statement on a protected table takes these steps:
//
//  1. It runs in the working copy, so that its conditions see only authentic rows.
//  2. The rows that it has changed are written to the database's own table, without their secrets.
//  3. Before the commit, all changes are appended to the log, and the head row gets a new MAC. A crash up to here leaves nothing.
//  4. After the commit, and before any caller is answered, the readers' copy and the mark follow. After a crash, the next start loads
//     the changes from the log.

// protectedTx is the part of a transaction that concerns the protection.
type protectedTx struct {
	tx *Tx

	began *sighting // the head row as it was locked; nil before that
	head  sighting  // the new head

	open    bool // the working copy is in a transaction
	changes []replica.Change
	logged  int // how many of them are in the log

	newReceipts bool // the stored head row lacks some

	adopts bool // see [beginAdoption]
}

// begin checks the head row that the transaction has locked, and brings the working copy up to it.
func (pt *protectedTx) begin(row protection.Head, known *sighting) error {
	if pt.began != nil {
		return nil
	}

	p := pt.tx.s.db.protector
	seen, err := p.accept(row, known)
	if err != nil {
		return err
	}
	p.unsure.Store(false)

	if seen.Protected() && p.working.at != seen.Position {
		log := pt.tx.newRecords.orElse(recordsIn(pt.tx.eachStored))
		if err := p.working.follow(pt.tx.ctx, log, p.schema, seen); err != nil {
			return err
		}
	}

	*pt = protectedTx{tx: pt.tx, began: seen, head: *seen}
	return nil
}

// RowKey is [DB.RowKey].
func (t *Tx) RowKey() *dbkey.Key { return t.protected.head.key }

// inMemory reports whether a statement belongs into the working copy.
func (pt *protectedTx) inMemory(statement string) bool {
	if pt.began == nil || !pt.began.Protected() {
		return false
	}

	p := pt.tx.s.db.protector
	covered, known := p.covers[statement]
	if !known {
		covered = p.schema.Covers(statement)
		p.covers[statement] = covered
	}
	return covered
}

// runInMemory has run send one statement to the working copy, and mirrors the rows that it changes.
func (pt *protectedTx) runInMemory(statement string, run func(working *follower) error) error {
	working := pt.tx.s.db.protector.working
	if strings.HasPrefix(statement, "SELECT") { // issuing only reads, and is spared a transaction
		return run(working)
	}

	if !pt.open {
		if err := working.Exec("BEGIN"); err != nil {
			return audit.Unavailable(err)
		}
		pt.open = true
	}

	changes, err := working.Capture(func() error { return run(working) })
	if err != nil {
		return MapError(err)
	}
	pt.changes = append(pt.changes, changes...)

	for _, c := range changes {
		err := pt.mirror(c.Redacted())
		if errors.Is(err, audit.ErrUnavailable) {
			return err
		}
		if err != nil { // not wrapped: the caller must not take it for the result of its own statement
			return fromDatabase{fmt.Errorf("the table %s refuses a row: %v", c.Table.Name, err)}
		}
	}
	return nil
}

// mirror writes a change of a protected table to the database's own table.
func (pt *protectedTx) mirror(c replica.Change) error {
	isNew := c.Old == nil && c.New != nil
	if isNew && c.Table.InBulk {
		return pt.tx.pipeline.putInBulk(c.Table.Upsert, c.Table.Arguments(c.New)...)
	}
	return c.Run(pt.tx.putStored)
}

// undoChanges takes back all but the first changes in the working copy.
func (pt *protectedTx) undoChanges(keep int) error {
	for _, c := range slices.Backward(pt.changes[keep:]) {
		if err := pt.tx.s.db.protector.working.Apply(c.Inverse()); err != nil {
			return err
		}
	}
	pt.changes = pt.changes[:keep]
	return nil
}

// logChanges appends the changes that the log lacks.
func (pt *protectedTx) logChanges() error {
	var pending records
	for _, c := range pt.changes[pt.logged:] {
		pending.add(c)
	}
	pt.logged = len(pt.changes)

	if err := pt.appendRecords(pending); err != nil {
		return err
	}
	if pt.head.NeedsCompaction() {
		return pt.compactLog()
	}
	return nil
}

// writeHead stores the head row, with a MAC over the audit log and the log of changes.
func (pt *protectedTx) writeHead() error {
	head := &pt.head
	head.row.Protection = nil
	if head.Protected() {
		if err := pt.logChanges(); err != nil {
			return err
		}
		pt.newReceipts = false
		head.row.Protection = pt.tx.s.db.protector.secret.Authenticate(head.row.Size, head.row.Nodes, head.State)
	}

	err := pt.tx.Swap("UPDATE ledger_head SET size = ?, nodes = ?, protection = ? WHERE id = 1",
		head.row.Size, head.row.Nodes, head.row.Protection)
	if errors.Is(err, audit.ErrConflict) {
		return fmt.Errorf("%w: the table ledger_head is empty", audit.ErrTampered)
	}
	return err
}

// finish does what must come last in a transaction.
func (pt *protectedTx) finish() error {
	switch {
	case pt.adopts:
		return pt.adopt()
	case pt.logged < len(pt.changes), pt.newReceipts: // these changes have no entry
		return pt.writeHead()
	}
	return nil
}

// rollback undoes the transaction in the working copy.
func (pt *protectedTx) rollback() error {
	if !pt.open {
		return nil
	}
	pt.open = false
	return pt.tx.s.db.protector.working.Exec("ROLLBACK")
}

// settle is called with the result of COMMIT. If that is unknown, both copies will learn it from the log.
func (pt *protectedTx) settle(commit error) error {
	p := pt.tx.s.db.protector
	if commit != nil {
		p.unsure.Store(true)
		return pt.rollback()
	}

	began, head := pt.began, pt.head
	if began == nil {
		return nil
	}
	if head.Position == began.Position {
		p.remember(&head)
		return pt.rollback()
	}

	if pt.open {
		if err := p.working.Exec("COMMIT"); err != nil {
			return err
		}
		p.working.at = head.Position
	}
	p.asItIs.Store(false)
	if err := p.publish(began, &head, pt.changes); err != nil {
		return err
	}

	// With an entry, the intent journal already vouches for this head row after a power cut.
	isJournaled := head.size > began.size && head.Epoch == began.Epoch
	if p.mark == nil || isJournaled {
		return nil
	}
	return p.mark.Sync()
}

// publish lets readers see a commit of this node. If their copy is not where the transaction began, it follows the log instead.
func (p *protector) publish(began, head *sighting, changes []replica.Change) error {
	readers := p.committed
	readers.mu.Lock()
	defer readers.mu.Unlock()

	p.remember(head)
	if err := p.advanceMark(head.Position); err != nil {
		return err
	}
	if readers.at != began.Position || head.Epoch != began.Epoch {
		return nil
	}

	err := readers.Atomically(func() error {
		for _, c := range changes {
			if err := readers.Apply(c); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	readers.at = head.Position
	readers.size = head.size
	return nil
}

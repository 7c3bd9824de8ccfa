package dbstore

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/dbstore/protection"
)

// Once is something that a row with a tag allows a single time, such as the certificate of an ACME order. The row cannot show that it
// was used, because an older copy of it has a valid tag too. So the nodes keep a receipt for each use.
//
// A protected row for each receipt would slow down issuance. Receipts therefore accumulate in the head row, which the transaction writes
// anyway, and move to the protected table "receipts" in groups. A database that is not protected keeps no receipts.
type Once struct {
	Kind string
	ID   string // chosen by the server, so that nobody can make receipts collide
	// Until is when the receipt may be deleted, so the caller must refuse any later use. It must be the same in every call.
	Until time.Time
}

// receiptsInRow is the size of a group.
const receiptsInRow = 32

// receiptMargin keeps receipts beyond their time, for a use that began just before it, and for clocks that differ.
const receiptMargin = 24 * time.Hour

// receipt is a short hash. It has no key, so that it outlasts a change of the secret.
func (o Once) receipt() []byte {
	sum := sha256.Sum256([]byte(o.Kind + "\x00" + o.ID))
	return sum[:protection.ReceiptSize]
}

// CheckUnused returns audit.ErrConflict if there is a receipt.
func (o Once) CheckUnused(t *Tx) error {
	if t.RowKey() == nil {
		return nil
	}

	// A group lasts as long as the latest of its receipts. So for something new, only the newest groups are searched.
	receipt := o.receipt()
	err := t.Row([]any{new(int)}, "SELECT 1 FROM receipts WHERE until >= ? AND instr(list, ?) > 0", o.Until.Unix(), receipt)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return err
	}

	isInTable := err == nil
	if isInTable || t.protected.head.Receipts.Contain(receipt) {
		return fmt.Errorf("%w: %s %s was used before", audit.ErrConflict, o.Kind, o.ID)
	}
	return nil
}

// Use is [Once.CheckUnused], and then adds the receipt. It must commit with an entry, or a rollback of the head row would not show.
func (o Once) Use(t *Tx) error {
	if t.RowKey() == nil {
		return nil
	}
	if err := o.CheckUnused(t); err != nil {
		return err
	}

	receipt := o.receipt()
	group := t.protected.head.Receipts.With(receipt, o.Until.Unix())
	t.protected.newReceipts = true
	if group.Len() < receiptsInRow {
		t.protected.head.Receipts = group
		return nil
	}

	t.protected.head.Receipts = protection.Receipts{}
	return t.Put("INSERT INTO receipts (until, last, list) VALUES (?, ?, ?)", group.Until, receipt, []byte(group.List))
}

// DeleteReceipts deletes the receipts that are no longer needed at a time.
func DeleteReceipts(t *Tx, now time.Time) error {
	return t.Put("DELETE FROM receipts WHERE until < ?", now.Add(-receiptMargin).Unix())
}

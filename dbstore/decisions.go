package dbstore

import (
	"bytes"
	"context"
	"crypto/hmac"
	"database/sql"
	"errors"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore/dbkey"
	"chancery/dbstore/internal/manyrows"
)

// decisionRow is a row of ledger_lasting, which has an earlier name of decision records. The rows form a linked list whose end is in the
// head row, so a deleted one shows as well as a changed one.
type decisionRow struct {
	index, previous     int64
	leafHash, data, tag []byte
}

const decisionColumns = "k.idx, k.previous, k.leaf_hash, k.data, k.tag"

func (r *decisionRow) scan(rows *sql.Rows, more ...any) error {
	return rows.Scan(append([]any{&r.index, &r.previous, &r.leafHash, &r.data, &r.tag}, more...)...)
}

func (r *decisionRow) tagUnder(key *dbkey.Key) []byte {
	return key.Tag("ledger_lasting", r.index, r.previous, r.leafHash, r.data)
}

// linkDecision returns the row of the next decision record, and makes it the end of the list.
func (t *Tx) linkDecision(index int64, hash tlog.Hash, data []byte) decisionRow {
	r := decisionRow{index: index, previous: t.protected.head.LastDecision, leafHash: hash[:], data: data}
	if t.protected.head.Protected() {
		r.tag = r.tagUnder(t.RowKey())
		t.protected.head.LastDecision = index
	}
	return r
}

// upsertDecision overwrites a row that somebody has put in its way, because a caller would take audit.ErrExists for "done already".
var upsertDecision = manyrows.New("ledger_lasting",
	[]string{"idx", "previous", "leaf_hash", "data", "tag"}, []string{"BIGINT", "BIGINT", "BLOB", "BLOB", "BLOB"},
	`ON CONFLICT (idx) DO UPDATE
		SET previous = excluded.previous, leaf_hash = excluded.leaf_hash, data = excluded.data, tag = excluded.tag`)

func putDecisionRecord(t *Tx, p audit.PutDecisionRecord, at *audit.StoredLeaf) error {
	r := t.linkDecision(int64(at.Index), audit.LeafHash(at.Bytes), p.Rows)
	return t.pipeline.putInBulk(upsertDecision, r.index, r.previous, r.leafHash, r.data, r.tag)
}

// DecisionRecords implements [audit.DecisionReader].
func (s LedgerReader) DecisionRecords(ctx context.Context, from, to uint64, fn func(audit.DecisionRecord) error) error {
	if p := s.db.protector; p != nil {
		if seen := p.newest.Load(); seen.Protected() {
			return s.authenticDecisions(ctx, seen, int64(from), int64(to), fn)
		}
		if p.salvaged.checks == checkTags {
			return s.authenticDecisions(ctx, &p.salvaged.head, int64(from), int64(to), fn)
		}
	}

	return s.db.Each(ctx, func(r *sql.Rows) error {
		var e audit.DecisionRecord
		var rows []byte
		if err := r.Scan(&e.Index, &e.Leaf, &rows); err != nil {
			return err
		}
		e.Rows = rows
		return fn(e)
	}, "SELECT k.idx, l.leaf, k.data FROM ledger_lasting k JOIN ledger_leaf l ON l.idx = k.idx WHERE k.idx >= ? AND k.idx < ? "+
		"ORDER BY k.idx", int64(from), int64(to))
}

// authenticDecisions follows the list to its end even beyond to, because only a later record shows that an earlier record is missing.
func (s LedgerReader) authenticDecisions(ctx context.Context, seen *sighting, from, to int64, fn func(audit.DecisionRecord) error) error {
	complete := true
	reached := max(from-1, 0) // entry 0 is never a decision record
	var withoutLeaf []uint64

	err := s.db.Each(ctx, func(rows *sql.Rows) error {
		var r decisionRow
		var leaf []byte
		if err := r.scan(rows, &leaf); err != nil {
			return err
		}
		if r.index <= reached || !hmac.Equal(r.tag, r.tagUnder(seen.key)) {
			return nil
		}

		complete = complete && r.previous <= reached
		reached = r.index
		if r.index >= to {
			return nil
		}

		if hash := audit.LeafHash(leaf); len(leaf) == 0 || !bytes.Equal(hash[:], r.leafHash) {
			withoutLeaf = append(withoutLeaf, uint64(r.index))
			return nil
		}
		return fn(audit.DecisionRecord{Index: uint64(r.index), Leaf: leaf, Rows: r.data})
	}, "SELECT "+decisionColumns+`, l.leaf FROM ledger_lasting k LEFT JOIN ledger_leaf l ON l.idx = k.idx
		WHERE k.idx >= ? AND k.idx <= ? ORDER BY k.idx`, from, seen.LastDecision)
	if err != nil {
		return err
	}

	if !complete || reached < seen.LastDecision {
		return errors.Join(audit.ErrDecisionsMissing, s.db.Forged("ledger_lasting"))
	}
	return s.checkLeftForArchive(ctx, withoutLeaf)
}

// checkLeftForArchive checks that the entries of some decision records are not supposed to be in the database any more.
func (s LedgerReader) checkLeftForArchive(ctx context.Context, entries []uint64) error {
	for _, index := range entries {
		segment, err := s.db.Segments().SegmentAt(ctx, index)
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return err
		}

		archived := segment.From <= index && index < segment.To
		if !archived || segment.Summary.Keeps(index) {
			return errors.Join(audit.ErrDecisionsMissing, s.db.Forged("ledger_leaf"))
		}
	}
	return nil
}

// decisionsIntact reports whether the table has the list that ends in the head row, and nothing else.
func decisionsIntact(ctx context.Context, snap *DB) (bool, error) {
	intact := true
	var reached int64
	err := snap.Each(ctx, func(rows *sql.Rows) error {
		var r decisionRow
		if err := r.scan(rows); err != nil {
			return err
		}

		intact = intact && r.previous == reached && hmac.Equal(r.tag, r.tagUnder(snap.RowKey()))
		reached = r.index
		return nil
	}, "SELECT "+decisionColumns+" FROM ledger_lasting k ORDER BY k.idx")
	return intact && reached == snap.lastDecision, err
}

// tagDecisions links and tags the rows. A row outside the audit log is deleted, since no later record could follow it.
func tagDecisions(t *Tx, previous *dbkey.Key) error {
	if _, err := t.Exec("DELETE FROM ledger_lasting WHERE idx < 1 OR idx >= ?", int64(t.protected.head.size)); err != nil {
		return err
	}

	salvagedKey := t.s.db.protector.salvaged.head.key
	var all []decisionRow
	err := t.eachStored(t.ctx, func(rows *sql.Rows) error {
		var old decisionRow
		var leaf []byte
		if err := old.scan(rows, &leaf); err != nil {
			return err
		}

		authentic := salvagedKey != nil && hmac.Equal(old.tag, old.tagUnder(salvagedKey))
		isNext := old.previous == t.protected.head.LastDecision
		if previous != nil && (!authentic || !isNext) {
			return NotAdopted("ledger_lasting")
		}

		// A change of the secret takes nothing as it is, so it leaves a contradiction to be reported.
		hash := audit.LeafHash(leaf)
		if previous != nil {
			copy(hash[:], old.leafHash)
		} else if authentic {
			var err error
			if hash, err = t.rightHash(old, leaf); err != nil {
				return err
			}
		}

		r := t.linkDecision(old.index, hash, old.data)
		r.data = nil // together they may not fit into memory
		all = append(all, r)
		return nil
	}, "SELECT "+decisionColumns+", l.leaf FROM ledger_lasting k LEFT JOIN ledger_leaf l ON l.idx = k.idx ORDER BY k.idx")
	if err != nil {
		return err
	}
	if previous != nil && t.protected.head.LastDecision != t.s.db.protector.salvaged.head.LastDecision {
		return NotAdopted("ledger_lasting")
	}

	const update = "UPDATE ledger_lasting SET previous = ?, leaf_hash = ?, tag = ? WHERE idx = ?"
	for _, r := range all {
		if err := t.Put(update, r.previous, r.leafHash, r.tag, r.index); err != nil {
			return err
		}
	}
	return nil
}

// rightHash chooses between the hash in an authentic row and the hash of the stored entry. Either can be wrong: the entry may be damaged
// and be restored later, or the row may be from a time that a recovery has given up. So the tree decides.
func (t *Tx) rightHash(row decisionRow, leaf []byte) (tlog.Hash, error) {
	var recorded tlog.Hash
	copy(recorded[:], row.leafHash)
	stored := audit.LeafHash(leaf)
	if len(leaf) == 0 || stored == recorded {
		return recorded, nil
	}

	committed := t.s.db.Ledger()
	head, err := committed.Head(t.ctx)
	if err != nil {
		return tlog.Hash{}, err
	}
	included, err := audit.Includes(t.ctx, committed, head, uint64(row.index), stored)
	if err != nil && !errors.Is(err, archive.ErrUnreadable) {
		return tlog.Hash{}, err
	}
	if included {
		return stored, nil
	}
	return recorded, nil
}

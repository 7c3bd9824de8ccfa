package dbstore

import (
	"context"
	"database/sql"

	"chancery/audit"
)

// putDecisionRecord stores the rows of a decision record. The table ledger_lasting has an earlier name of these records.
func putDecisionRecord(t *Tx, p audit.PutDecisionRecord, at *audit.StoredLeaf) error {
	return t.Put("INSERT INTO ledger_lasting (idx, data) VALUES (?, ?)", int64(at.Index), p.Rows)
}

// putRecovery notes a recovery. The nouns have writers for it too: they end what people and programs may have given up in the lost
// time without an entry, such as sessions, logins, invitations and authorizations. All are easy to get again.
func putRecovery(t *Tx, p audit.PutRecovery, at *audit.StoredLeaf) error {
	if _, err := t.Exec("INSERT INTO ledger_recovery (leaf) VALUES (?)", int64(at.Index)); err != nil {
		return err
	}

	// Checkpoints of a lost tail would conflict with those of the new entries.
	_, err := t.Exec("DELETE FROM ledger_checkpoint WHERE size > ?", int64(at.Index-p.Replayed))
	return err
}

// DecisionRecords implements [audit.DecisionReader].
func (s LedgerReader) DecisionRecords(ctx context.Context, from, to uint64, fn func(audit.DecisionRecord) error) error {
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

// Recoveries implements [audit.Storage].
func (s LedgerReader) Recoveries(ctx context.Context) (out []uint64, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var leaf uint64
		err := rows.Scan(&leaf)
		out = append(out, leaf)
		return err
	}, "SELECT leaf FROM ledger_recovery ORDER BY leaf")
	return out, err
}

package dbstore

import (
	"context"
	"database/sql"

	"chancery/audit"
)

// putRecovery notes a recovery. The stores have writers for it too: they revoke what users and programs may have given up in the lost time
// without an entry, such as sessions, logins, invitations and authorizations. All are easy to get again.
func putRecovery(t *Tx, p audit.PutRecovery, at *audit.StoredLeaf) error {
	if _, err := t.Exec("INSERT INTO ledger_recovery (leaf) VALUES (?)", int64(at.Index)); err != nil {
		return err
	}

	// Checkpoints of a lost tail would conflict with the checkpoints of the new entries.
	_, err := t.Exec("DELETE FROM ledger_checkpoint WHERE size > ?", int64(at.Index-p.Replayed))
	return err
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

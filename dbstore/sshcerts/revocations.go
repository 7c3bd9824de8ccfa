package sshcerts

import (
	"context"
	"database/sql"
	"fmt"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/sshca"
)

func putRevocation(t *dbstore.Tx, _ sshca.PutRevocation, at *audit.StoredLeaf) error {
	return t.Put("INSERT INTO ssh_revocation (entry, leaf) VALUES (?, ?)", int64(at.Index), at.Bytes)
}

// Revocations implements [sshca.Events]. Until the database is protected, the rows of an earlier release's revocations are missing, so
// all events of the audit log are returned instead.
func (r *Reader) Revocations(ctx context.Context, below uint64, limit int) ([]audit.StoredLeaf, error) {
	if r.db.RowKey() == nil {
		return r.db.Ledger().Events(ctx, below, limit)
	}

	var page events
	err := r.db.Protected().Each(ctx, page.scan,
		"SELECT entry, leaf FROM ssh_revocation WHERE entry < ? ORDER BY entry DESC LIMIT ?", int64(below), limit)
	return page, err
}

type events []audit.StoredLeaf

func (e *events) scan(rows *sql.Rows) error {
	l := audit.StoredLeaf{Kind: audit.KindEvent, Closes: audit.NoIndex}
	if err := rows.Scan(&l.Index, &l.Bytes); err != nil {
		return err
	}
	*e = append(*e, l)
	return nil
}

// adoptRevocations fills the table from the audit log's events, which the verifier checks and the archive leaves in the database.
func adoptRevocations(t *dbstore.Tx) error {
	if t.KeepsProtected() {
		return nil
	}
	if err := t.Put("DELETE FROM ssh_revocation"); err != nil {
		return err
	}

	// The kind is audit.KindEvent, written as in the index.
	const query = "SELECT idx, leaf FROM ledger_leaf WHERE kind = 5 AND idx > ? ORDER BY idx LIMIT ?"
	for after := int64(-1); ; {
		var page events
		if err := t.Each(page.scan, query, after, adoptPage); err != nil {
			return err
		}

		for _, stored := range page {
			after = int64(stored.Index)
			leaf, err := audit.DecodeLeaf(stored.Bytes)
			if err != nil {
				return fmt.Errorf("%w: entry %d: %v", audit.ErrTampered, stored.Index, err)
			}
			if leaf.Op != audit.OpSSHRevoke {
				continue
			}
			if err := putRevocation(t, sshca.PutRevocation{}, &stored); err != nil {
				return err
			}
		}
		if len(page) < adoptPage {
			return nil
		}
	}
}

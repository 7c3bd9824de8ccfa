package certificates

import (
	"context"
	"crypto/sha256"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/internal/evidence"
)

// restorable lists the tables that a repair takes from a backup. A serial belongs to its certificate, so certificates come first.
func restorable() []dbstore.Restorable {
	const bySerial = "issuer, serial"
	certificates := certificateTable.Restorable(bySerial, "done", "intent")
	certificates.Belongs = certificateBelongs
	serials := serialTable.Restorable(bySerial)
	serials.Belongs = serialBelongs

	return []dbstore.Restorable{certificates, serials, evidence.Restorable(), foreignTable.Restorable(bySerial)}
}

// certificateBelongs reports whether the audit log records a certificate, and it has not left for the archive.
func certificateBelongs(ctx context.Context, db *dbstore.DB, row dbstore.Row) (recorded bool, err error) {
	issuer, _ := row["issuer"].([]byte)
	serial, _ := row["serial"].([]byte)
	traces, err := db.Numbers(ctx, "SELECT 1 FROM archive_trace WHERE hash = ?", TraceOf(issuer, serial))
	if err != nil {
		return false, err
	}
	if len(traces) > 0 {
		return false, nil
	}

	der, _ := row["der"].([]byte)
	done, _ := row["done"].(int64)
	err = db.Ledger().Leaves(ctx, uint64(done), uint64(done)+1, func(_ uint64, raw []byte) error {
		entry, err := audit.DecodeLeaf(raw)
		artefact, _ := entry.Hash(audit.TagArtefact)
		recorded = artefact == sha256.Sum256(der)
		return err
	})
	return recorded, err
}

// serialBelongs reports whether the certificate or the intent of a serial is still in the database.
func serialBelongs(ctx context.Context, db *dbstore.DB, row dbstore.Row) (bool, error) {
	const remaining = "SELECT 1 FROM certificate WHERE intent = ? UNION ALL SELECT 1 FROM ledger_leaf WHERE idx = ?"
	found, err := db.Numbers(ctx, remaining, row["intent"], row["intent"])
	return len(found) > 0, err
}

// rebuildCRLs makes the table crl follow crl_state. A lost DER cannot be computed, and the server signs a new CRL in its place.
func rebuildCRLs(_ context.Context, t *dbstore.Tx, _ *dbstore.DB) error {
	if t.RowKey() == nil {
		return nil
	}

	if err := t.Put("DELETE FROM crl WHERE (issuer, shard, delta) NOT IN (SELECT issuer, shard, delta FROM crl_state)"); err != nil {
		return err
	}
	return copyStates(t, "1 = 1")
}

// Package withdrawals has the SQL that finds the revoked certificates of a service account's key.
package withdrawals

import (
	"context"
	"database/sql"
	"time"

	"chancery/ca"
	"chancery/ca/credential"
)

// Reader finds the revocations of a key's certificates.
type Reader struct {
	Each func(ctx context.Context, fn func(*sql.Rows) error, query string, args ...any) error
}

// OfKey implements [credential.Checker.Withdrawals]. It runs for every request with a client certificate. CROSS JOIN makes SQLite
// begin with the key's few certificates, and not with all revocations.
func (r Reader) OfKey(ctx context.Context, spki [32]byte, since time.Time) (found []credential.Withdrawal, err error) {
	const query = `SELECT c.der, r.reason FROM certificate c CROSS JOIN revocation r
		WHERE c.spki_hash = ? AND r.issuer = c.issuer AND r.serial = c.serial AND r.revoked_at >= ? AND r.reason <> ?`

	err = r.Each(ctx, func(rows *sql.Rows) error {
		var w credential.Withdrawal
		if err := rows.Scan(&w.DER, &w.Reason); err != nil {
			return err
		}
		found = append(found, w)
		return nil
	}, query, spki[:], since.Unix(), int(ca.Superseded))
	return found, err
}

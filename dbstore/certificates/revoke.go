package certificates

import (
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/hsmstore/record"
)

func revoke(t *dbstore.Tx, p ca.RevokeSerial, at *audit.StoredLeaf) error {
	c, err := toRevoke(t, p)
	if errors.Is(err, audit.ErrNotFound) {
		return whyMissing(t, p.Issuer, p.Serial)
	}
	if err != nil {
		return err
	}
	if !hasSerial(c.Row, p.Issuer, p.Serial) {
		return audit.ErrNotFound
	}

	return putRevocation(t, p, c.Row.NotAfter.Unix(), int64(c.Row.Shard), c.Parsed, at)
}

// toRevoke returns the certificate of a revocation, or audit.ErrNotFound. For a known certificate, it only asks whether it has left for the
// archive, which needs no round trip to PostgreSQL.
func toRevoke(t *dbstore.Tx, p ca.RevokeSerial) (*ca.KnownCertificate, error) {
	if p.Known == nil {
		row, err := Find(t, bySerial, p.Issuer[:], p.Serial)
		if err != nil {
			return nil, err
		}
		return &ca.KnownCertificate{Row: row, Parsed: parseOrNil(row.DER)}, nil
	}

	return p.Known, t.Require(audit.ErrNotFound, "SELECT 1 FROM certificate c WHERE "+bySerial, p.Issuer[:], p.Serial)
}

// putRevocation stores a revocation, unless there is a revocation that it does not replace (ca.Revocation.Replaces): then it returns
// ca.ErrAlreadyRevoked. The date of an earlier revocation is kept, unless that was a hold (reason 6). cert may be nil.
func putRevocation(t *dbstore.Tx, p ca.RevokeSerial, notAfter, shard int64, cert *x509.Certificate, at *audit.StoredLeaf) error {
	id, client := revokedKey(cert)
	n, err := t.Exec(`INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after, shard, compromised_at, listed_until,
		key_id, client) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
		ON CONFLICT (issuer, serial) DO UPDATE SET leaf = excluded.leaf, reason = excluded.reason, compromised_at = excluded.compromised_at,
			key_id = COALESCE(revocation.key_id, excluded.key_id),
			client = CASE WHEN revocation.key_id IS NULL THEN excluded.client ELSE revocation.client END,
			revoked_at = CASE WHEN revocation.reason = 6 THEN excluded.revoked_at ELSE revocation.revoked_at END,
			listed_until = CASE WHEN revocation.listed_until < excluded.listed_until
				THEN excluded.listed_until ELSE revocation.listed_until END
		WHERE revocation.reason = 6 AND excluded.reason <> 6 OR excluded.reason = 1 AND revocation.reason <> 1
			OR excluded.compromised_at > 0 AND (revocation.compromised_at = 0 OR excluded.compromised_at < revocation.compromised_at)`,
		p.Issuer[:], p.Serial, int64(at.Index), int(p.Reason), p.At.Unix(), notAfter, shard, secondsOf(p.Since), secondsOf(p.ListedUntil),
		id, client)
	switch {
	case err != nil:
		return err
	case n == 0:
		return ca.ErrAlreadyRevoked
	case p.ListedUntil.IsZero():
		return nil
	}

	// The shard may have had its last CRL, if this certificate was not known to be in it.
	n, err = t.Exec("UPDATE "+crlTable(t.RowKey())+" SET renew = 0"+oneCRL+" AND renew = ?", p.Issuer[:], shard, 0, never)
	if err != nil {
		return err
	}
	if n == 0 {
		return nil
	}
	return copyShard(t, p.Issuer, shard)
}

// secondsOf and timeOf convert the value of a column in which 0 stands for no time.
func secondsOf(t time.Time) int64 { return max(t.Unix(), 0) }

func timeOf(seconds int64) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(seconds, 0).UTC()
}

// revocationColumns are reason, revoked_at and compromised_at of a revocation that a join may not have found.
type revocationColumns struct{ reason, at, since sql.NullInt64 }

func (c revocationColumns) revocation() *ca.Revocation {
	if !c.reason.Valid {
		return nil
	}
	return &ca.Revocation{Reason: ca.Reason(c.reason.Int64), At: time.Unix(c.at.Int64, 0).UTC(), Since: timeOf(c.since.Int64)}
}

// release ends a hold. The row that it leaves is for delta CRLs.
func release(t *dbstore.Tx, p ca.ReleaseSerial, at *audit.StoredLeaf) error {
	_, err := t.Exec(`INSERT INTO hold_released (issuer, serial, shard, leaf, not_after) SELECT issuer, serial, shard, COALESCE(?,
		leaf), not_after FROM revocation
		WHERE issuer = ? AND serial = ? AND reason = 6 ON CONFLICT (issuer, serial) DO UPDATE SET leaf = excluded.leaf`,
		int64(at.Index), p.Issuer[:], p.Serial)
	if err != nil {
		return err
	}
	return t.CAS("DELETE FROM revocation WHERE issuer = ? AND serial = ? AND reason = 6", p.Issuer[:], p.Serial)
}

// revokeOrphan puts a serial on the CRL whose certificate may exist although nobody ever got it. Intents of issuers' own certificates
// reserve a serial as well. A serial that is already revoked is left unchanged: otherwise the intent could never be closed.
func revokeOrphan(t *dbstore.Tx, p record.Orphaned, at *audit.StoredLeaf) error {
	if _, err := t.Exec("DELETE FROM issuer_pending WHERE intent = ?", int64(p.Intent)); err != nil {
		return err
	}

	row, err := readSerial(t.RowKey(), t.Row, p.Issuer, p.Serial)
	ofAnother := err == nil && row.intent != int64(p.Intent)
	if ofAnother || errors.Is(err, audit.ErrNotFound) || errors.Is(err, errForgedSerial) {
		return fmt.Errorf("orphaned intent %d has no reserved serial in the table serial: %w", p.Intent, audit.ErrTampered)
	}
	if err != nil {
		return err
	}

	_, err = t.Exec(
		"INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after, shard) VALUES (?, ?, ?, ?, ?, ?, "+
			"?) ON CONFLICT (issuer, serial) DO NOTHING",
		p.Issuer[:], p.Serial, int64(at.Index), int(ca.Unspecified), p.At.Unix(), row.notAfter, row.shard)
	return err
}

// loseSerial reserves and revokes a serial that was used in the time that a recovery has lost.
func loseSerial(t *dbstore.Tx, p ca.LoseSerial, at *audit.StoredLeaf) error {
	row := serialRow{intent: int64(at.Index), notAfter: p.NotAfter.Unix(), shard: int64(p.Shard)}
	_, err := t.Exec(insertSerial+" ON CONFLICT DO NOTHING", row.withTag(t.RowKey(), p.Issuer, p.Serial)...)
	if err != nil {
		return err
	}

	return carryRevocation(t, p.CarryRevocation, at)
}

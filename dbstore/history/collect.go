package history

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore/certificates"
)

// Collect adds to the entries of an archive segment what belongs to them, and the orders that had ended by a time.
func (r *Reader) Collect(ctx context.Context, c *archive.Contents, ended time.Time) (err error) {
	from, to := int64(c.From), int64(c.To())
	c.Certificates, err = certificates.NewReader(r.db, certificates.Cache{}).ForArchive(ctx, from, to)
	if err != nil {
		return err
	}

	if err := r.collectEvidence(ctx, c); err != nil {
		return err
	}

	err = r.db.Each(ctx, func(rows *sql.Rows) error {
		c.Checkpoints = append(c.Checkpoints, "")
		return rows.Scan(&c.Checkpoints[len(c.Checkpoints)-1])
	}, "SELECT note FROM ledger_checkpoint WHERE size > ? AND size <= ? AND note <> '' ORDER BY size", from, to)
	if err != nil {
		return err
	}

	c.Orders, err = r.orders.FinishedOrders(ctx, ended)
	return err
}

// collectEvidence goes by the entries, because serials have no index by intent.
func (r *Reader) collectEvidence(ctx context.Context, c *archive.Contents) error {
	keep := func(intent uint64, record []byte) error {
		c.Evidence = append(c.Evidence, archive.Indexed{Index: intent, Value: record})
		return nil
	}

	for i, raw := range c.Leaves {
		l, err := audit.DecodeLeaf(raw)
		if err != nil {
			continue // this is reported with the summary
		}
		if l.Kind != audit.KindIntent || l.Op != audit.OpCertificate {
			continue
		}

		issuer, _ := l.Get(audit.TagIssuer)
		serial, _ := l.Get(audit.TagSerial)
		intent := int64(c.From) + int64(i)
		if err := r.evidenceWhere(ctx, keep, "issuer = ? AND serial = ? AND intent = ?", issuer, serial, intent); err != nil {
			return err
		}
	}

	return nil
}

// Expired returns the next certificates that may leave: the certificates of archived entries that expired before a time, by expiry and done
// entry, after the given certificate. Certificates stay if they are revoked, or for a key of the cluster, or if their entries stay. A
// certificate for signatures stays for as long as a CRL would list it, so that it can still be revoked. These are only candidates: the
// deletion checks each again, by what is authentic.
func (r *Reader) Expired(ctx context.Context, archived uint64, before time.Time, after archive.Expired, limit int) (
	out []archive.Expired, err error,
) {
	err = r.db.Each(ctx, func(rows *sql.Rows) error {
		var e archive.Expired
		var der []byte
		if err := rows.Scan(&e.NotAfter, &e.Done, &der); err != nil {
			return err
		}
		e.Hash = sha256.Sum256(der)
		out = append(out, e)
		return nil
	}, `SELECT i.not_after, i.done, c.der FROM inventory i CROSS JOIN certificate c
		WHERE c.done = i.done AND (i.not_after, i.done) > (?, ?) AND i.not_after < ? AND c.not_after < ? AND i.done < ?
			AND i.revoked IS NULL AND NOT EXISTS (SELECT 1 FROM ledger_leaf l WHERE l.idx = i.done)
			AND NOT EXISTS (SELECT 1 FROM hsm_key k WHERE k.spki_hash = c.spki_hash)
			AND NOT EXISTS (SELECT 1 FROM lasting_certificate s WHERE s.issuer = c.issuer AND s.serial = c.serial AND s.until >= ?)
		ORDER BY i.not_after, i.done LIMIT ?`,
		after.NotAfter, int64(after.Done), before.Unix(), before.Unix(), int64(archived), before.Unix(), limit)

	return out, err
}

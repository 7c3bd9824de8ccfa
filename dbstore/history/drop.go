package history

import (
	"errors"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/certificates"
	"chancery/dbstore/inventory"
)

func dropSerial(t *dbstore.Tx, p archive.DropSerial) error {
	revoked, err := certificates.IsRevoked(t, p.Issuer, p.Serial)
	if err != nil {
		return err
	}
	if revoked {
		return nil
	}

	_, err = t.Exec("DELETE FROM serial WHERE issuer = ? AND serial = ? AND intent = ?", p.Issuer[:], p.Serial, int64(p.Intent))
	return err
}

// mustStay reports whether a certificate had not expired before a time, is revoked, or could still be.
func mustStay(t *dbstore.Tx, c *ca.StoredCertificate, before time.Time) (bool, error) {
	if !c.NotAfter.Before(before) {
		return true, nil
	}

	err := t.Row([]any{new(int)}, `SELECT 1 FROM revocation WHERE issuer = ? AND serial = ?
		UNION ALL SELECT 1 FROM lasting_certificate WHERE issuer = ? AND serial = ? AND until >= ?`,
		c.Issuer[:], c.Serial, c.Issuer[:], c.Serial, before.Unix())
	if errors.Is(err, audit.ErrNotFound) {
		return false, nil
	}
	return true, err
}

func dropCertificates(t *dbstore.Tx, p archive.DropCertificates) error {
	for _, done := range p.Done {
		c, err := certificates.Find(t, "c.done = ?", int64(done))
		if errors.Is(err, audit.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}

		stays, err := mustStay(t, c, p.Before)
		if err != nil {
			return err
		}
		if stays || c.Done != done {
			continue
		}

		issuer, serial := c.Issuer[:], c.Serial
		type statement struct {
			query string
			args  []any
		}
		statements := []statement{
			{"DELETE FROM certificate WHERE done = ?", []any{int64(done)}},
			{"INSERT INTO archive_trace (hash, begins) VALUES (?, ?), (?, ?) ON CONFLICT DO NOTHING",
				[]any{certificates.TraceOf(issuer, serial), int64(p.Segment), certificates.TraceOf(c.SPKI[:]), certificates.KeyTrace}},
			{"DELETE FROM serial WHERE issuer = ? AND serial = ?", []any{issuer, serial}},
			{"DELETE FROM lasting_certificate WHERE issuer = ? AND serial = ?", []any{issuer, serial}},
			{"DELETE FROM ocsp_answer WHERE issuer = ? AND serial = ?", []any{issuer, serial}},
		}

		// A table without content is told what to forget (sqlite.org/fts5.html, "The 'delete' Command").
		if !t.Postgres() && t.HasTextIndex() {
			statements = append(statements, statement{`INSERT INTO inventory_text (inventory_text, rowid, text)
				SELECT 'delete', done, cn || ' ' || names FROM inventory WHERE done = ? AND done <= (SELECT text FROM inventory_mark)`,
				[]any{int64(done)}})
		}

		for _, s := range statements {
			if _, err := t.Exec(s.query, s.args...); err != nil {
				return err
			}
		}
		if err := inventory.Unlist(t, int64(done)); err != nil {
			return err
		}
	}

	return nil
}

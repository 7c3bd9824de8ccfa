package inventory

import (
	"context"
	"database/sql"

	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/certificates"
)

// pageSize is how many certificates a rebuild or a check holds in memory. putInventory indexes the names of that many.
const pageSize = 500

// rebuild writes the inventory again, with the counts by expiry and the index of names. Dismissals are not derived, and stay.
func (w writer) rebuild(ctx context.Context, t *dbstore.Tx, db *dbstore.DB) error {
	var dismissals [][]any
	err := db.Each(ctx, func(rows *sql.Rows) error {
		values, err := dbstore.ScanValues(rows)
		dismissals = append(dismissals, values)
		return err
	}, "SELECT dismissed_by, dismissed_at, issuer, serial, serial, issuer FROM inventory WHERE dismissed_at IS NOT NULL")
	if err != nil {
		return err
	}

	if err := empty(t); err != nil {
		return err
	}

	// Imported certificates come first, because certificates of this CA may renew them.
	certs := certificates.NewReader(db, certificates.Cache{})
	if err := w.listForeign(ctx, t, certs); err != nil {
		return err
	}
	err = eachPage(ctx, certs, func(page ca.PutInventory) error { return putInventory(t, page) })
	if err != nil {
		return err
	}

	const dismissAgain = `UPDATE inventory SET dismissed_by = ?, dismissed_at = ? WHERE done = COALESCE(
		(SELECT done FROM certificate WHERE issuer = ? AND serial = ?),
		(SELECT done FROM inventory WHERE done < 0 AND serial = ? AND issuer = ?))`
	for _, args := range dismissals {
		if err := t.Put(dismissAgain, args...); err != nil {
			return err
		}
	}
	return nil
}

func empty(t *dbstore.Tx) error {
	statements := []string{
		"DELETE FROM inventory", "DELETE FROM expiry",
		"DELETE FROM inventory_mark", "INSERT INTO inventory_mark (id, done, text) VALUES (1, 0, 0)",
	}

	switch {
	case t.Postgres():
		statements = append(statements, "DELETE FROM inventory_part")
	case t.HasTextIndex():
		statements = append(statements, "INSERT INTO inventory_text (inventory_text) VALUES ('delete-all')")
	}
	return t.PutAll(statements...)
}

// listForeign imports each certificate of another CA again, which changes nothing but the inventory.
func (w writer) listForeign(ctx context.Context, t *dbstore.Tx, certs *certificates.Reader) error {
	imported, err := certs.ForeignMatching(ctx, "1 = 1 ORDER BY i.done")
	if err != nil {
		return err
	}

	for _, c := range imported {
		put, err := ca.NewPutForeign(c.Issuer, ca.ForeignCertificate{Serial: c.Serial, NotAfter: c.NotAfter, DER: c.DER})
		if err != nil {
			return err
		}
		if err := w.putForeign(t, put); err != nil {
			return err
		}
	}
	return nil
}

// eachPage calls fn with the rows that follow from the authentic certificates of this CA, oldest first.
func eachPage(ctx context.Context, certs *certificates.Reader, fn func(ca.PutInventory) error) error {
	for after := uint64(0); ; {
		stored, err := certs.Above(ctx, after, pageSize)
		if err != nil {
			return err
		}
		if len(stored) == 0 {
			return nil
		}

		page, err := ca.NewPutInventory(after, stored)
		if err != nil {
			return err
		}
		if err := fn(page); err != nil {
			return err
		}
		after = stored[len(stored)-1].Done
	}
}

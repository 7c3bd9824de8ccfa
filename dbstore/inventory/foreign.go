package inventory

import (
	"database/sql"
	"errors"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/certificates"
)

// putForeign stores certificates that another CA issued, and makes them searchable. A known certificate is unchanged, unless only its
// serial was known.
func (w writer) putForeign(t *dbstore.Tx, p ca.PutForeign) error {
	var last sql.NullInt64
	if err := t.Row([]any{&last}, "SELECT max(done) FROM inventory WHERE done < 0"); err != nil {
		return err
	}
	if !last.Valid {
		last.Int64 = certificates.FirstForeign
	}

	next := last.Int64 + 1
	var rows []ca.InventoryRow
	listed := map[string]bool{}
	for i, c := range p.Certificates {
		changed, err := certificates.PutForeign(t, p.Issuer, c)
		if err != nil {
			return err
		}

		var place int64
		err = t.Row([]any{&place}, "SELECT done FROM inventory WHERE done < 0 AND serial = ? AND issuer = ?", c.Serial, p.Issuer[:])
		switch {
		case err != nil && !errors.Is(err, audit.ErrNotFound):
			return err
		case err == nil && !changed || listed[string(c.Serial)]:
			continue
		case err == nil: // its names are known from now on
			if err := Unlist(t, place); err != nil {
				return err
			}
		}

		r := p.Rows[i]
		r.Done = uint64(next)
		rows, listed[string(c.Serial)] = append(rows, r), true
		next++
	}

	if len(rows) == 0 {
		return nil
	}
	if err := insertInventory(t, rows); err != nil {
		return err
	}
	if !t.HasTextIndex() {
		return nil
	}

	if !t.Postgres() {
		return indexText(t, last.Int64, next-1)
	}

	all := postings{}
	for _, r := range rows {
		all.add(int64(r.Done), r.CN+" "+r.Names, w.index.steps.SegmentBits)
	}
	return t.WithShortcut(func() error { return all.insertEach(t) }, func() error {
		query, args := all.put()
		_, err := t.Exec(query, args...)
		return err
	})
}

// Unlist removes a certificate from the inventory. Like a revoked one, it no longer counts.
func Unlist(t *dbstore.Tx, place int64) error {
	if _, err := t.Exec("UPDATE inventory SET revoked = 0 WHERE done = ? AND revoked IS NULL", place); err != nil {
		return err
	}
	_, err := t.Exec("DELETE FROM inventory WHERE done = ?", place)
	return err
}

package inventory

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"strings"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/certificates"
)

// The inventory has no tags, because it can be compared with the tables from which it follows, and those are checked.

// countRows counts the certificates that the inventory must have, those that it has with the right columns, and all its rows. The
// sign and substr leave a planner only the index of serials.
const countRows = `SELECT
	(SELECT count(*) FROM certificate WHERE done <= m.done) + (SELECT count(*) FROM foreign_certificate),
	(SELECT count(*) FROM certificate c JOIN inventory i ON i.done = c.done
		LEFT JOIN revocation r ON r.issuer = c.issuer AND r.serial = c.serial
		WHERE c.done <= m.done AND i.issuer = c.issuer AND i.serial = c.serial AND i.profile = c.profile AND i.requester = c.requester
		AND i.not_after = c.not_after AND coalesce(i.revoked, -1) = coalesce(r.reason, -1))
	+ (SELECT count(*) FROM foreign_certificate f LEFT JOIN revocation r ON r.issuer = f.issuer AND r.serial = f.serial
		WHERE EXISTS (SELECT 1 FROM inventory i WHERE i.done < 0 AND i.serial = f.serial AND +i.not_after = f.not_after
			AND substr(i.issuer, 1) = f.issuer AND (i.revoked IS NULL OR i.revoked = r.reason))),
	(SELECT count(*) FROM inventory)
	FROM inventory_mark m WHERE id = 1`

// isIntact reports whether the inventory follows from the certificates. Comparing names takes far longer, as it parses each certificate.
func isIntact(ctx context.Context, snap *dbstore.DB, withNames bool) (bool, error) {
	var wanted, matching, listed int64
	err := dbstore.MapError(snap.QueryRow(ctx, countRows).Scan(&wanted, &matching, &listed))
	if errors.Is(err, audit.ErrNotFound) { // the mark is missing
		return false, nil
	}
	if err != nil {
		return false, err
	}

	intact := matching == wanted && listed == wanted
	if !intact || !withNames {
		return intact, nil
	}

	err = eachPage(ctx, certificates.NewReader(snap, certificates.Cache{}), func(page ca.PutInventory) error {
		agree, err := namesAgree(ctx, snap, page)
		intact = intact && agree
		return err
	})
	return intact, err
}

// namesAgree compares the columns that only parsing a certificate can give.
func namesAgree(ctx context.Context, snap *dbstore.DB, page ca.PutInventory) (bool, error) {
	wanted := map[uint64]ca.InventoryRow{}
	for _, row := range page.Rows {
		wanted[row.Done] = row
	}

	agree := true
	last := page.Rows[len(page.Rows)-1].Done
	err := snap.Each(ctx, func(rows *sql.Rows) error {
		var done uint64
		var cn, names string
		var chain []byte
		var due int64
		readable := rows.Scan(&done, &cn, &names, &chain, &due) == nil // SQLite lets a column hold a value of any type

		want, authentic := wanted[done]
		sameCN := cn == want.CN || strings.HasSuffix(want.CN, ", "+cn) // up to 0.2.0, only the last common name was listed
		same := sameCN && names == want.Names && bytes.Equal(chain, want.Chain[:]) && due == want.Due.Unix()
		agree = agree && readable && (same || !authentic)
		return nil
	}, "SELECT done, cn, names, chain, due FROM inventory WHERE done > ? AND done <= ?", int64(page.After), int64(last))
	return agree, err
}

// CheckInventory implements [ca.InventoryRows].
func (s *Reader) CheckInventory(ctx context.Context, withNames bool) error {
	leave, err := dbstore.TakeSearchSlot(ctx)
	if err != nil {
		return err
	}
	defer leave()

	var intact bool
	err = s.db.Snapshot(ctx, func(snap *dbstore.DB) (err error) {
		intact, err = isIntact(ctx, snap, withNames)
		return err
	})
	if err != nil {
		return err
	}

	if !intact {
		_ = s.db.Forged("inventory") // this raises the alarm
		return ca.ErrIncomplete
	}
	return nil
}

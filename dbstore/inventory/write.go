package inventory

import (
	"database/sql"
	"math/bits"

	"chancery/ca"
	"chancery/dbstore"
)

// putInventory adds a batch, and links each certificate's predecessor in its renewal chain to it.
func putInventory(t *dbstore.Tx, p ca.PutInventory) error {
	if len(p.Rows) > 0 {
		last := int64(p.Rows[len(p.Rows)-1].Done)
		if err := t.Swap("UPDATE inventory_mark SET done = ? WHERE id = 1 AND done = ?", last, int64(p.After)); err != nil {
			return err
		}
		if err := insertInventory(t, p.Rows); err != nil {
			return err
		}

		if err := t.Put(`UPDATE inventory SET successor = n.done FROM (SELECT n.done, (SELECT max(x.done) FROM inventory x
			WHERE x.chain = n.chain AND x.done < n.done) AS before
			FROM inventory n WHERE n.done > ? AND n.done <= ?) n WHERE inventory.done = n.before`, int64(p.After), last); err != nil {
			return err
		}
		if err := linkPastRevoked(t, int64(p.After), last); err != nil {
			return err
		}
	}

	if !t.HasTextIndex() || t.Postgres() {
		return nil
	}

	var from, to sql.NullInt64
	if err := t.Row([]any{&from}, "SELECT text FROM inventory_mark WHERE id = 1"); err != nil {
		return err
	}
	if err := t.Row([]any{&to}, "SELECT max(done) FROM (SELECT done FROM inventory WHERE done > ? ORDER BY done LIMIT 500) x",
		from); err != nil {
		return err
	}
	if !to.Valid {
		return nil
	}

	if err := indexText(t, from.Int64, to.Int64); err != nil {
		return err
	}
	_, err := t.Exec("UPDATE inventory_mark SET text = ? WHERE id = 1", to)
	return err
}

// linkPastRevoked corrects the successors where a new certificate, or its predecessor, is revoked. The view inventory_link has the rule,
// and a trigger applies it to later revocations.
func linkPastRevoked(t *dbstore.Tx, after, last int64) error {
	const affected = `SELECT (SELECT l.previous FROM inventory_link l WHERE l.done = n.done) FROM inventory n
		WHERE n.done > ? AND n.done <= ? AND coalesce(n.revoked,
			(SELECT x.revoked FROM inventory x WHERE x.chain = n.chain AND x.done < n.done ORDER BY x.done DESC LIMIT 1)) IS NOT NULL`
	link := func(among string) func() error {
		const update = "UPDATE inventory SET successor = (SELECT l.successor FROM inventory_link l WHERE l.done = inventory.done)"
		return func() error {
			return t.Put(update+" WHERE done "+among, after, last)
		}
	}

	// On PostgreSQL, a join might scan the table.
	return t.WithShortcut(link("IN ("+affected+")"), link("= ANY (ARRAY("+affected+"))"))
}

// indexText gives FTS5 the names of the certificates above from, up to to.
func indexText(t *dbstore.Tx, from, to int64) error {
	_, err := t.Exec(
		"INSERT INTO inventory_text (rowid, text) SELECT done, cn || ' ' || names FROM inventory WHERE done > ? AND done <= ?", from, to)
	return err
}

const inventoryColumns = "INSERT INTO inventory (done, issuer, serial, profile, requester, cn, names, not_after, due, span, chain, " +
	"spki_hash, revoked) "

func insertInventory(t *dbstore.Tx, rows []ca.InventoryRow) error {
	return t.WithShortcut(func() error { return insertEach(t, rows) }, func() error { return insertArrays(t, rows) })
}

func insertEach(t *dbstore.Tx, rows []ca.InventoryRow) error {
	for _, r := range rows {
		if _, err := t.Exec(inventoryColumns+
			"VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, (SELECT reason FROM revocation WHERE issuer = ? AND serial = ?))",
			int64(r.Done), r.Issuer[:], r.Serial, r.Profile, r.Requester, r.CN, r.Names, r.NotAfter.Unix(), r.Due.Unix(), span(r),
			r.Chain[:], r.SPKI, r.Issuer[:], r.Serial); err != nil {
			return err
		}
	}
	return nil
}

func insertArrays(t *dbstore.Tx, rows []ca.InventoryRow) error {
	var done, notAfter, due []int64
	var spans []int16
	var issuer, serial, chain, spki [][]byte

	var profile, requester, cn, names []string
	for _, r := range rows {
		done = append(done, int64(r.Done))
		notAfter = append(notAfter, r.NotAfter.Unix())
		due = append(due, r.Due.Unix())
		spans = append(spans, int16(span(r)))
		issuer = append(issuer, r.Issuer[:])
		serial = append(serial, r.Serial)
		chain = append(chain, r.Chain[:])
		spki = append(spki, r.SPKI)
		profile = append(profile, r.Profile)
		requester = append(requester, r.Requester)
		cn = append(cn, r.CN)
		names = append(names, r.Names)
	}

	return t.Put(inventoryColumns+`SELECT x.*, r.reason FROM unnest(?::bigint[], ?::bytea[], ?::bytea[], ?::text[], ?::text[],
		?::text[], ?::text[], ?::bigint[], ?::bigint[], ?::smallint[], ?::bytea[], ?::bytea[])
		AS x (done, issuer, serial, profile, requester, cn, names, not_after, due, span, chain, spki_hash)
		LEFT JOIN revocation r ON r.issuer = x.issuer AND r.serial = x.serial`,
		done, issuer, serial, profile, requester, cn, names, notAfter, due, spans, chain, spki)
}

// span returns the bit length of the seconds between renewal time and expiry.
func span(r ca.InventoryRow) int { return bits.Len64(uint64(max(0, r.NotAfter.Unix()-r.Due.Unix()))) }

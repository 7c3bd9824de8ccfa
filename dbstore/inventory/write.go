package dbstore

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/hex"
	"math"
	"math/bits"
	"time"

	"chancery/audit"
	"chancery/ca"
)

func (w *caWriter) applyInventory(p audit.Projection) (handled bool, err error) {
	if p, ok := p.(ca.PutInventory); ok {
		return true, w.putInventory(p)
	}
	return w.applyNotes(p)
}

// putInventory adds a batch, and links each certificate's predecessor in its renewal chain to it.
func (w *caWriter) putInventory(p ca.PutInventory) error {
	if len(p.Rows) > 0 {
		last := int64(p.Rows[len(p.Rows)-1].Done)
		if err := w.tx.cas("UPDATE inventory_mark SET done = ? WHERE id = 1 AND done = ?", last, int64(p.After)); err != nil {
			return err
		}
		if err := w.insertInventory(p.Rows); err != nil {
			return err
		}
		if _, err := w.tx.exec(`UPDATE inventory SET successor = n.done FROM (SELECT n.done, (SELECT max(x.done) FROM inventory x
			WHERE x.chain = n.chain AND x.done < n.done) AS before
			FROM inventory n WHERE n.done > ? AND n.done <= ?) n WHERE inventory.done = n.before`, int64(p.After), last); err != nil {
			return err
		}
		if err := w.linkPastRevoked(int64(p.After), last); err != nil {
			return err
		}
	}
	if !w.tx.s.parts || w.tx.s.name == "postgres" {
		return nil
	}
	var from, to sql.NullInt64
	if err := w.tx.row([]any{&from}, "SELECT text FROM inventory_mark WHERE id = 1"); err != nil {
		return err
	}
	if err := w.tx.row([]any{&to}, "SELECT max(done) FROM (SELECT done FROM inventory WHERE done > ? ORDER BY done LIMIT 500) x",
		from); err != nil || !to.Valid {
		return err
	}
	if err := w.indexText(from.Int64, to.Int64); err != nil {
		return err
	}
	_, err := w.tx.exec("UPDATE inventory_mark SET text = ? WHERE id = 1", to)
	return err
}

// linkPastRevoked corrects the successors where a new certificate, or the one before it, is revoked. The view inventory_link has
// the rule, and a trigger applies it to later revocations.
func (w *caWriter) linkPastRevoked(after, last int64) error {
	const affected = `SELECT (SELECT l.previous FROM inventory_link l WHERE l.done = n.done) FROM inventory n
		WHERE n.done > ? AND n.done <= ? AND coalesce(n.revoked,
			(SELECT x.revoked FROM inventory x WHERE x.chain = n.chain AND x.done < n.done ORDER BY x.done DESC LIMIT 1)) IS NOT NULL`
	among := "IN (" + affected + ")"
	if w.tx.s.name == "postgres" { // a join might scan the table
		among = "= ANY (ARRAY(" + affected + "))"
	}
	_, err := w.tx.exec(
		"UPDATE inventory SET successor = (SELECT l.successor FROM inventory_link l WHERE l.done = inventory.done) WHERE done "+among,
		after, last)
	return err
}

// indexText gives FTS5 the names of the certificates above from, up to to.
func (w *caWriter) indexText(from, to int64) error {
	_, err := w.tx.exec(
		"INSERT INTO inventory_text (rowid, text) SELECT done, cn || ' ' || names FROM inventory WHERE done > ? AND done <= ?", from, to)
	return err
}

const inventoryColumns = "INSERT INTO inventory (done, issuer, serial, profile, requester, cn, names, not_after, due, span, chain, " +
	"spki_hash, revoked) "

func (w *caWriter) insertInventory(rows []ca.InventoryRow) error {
	if w.tx.s.name != "postgres" {
		for _, r := range rows {
			if _, err := w.tx.exec(inventoryColumns+
				"VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, (SELECT reason FROM revocation WHERE issuer = ? AND serial = ?))",
				int64(r.Done), r.Issuer[:], r.Serial, r.Profile, r.Requester, r.CN, r.Names, r.NotAfter.Unix(), r.Due.Unix(), span(r),
				r.Chain[:], r.SPKI, r.Issuer[:], r.Serial); err != nil {
				return err
			}
		}
		return nil
	}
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
	_, err := w.tx.exec(inventoryColumns+`SELECT x.*, r.reason FROM unnest(?::bigint[], ?::bytea[], ?::bytea[], ?::text[], ?::text[],
		?::text[], ?::text[], ?::bigint[], ?::bigint[], ?::smallint[], ?::bytea[], ?::bytea[])
		AS x (done, issuer, serial, profile, requester, cn, names, not_after, due, span, chain, spki_hash)
		LEFT JOIN revocation r ON r.issuer = x.issuer AND r.serial = x.serial`,
		done, issuer, serial, profile, requester, cn, names, notAfter, due, spans, chain, spki)
	return err
}

// span returns the bit length of the seconds between renewal time and expiry.
func span(r ca.InventoryRow) int { return bits.Len64(uint64(max(0, r.NotAfter.Unix()-r.Due.Unix()))) }

// InventoryMark implements [ca.InventoryRows].
func (s *InventoryReader) InventoryMark(ctx context.Context) (mark uint64, err error) {
	err = s.rodb.QueryRowContext(ctx, "SELECT done FROM inventory_mark WHERE id = 1").Scan(&mark)
	return mark, mapError(err)
}

// NotInInventory implements [ca.InventoryRows].
func (s *InventoryReader) NotInInventory(ctx context.Context, limit int) (u ca.Unlisted, err error) {
	var text uint64
	if err := s.rodb.QueryRowContext(ctx, "SELECT done, text FROM inventory_mark WHERE id = 1").Scan(&u.After, &text); err != nil {
		return u, mapError(err)
	}
	u.Names = s.parts && s.name != "postgres" && text < u.After
	err = s.each(ctx, func(rows *sql.Rows) error {
		var r certificateRow
		err := rows.Scan(r.fields()...)
		u.Certificates = append(u.Certificates, r.stored())
		return err
	}, certificateColumns+"WHERE c.done > ? ORDER BY c.done LIMIT ?", int64(u.After), limit)
	return u, err
}

// Newest implements [ca.InventoryRows].
func (s *InventoryReader) Newest(ctx context.Context, before, after uint64, limit int) ([]ca.StoredCertificate, error) {
	return s.CA().stored(s.CA().certificates(ctx).Where("certificate.done < ? AND certificate.done > ?", upTo(int64(before)), int64(after)).
		Order("certificate.done DESC").Limit(limit))
}

func upTo(before int64) int64 {
	if before == 0 {
		return math.MaxInt64
	}
	return before
}

// readResults reads what a search has found, newest first; those of other CAs come last.
func (s *InventoryReader) readResults(ctx context.Context, places []int64) (out []ca.StoredCertificate, err error) {
	here := len(places)
	for here > 0 && places[here-1] < 0 {
		here--
	}
	if here > 0 {
		in := inList(places[:here])
		if err := s.each(ctx, func(rows *sql.Rows) error {
			var r certificateRow
			err := rows.Scan(r.fields()...)
			out = append(out, r.stored())
			return err
		}, certificateColumns+"WHERE c.done IN "+in.sql+" ORDER BY c.done DESC", in.args...); err != nil {
			return nil, err
		}
	}
	if places = places[here:]; len(places) == 0 {
		return out, nil
	}
	in := inList(places)
	foreign, err := s.CA().foreign(ctx, "i.done IN "+in.sql+" ORDER BY i.done DESC", in.args...)
	return append(out, foreign...), err
}

// Renewal implements [ca.InventoryRows].
func (s *InventoryReader) Renewal(ctx context.Context, done uint64) (out ca.Renewal, err error) {
	err = s.each(ctx, func(r *sql.Rows) error {
		var at int64
		var serial []byte
		if err := r.Scan(&at, &serial); err != nil {
			return err
		}
		if uint64(at) < done {
			out.Renews = hex.EncodeToString(serial)
		} else {
			out.RenewedBy = hex.EncodeToString(serial)
		}
		return nil
	},
		`SELECT b.done, b.serial FROM inventory i JOIN inventory b ON b.done = i.successor OR b.done = (SELECT max(x.done)
			FROM inventory x WHERE x.chain = i.chain AND x.done < i.done) WHERE i.done = ?`, int64(done))
	return out, err
}

// Expiry implements [ca.InventoryRows].
func (s *InventoryReader) Expiry(ctx context.Context, from, until time.Time) (out []ca.ExpiryCount, err error) {
	err = s.each(ctx, func(r *sql.Rows) error {
		var e ca.ExpiryCount
		var day int64
		if err := r.Scan(&day, &e.Issuer, &e.Profile, &e.Certificates, &e.Renewed); err != nil {
			return err
		}
		e.Day = time.Unix(day*secondsOfDay, 0).UTC()
		out = append(out, e)
		return nil
	}, `SELECT e.day, i.name, e.profile, e.number, e.renewed FROM expiry e JOIN issuer i ON i.spki_hash = e.issuer
		WHERE e.day >= ? AND e.day < ? AND e.number > 0 ORDER BY e.day, i.name, e.profile`,
		from.Unix()/secondsOfDay, until.Unix()/secondsOfDay)
	return out, err
}

const secondsOfDay = 24 * 60 * 60

// prefixEnd returns the first byte string after all that begin with b; nil: there is none.
func prefixEnd(b []byte) []byte {
	for len(b) > 0 && b[len(b)-1] == 0xff { // bytes.TrimRight would read them as UTF-8
		b = b[:len(b)-1]
	}
	if len(b) == 0 {
		return nil
	}
	b = bytes.Clone(b)
	b[len(b)-1]++
	return b
}

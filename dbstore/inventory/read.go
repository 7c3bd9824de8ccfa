package inventory

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/hex"
	"slices"
	"time"

	"chancery/ca"
	"chancery/dbstore"
)

// InventoryMark implements [ca.InventoryRows].
func (s *Reader) InventoryMark(ctx context.Context) (mark uint64, err error) {
	err = s.db.QueryRow(ctx, "SELECT done FROM inventory_mark WHERE id = 1").Scan(&mark)
	return mark, dbstore.MapError(err)
}

// NotInInventory implements [ca.InventoryRows].
func (s *Reader) NotInInventory(ctx context.Context, limit int) (u ca.Unlisted, err error) {
	var text uint64
	if err := s.db.QueryRow(ctx, "SELECT done, text FROM inventory_mark WHERE id = 1").Scan(&u.After, &text); err != nil {
		return u, dbstore.MapError(err)
	}
	u.Names = s.db.HasTextIndex() && !s.db.Postgres() && text < u.After
	u.Certificates, err = s.certs.Above(ctx, u.After, limit)
	return u, err
}

// Newest implements [ca.InventoryRows].
func (s *Reader) Newest(ctx context.Context, before, after uint64, limit int) ([]ca.StoredCertificate, error) {
	return s.certs.Between(ctx, before, after, limit)
}

// readResults reads what a search has found, newest first; certificates of other CAs come last.
func (s *Reader) readResults(ctx context.Context, places []int64) (out []ca.StoredCertificate, err error) {
	here := len(places)
	for here > 0 && places[here-1] < 0 {
		here--
	}

	if here > 0 {
		in := inList(places[:here])
		out, err = s.certs.Matching(ctx, "c.done IN "+in.sql+" ORDER BY c.done DESC", in.args...)
		if err != nil {
			return nil, err
		}
	}

	if places = places[here:]; len(places) == 0 {
		return out, nil
	}

	in := inList(places)
	foreign, err := s.certs.ForeignMatching(ctx, "i.done IN "+in.sql+" ORDER BY i.done DESC", in.args...)
	return append(out, foreign...), err
}

// Renewal implements [ca.InventoryRows].
func (s *Reader) Renewal(ctx context.Context, done uint64) (out ca.Renewal, err error) {
	err = s.db.Each(ctx, func(r *sql.Rows) error {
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
func (s *Reader) Expiry(ctx context.Context, from, until time.Time) ([]ca.ExpiryCount, error) {
	counts, err := s.wholeDays(ctx, from, until)
	if err != nil || !isExactFrom(counts, from) {
		return counts, err
	}
	return s.withoutEndedBefore(ctx, counts, from)
}

// wholeDays reads the daily totals, which include all of the first day.
func (s *Reader) wholeDays(ctx context.Context, from, until time.Time) (out []ca.ExpiryCount, err error) {
	err = s.db.Each(ctx, func(r *sql.Rows) error {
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

// maxOfFirstDay bounds the rows that are read to begin a count within a day. Pages ask for such counts every few seconds.
const maxOfFirstDay = 10_000

// isExactFrom reports whether the first day of some counts has so few certificates that they can be counted from a time of day.
func isExactFrom(counts []ca.ExpiryCount, from time.Time) bool {
	ofFirstDay := 0
	for _, e := range counts {
		if !e.Day.After(from) {
			ofFirstDay += e.Certificates
		}
	}
	return ofFirstDay <= maxOfFirstDay
}

// withoutEndedBefore takes the certificates that end before a time out of the counts of its day.
func (s *Reader) withoutEndedBefore(ctx context.Context, counts []ca.ExpiryCount, from time.Time) ([]ca.ExpiryCount, error) {
	midnight := from.Truncate(secondsOfDay * time.Second)
	err := s.db.Each(ctx, func(r *sql.Rows) error {
		var ended ca.ExpiryCount
		if err := r.Scan(&ended.Issuer, &ended.Profile, &ended.Certificates, &ended.Renewed); err != nil {
			return err
		}

		for i, e := range counts {
			if e.Day.Equal(midnight) && e.Issuer == ended.Issuer && e.Profile == ended.Profile {
				counts[i].Certificates -= ended.Certificates
				counts[i].Renewed -= ended.Renewed
			}
		}
		return nil
	}, `SELECT i.name, c.profile, count(*), count(c.successor) FROM inventory c JOIN issuer i ON i.spki_hash = c.issuer
		WHERE c.not_after >= ? AND c.not_after < ? AND c.revoked IS NULL GROUP BY i.name, c.profile`, midnight.Unix(), from.Unix())
	if err != nil {
		return nil, err
	}

	return slices.DeleteFunc(counts, func(e ca.ExpiryCount) bool { return e.Certificates <= 0 }), nil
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

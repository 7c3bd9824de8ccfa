package certificates

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/responder"
	"chancery/dbstore"
)

// SerialState implements [ca.CertificateRows]. The revocation is read last, so that "good" was true at that moment.
func (s *Reader) SerialState(ctx context.Context, issuer [32]byte, serial []byte) (out ca.SerialState, err error) {
	c, err := s.findRow(ctx, issuer, serial)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return out, err
	}
	if err == nil {
		out = ca.SerialState{Issued: true, Ends: c.NotAfter}
	}

	var revoked revocationColumns
	err = s.db.Protected().One(ctx, []any{&revoked.reason, &revoked.at, &revoked.since, &out.Shard},
		"SELECT reason, revoked_at, compromised_at, shard FROM revocation WHERE issuer = ? AND serial = ?", issuer[:], serial)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return ca.SerialState{}, err
	}

	out.Revoked = revoked.revocation()
	return out, nil
}

// beginOCSP starts a batch. An issuer's first batch creates its row.
func beginOCSP(t *dbstore.Tx, p responder.BeginBatch) error {
	// A lease of ten times the length comes from a clock that had run ahead.
	return t.CAS(
		"INSERT INTO ocsp_batch (issuer, mark, until) VALUES (?, 0, ?) ON CONFLICT (issuer) DO UPDATE SET until = excluded.until WHERE "+
			"ocsp_batch.until <= ? OR ocsp_batch.until > ?",
		p.Issuer[:], p.Until.Unix(), p.Now.Unix(), p.Now.Add(10*p.Until.Sub(p.Now)).Unix())
}

// putOCSP stores the responses of a batch, except for certificates revoked in the meantime.
func putOCSP(t *dbstore.Tx, p responder.PutBatch) error {
	this, next, renew := p.ThisUpdate.Unix(), p.NextUpdate.Unix(), p.Renew.Unix()
	for _, a := range p.Answers {
		// The database must not even see such a response: anyone could staple it.
		revoked, err := IsRevoked(t, p.Issuer, a.Serial)
		if err != nil {
			return err
		}
		if revoked {
			continue
		}

		err = t.Put(`INSERT INTO ocsp_answer (issuer, serial, this_update, next_update, renew, der)
			SELECT issuer, serial, COALESCE(?, done), COALESCE(?, done), COALESCE(?, done), COALESCE(?, der) FROM certificate AS c
			WHERE issuer = ? AND serial = ?
			ON CONFLICT (issuer, serial) DO UPDATE SET this_update = excluded.this_update, next_update = excluded.next_update, renew =
			excluded.renew, der = excluded.der`,
			this, next, renew, a.DER, p.Issuer[:], a.Serial)
		if err != nil {
			return err
		}
	}

	_, err := t.Exec("UPDATE ocsp_batch SET until = 0, mark = CASE WHEN mark < ? THEN ? ELSE mark END WHERE issuer = ?",
		int64(p.Mark), int64(p.Mark), p.Issuer[:])
	return err
}

func dropOCSP(t *dbstore.Tx, p responder.Drop) error {
	for _, serial := range p.Serials {
		if err := t.Put("DELETE FROM ocsp_answer WHERE issuer = ? AND serial = ?", p.Issuer[:], serial); err != nil {
			return err
		}
	}
	return nil
}

// farAhead is longer than any answer is valid.
const farAhead = 11 * 24 * time.Hour

// OCSPDue implements [responder.Storage].
func (s *Reader) OCSPDue(ctx context.Context, issuer [32]byte, after uint64, now time.Time, limit int) (due responder.Due, err error) {
	err = s.db.QueryRow(ctx, "SELECT COALESCE(max(mark), 0) FROM ocsp_batch WHERE issuer = ?", issuer[:]).Scan(&due.Mark)
	if err != nil {
		return due, dbstore.MapError(err)
	}
	due.Mark = max(due.Mark, after)

	// A response says "good", so only an authentic certificate and the protected revocations can make one due.
	isGood := func(c *ca.StoredCertificate) bool {
		return c.Issuer == issuer && c.NotAfter.Unix() > now.Unix() && c.Revoked == nil
	}

	// Renew the responses that are due, or else the responses made by a clock that had run far ahead.
	serials, err := s.answersToRenew(ctx, issuer, "<=", now, limit)
	if err == nil && len(serials) == 0 {
		serials, err = s.answersToRenew(ctx, issuer, ">", now.Add(farAhead), limit)
	}
	if err != nil {
		return due, err
	}

	if len(serials) > 0 {
		found, _, err := s.BySerials(ctx, [][32]byte{issuer}, serials)
		if err != nil {
			return due, err
		}

		good := map[string]bool{}
		for i, c := range found {
			good[string(c.Serial)] = isGood(&found[i])
		}
		for _, serial := range serials {
			if good[string(serial)] {
				due.Serials = append(due.Serials, serial)
			} else {
				due.Over = append(due.Over, serial)
			}
		}
		return due, nil
	}

	// All issuers' certificates are scanned, so that the mark advances whichever issuer is active.
	found, err := s.Above(ctx, due.Mark, limit)
	for i, c := range found {
		due.Mark = c.Done
		if isGood(&found[i]) {
			due.Serials = append(due.Serials, c.Serial)
		}
	}
	return due, err
}

// answersToRenew returns the serials of the responses whose time for renewal compares to at in the given way, earliest first.
func (s *Reader) answersToRenew(
	ctx context.Context, issuer [32]byte, comparison string, at time.Time, limit int,
) (serials [][]byte, err error) {
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		serials = append(serials, nil)
		return rows.Scan(&serials[len(serials)-1])
	}, "SELECT serial FROM ocsp_answer WHERE issuer = ? AND renew "+comparison+" ? ORDER BY renew LIMIT ?", issuer[:], at.Unix(), limit)
	return serials, err
}

// PresignedOCSP implements [responder.Storage].
func (s *Reader) PresignedOCSP(ctx context.Context, issuer [32]byte, serial []byte) (out responder.Stored, err error) {
	var this, next int64
	err = s.db.QueryRow(ctx, "SELECT this_update, next_update, der FROM ocsp_answer WHERE issuer = ? AND serial = ?",
		issuer[:], serial).Scan(&this, &next, &out.DER)
	out.ThisUpdate, out.NextUpdate = time.Unix(this, 0).UTC(), time.Unix(next, 0).UTC()
	return out, dbstore.MapError(err)
}

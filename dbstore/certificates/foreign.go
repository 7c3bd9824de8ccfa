package dbstore

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
)

// putAdoption stores the extra data of an adopted issuer.
func (w *caWriter) putAdoption(issuer [32]byte, d *ca.Adoption, at *audit.StoredLeaf) error {
	if d == nil {
		return nil
	}
	_, err := w.tx.exec("INSERT INTO issuer_adopted (spki_hash, leaf, above, points) VALUES (?, ?, ?, ?)",
		issuer[:], int64(at.Index), append([]byte{}, bytes.Join(d.Above, nil)...), strings.Join(d.Points, "\n"))
	return err
}

// renewIssuer replaces the certificate of an issuer and keeps the previous one. If another node was faster, it returns
// audit.ErrConflict.
func (w *caWriter) renewIssuer(p ca.PutRenewedIssuer, at *audit.StoredLeaf) error {
	if err := w.tx.cas("UPDATE issuer SET der = ?, parent = ? WHERE spki_hash = ? AND der = ?",
		p.DER, p.Parent, p.Issuer[:], p.Was.DER); err != nil {
		return err
	}
	if err := w.tx.cas("UPDATE issuer_adopted SET leaf = ?, above = ? WHERE spki_hash = ?",
		int64(at.Index), append([]byte{}, bytes.Join(p.Above, nil)...), p.Issuer[:]); err != nil {
		return err
	}
	return w.putCross(p.Issuer, p.Was, int64(at.Index))
}

// putRestoredCross stores the certificates of CAs that share the entry of an issuer. They get places below all entries.
func (w *caWriter) putRestoredCross(p ca.PutRestoredIssuer, at *audit.StoredLeaf) error {
	for n, s := range p.Subordinates {
		s.Issuer = p.SPKI
		if err := w.putSubordinate(s, firstForeign+int64(at.Index)<<16+int64(n)); err != nil {
			return err
		}
	}
	for n, c := range p.Cross {
		if err := w.putCross(p.SPKI, c, firstForeign+int64(at.Index)<<16+int64(n)); err != nil {
			return err
		}
	}
	return nil
}

func (w *caWriter) putCross(of [32]byte, c ca.CrossCertificate, place int64) error {
	_, err := w.tx.exec("INSERT INTO issuer_cross (spki_hash, signed_by, der, leaf, above) VALUES (?, ?, ?, ?, ?)",
		of[:], c.By, c.DER, place, bytes.Join(c.Above, nil))
	return err
}

// certificatesIn parses concatenated certificates.
func certificatesIn(ders []byte) (out [][]byte, err error) {
	certs, err := certfile.ParseAll(ders)
	if err != nil {
		return nil, fmt.Errorf("%w: certificates above an issuer: %w", audit.ErrTampered, err)
	}
	for _, c := range certs {
		out = append(out, c.Raw)
	}
	return out, nil
}

// firstForeign is the first position for certificates from other CAs. Later ones come above it, so that they are found first.
const firstForeign = -1 << 62

// putForeign stores certificates that another CA issued, and makes them searchable. One that is known is unchanged, unless
// only its serial was known.
func (w *caWriter) putForeign(p ca.PutForeign) error {
	var last sql.NullInt64
	if err := w.tx.row([]any{&last}, "SELECT max(done) FROM inventory WHERE done < 0"); err != nil {
		return err
	}
	if !last.Valid {
		last.Int64 = firstForeign
	}
	next := last.Int64 + 1
	var rows []ca.InventoryRow
	listed := map[string]bool{}
	for i, c := range p.Certificates {
		n, err := w.tx.exec(`INSERT INTO foreign_certificate (issuer, serial, not_after, der) VALUES (?, ?, ?, ?)
			ON CONFLICT (issuer, serial) DO UPDATE SET not_after = excluded.not_after, der = excluded.der
			WHERE foreign_certificate.der IS NULL AND excluded.der IS NOT NULL`,
			p.Issuer[:], c.Serial, c.NotAfter.Unix(), c.DER)
		if err != nil {
			return err
		}
		var place int64
		err = w.tx.row([]any{&place}, "SELECT done FROM inventory WHERE done < 0 AND serial = ? AND issuer = ?", c.Serial, p.Issuer[:])
		switch {
		case err != nil && !errors.Is(err, audit.ErrNotFound):
			return err
		case err == nil && n == 0 || listed[string(c.Serial)]:
			continue
		case err == nil: // its names are known from now on
			if err := w.unlist(place); err != nil {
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
	if err := w.insertInventory(rows); err != nil || !w.tx.s.parts {
		return err
	}
	if w.tx.s.name != "postgres" {
		return w.indexText(last.Int64, next-1)
	}
	all := postings{}
	for _, r := range rows {
		all.add(int64(r.Done), r.CN+" "+r.Names)
	}
	query, args := all.put()
	_, err := w.tx.exec(query, args...)
	return err
}

// unlist removes a certificate from the inventory. Like a revoked one, it no longer counts.
func (w *caWriter) unlist(place int64) error {
	if _, err := w.tx.exec("UPDATE inventory SET revoked = 0 WHERE done = ? AND revoked IS NULL", place); err != nil {
		return err
	}
	_, err := w.tx.exec("DELETE FROM inventory WHERE done = ?", place)
	return err
}

// carryRevocation stores a revocation of what was issued elsewhere.
func (w *caWriter) carryRevocation(p ca.CarryRevocation, at *audit.StoredLeaf) error {
	if p.Foreign {
		var here int
		if err := w.tx.row([]any{&here}, "SELECT count(*) FROM serial WHERE issuer = ? AND serial = ?", p.Issuer[:], p.Serial); err != nil {
			return err
		}
		if here > 0 {
			return fmt.Errorf("%w: serial %x was assigned here", audit.ErrConflict, p.Serial)
		}
	}
	return w.putRevocation(ca.RevokeSerial{Issuer: p.Issuer, Serial: p.Serial, Reason: p.Reason, At: p.At}, p.NotAfter.Unix(),
		int64(p.Shard), at)
}

// adoptions reads the extra data of adopted issuers.
func (s *CAReader) adoptions(ctx context.Context, issuers []ca.IssuerRecord) error {
	return s.each(ctx, func(r *sql.Rows) error {
		var of, above []byte
		var points string
		if err := r.Scan(&of, &above, &points); err != nil {
			return err
		}
		ders, err := certificatesIn(above)
		if err != nil {
			return err
		}
		d := &ca.Adoption{Above: ders, Points: strings.Fields(points)}
		for i := range issuers {
			if bytes.Equal(issuers[i].SPKI[:], of) {
				issuers[i].Adoption = d
			}
		}
		return nil
	}, "SELECT spki_hash, above, points FROM issuer_adopted")
}

// Foreign implements [ca.CertificateRows].
func (s *CAReader) Foreign(ctx context.Context, issuer [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	found, err := s.foreign(ctx, "f.issuer = ? AND f.serial = ?", issuer[:], serial)
	if err == nil && len(found) == 0 {
		err = audit.ErrNotFound
	}
	if err != nil {
		return nil, err
	}
	return &found[0], nil
}

// foreign reads certificates that other CAs issued; where is over foreign_certificate f,
// inventory i and revocation r.
func (s *CAReader) foreign(ctx context.Context, where string, args ...any) (out []ca.StoredCertificate, err error) {
	err = s.each(ctx, func(r *sql.Rows) error {
		var c ca.StoredCertificate
		var issuer []byte
		var end int64
		var place, reason, at sql.NullInt64
		if err := r.Scan(&issuer, &c.Serial, &end, &c.DER, &place, &reason, &at); err != nil {
			return err
		}
		c.Issuer, c.NotAfter, c.Place = hash32(issuer), time.Unix(end, 0).UTC(), place.Int64
		if reason.Valid {
			c.Revoked = &ca.Revocation{Reason: ca.Reason(reason.Int64), At: time.Unix(at.Int64, 0).UTC()}
		}
		out = append(out, c)
		return nil
	}, `SELECT f.issuer, f.serial, f.not_after, f.der, i.done, r.reason, r.revoked_at FROM foreign_certificate f
		LEFT JOIN inventory i ON i.done < 0 AND i.serial = f.serial AND i.issuer = f.issuer
		LEFT JOIN revocation r ON r.issuer = f.issuer AND r.serial = f.serial WHERE `+where, args...)
	return out, err
}

// ForeignRevocations implements [ca.IssuerRows].
func (s *CAReader) ForeignRevocations(ctx context.Context, issuer [32]byte) (n int, err error) {
	err = s.rodb.QueryRowContext(ctx,
		"SELECT count(*) FROM foreign_certificate f JOIN revocation r ON r.issuer = f.issuer AND r.serial = f.serial WHERE f.issuer = ?",
		issuer[:]).Scan(&n)
	return n, mapError(err)
}

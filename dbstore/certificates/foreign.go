package certificates

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/dbstore/internal/tagged"
	"chancery/internal/certfile"
)

// putAdoption stores the extra data of an adopted issuer.
func putAdoption(t *dbstore.Tx, issuer [32]byte, d *ca.Adoption, at *audit.StoredLeaf) error {
	if d == nil {
		return nil
	}
	_, err := t.Exec("INSERT INTO issuer_adopted (spki_hash, leaf, above, points) VALUES (?, ?, ?, ?)",
		issuer[:], int64(at.Index), append([]byte{}, bytes.Join(d.Above, nil)...), strings.Join(d.Points, "\n"))
	return err
}

// renewIssuer replaces the certificate of an issuer and keeps the previous one. If another node was faster, it returns
// audit.ErrConflict.
func renewIssuer(t *dbstore.Tx, p ca.PutRenewedIssuer, at *audit.StoredLeaf) error {
	if err := t.CAS("UPDATE issuer SET der = ?, parent = ? WHERE spki_hash = ? AND der = ?",
		p.DER, p.Parent, p.Issuer[:], p.Was.DER); err != nil {
		return err
	}
	if err := t.CAS("UPDATE issuer_adopted SET leaf = ?, above = ? WHERE spki_hash = ?",
		int64(at.Index), append([]byte{}, bytes.Join(p.Above, nil)...), p.Issuer[:]); err != nil {
		return err
	}
	if err := putCross(t, p.Issuer, p.Was, int64(at.Index)); err != nil {
		return err
	}
	return putRestoredCross(t, ca.PutRestoredIssuer{SPKI: p.Issuer, Cross: p.Cross}, at)
}

// putRestoredCross stores the certificates of CAs that share the entry of an issuer. They get places below all entries.
func putRestoredCross(t *dbstore.Tx, p ca.PutRestoredIssuer, at *audit.StoredLeaf) error {
	for n, s := range p.Subordinates {
		s.Issuer = p.SPKI
		if err := putSubordinate(t, s, FirstForeign+int64(at.Index)<<16+int64(n)); err != nil {
			return err
		}
	}

	for n, c := range p.Cross {
		if err := putCross(t, p.SPKI, c, FirstForeign+int64(at.Index)<<16+int64(n)); err != nil {
			return err
		}
	}

	return nil
}

func putCross(t *dbstore.Tx, of [32]byte, c ca.CrossCertificate, place int64) error {
	_, err := t.Exec("INSERT INTO issuer_cross (spki_hash, signed_by, der, leaf, above) VALUES (?, ?, ?, ?, ?)",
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

// FirstForeign is the first position for certificates from other CAs. Later certificates come above it, so that they are found first.
const FirstForeign = -1 << 62

// carryRevocation stores a revocation of what was issued elsewhere.
func carryRevocation(t *dbstore.Tx, p ca.CarryRevocation, at *audit.StoredLeaf) error {
	if p.Foreign {
		var here int
		if err := t.Row([]any{&here}, "SELECT count(*) FROM serial WHERE issuer = ? AND serial = ?", p.Issuer[:], p.Serial); err != nil {
			return err
		}
		if here > 0 {
			return fmt.Errorf("%w: serial %x was assigned here", audit.ErrConflict, p.Serial)
		}
	}

	row := ca.RevokeSerial{Issuer: p.Issuer, Serial: p.Serial, Reason: p.Reason, At: p.At, Since: p.Since, ListedUntil: p.ListedUntil}
	return putRevocation(t, row, p.NotAfter.Unix(), int64(p.Shard), parseOrNil(p.DER), at)
}

// adoptions reads the extra data of adopted issuers.
func adoptions(ctx context.Context, db *dbstore.DB, issuers []ca.IssuerRecord) error {
	return db.Each(ctx, func(r *sql.Rows) error {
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
func (s *Reader) Foreign(ctx context.Context, issuer [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	found, err := s.ForeignMatching(ctx, "f.issuer = ? AND f.serial = ?", issuer[:], serial)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 || !hasSerial(&found[0], issuer, serial) {
		return nil, audit.ErrNotFound
	}
	return &found[0], nil
}

// PutForeign stores a certificate that another CA issued, and reports whether it was new. A known certificate is unchanged, unless only its
// serial was known.
func PutForeign(t *dbstore.Tx, issuer [32]byte, c ca.ForeignCertificate) (changed bool, err error) {
	values := []any{issuer[:], c.Serial, c.NotAfter.Unix(), c.DER}
	n, err := t.Exec(`INSERT INTO foreign_certificate (issuer, serial, not_after, der, tag) VALUES (?, ?, ?, ?, ?)
		ON CONFLICT (issuer, serial) DO UPDATE SET not_after = excluded.not_after, der = excluded.der, tag = excluded.tag
		WHERE foreign_certificate.der IS NULL AND excluded.der IS NOT NULL`,
		append(values, foreignTable.Tag(t.RowKey(), values...))...)
	return n > 0, err
}

// ForeignMatching reads authentic certificates that other CAs issued; where is over foreign_certificate f and inventory i.
func (s *Reader) ForeignMatching(ctx context.Context, where string, args ...any) ([]ca.StoredCertificate, error) {
	p, err := s.readForeignPage(ctx, where, args...)
	return p.certs, err
}

func (s *Reader) readForeignPage(ctx context.Context, where string, args ...any) (p page, err error) {
	key := s.db.RowKey()
	err = s.db.Each(ctx, func(r *sql.Rows) error {
		var c ca.StoredCertificate
		var issuer, tag []byte
		var end int64
		if err := r.Scan(&issuer, &c.Serial, &end, &c.DER, &c.Place, &tag); err != nil {
			return err
		}
		c.Issuer = column.Hash32(issuer)
		c.NotAfter = time.Unix(end, 0).UTC()

		p.read++
		p.last = c.Place
		if foreignTable.Authentic(key, tag, issuer, c.Serial, end, c.DER) {
			p.certs = append(p.certs, c)
		}
		return nil
	}, "SELECT f.issuer, f.serial, f.not_after, f.der, COALESCE(i.done, 0), "+tagged.Column(key, "f.tag")+` FROM foreign_certificate f
		LEFT JOIN inventory i ON i.done < 0 AND i.serial = f.serial AND i.issuer = f.issuer WHERE `+where, args...)
	if err != nil {
		return page{}, err
	}

	if len(p.certs) < p.read {
		s.noteForged(foreignTable)
	}
	return p, s.addRevocations(ctx, p.certs)
}

// ForeignRevocations implements [ca.IssuerRows].
func (s *Reader) ForeignRevocations(ctx context.Context, issuer [32]byte) (n int, err error) {
	err = s.db.Protected().One(ctx, []any{&n}, "SELECT count(*) FROM revocation WHERE issuer = ?", issuer[:])
	return n, err
}

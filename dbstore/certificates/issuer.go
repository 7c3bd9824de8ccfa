package certificates

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
)

func putPendingIssuer(t *dbstore.Tx, p ca.PutPendingIssuer, at *audit.StoredLeaf) error {
	_, err := t.Exec(
		"INSERT INTO issuer_pending (intent, name, key_name, parent, profile, requester, tbs) VALUES (?, ?, ?, ?, ?, ?, ?)",
		int64(at.Index), p.Name, p.KeyName, p.Parent, p.Profile, p.Requester, p.TBS)
	return err
}

func putCrossCertificate(t *dbstore.Tx, p ca.PutCrossCertificate, at *audit.StoredLeaf) error {
	return putCross(t, p.Of, ca.CrossCertificate{By: p.By, DER: p.DER}, int64(at.Index))
}

type issuerRow struct {
	Name      string `gorm:"primaryKey"`
	SpkiHash  []byte
	KeyName   string
	Parent    string
	Der       []byte
	CrlNumber int64
}

func (issuerRow) TableName() string { return "issuer" }

// Issuers implements [ca.IssuerRows].
func (s *Reader) Issuers(ctx context.Context) (out []ca.IssuerRecord, err error) {
	err = s.db.Protected().Read(ctx, func(rows *dbstore.DB, _ uint64) error {
		out, err = readIssuers(ctx, rows)
		return err
	})
	return out, err
}

func readIssuers(ctx context.Context, db *dbstore.DB) ([]ca.IssuerRecord, error) {
	var rows []issuerRow
	if err := db.ORM(ctx).Order("name").Find(&rows).Error; err != nil {
		return nil, dbstore.MapError(err)
	}

	out := make([]ca.IssuerRecord, len(rows))
	for i, r := range rows {
		out[i] = ca.IssuerRecord{Name: r.Name, KeyName: r.KeyName, Parent: r.Parent, DER: r.Der, CRLNumber: uint64(r.CrlNumber)}
		copy(out[i].SPKI[:], r.SpkiHash)
	}

	err := db.Each(ctx, func(r *sql.Rows) error {
		var of, above []byte
		var c ca.CrossCertificate
		err := r.Scan(&of, &c.By, &c.DER, &above)
		if err == nil {
			c.Above, err = certificatesIn(above)
		}
		if err != nil {
			return err
		}

		for i := range out {
			if string(out[i].SPKI[:]) == string(of) {
				out[i].Cross = append(out[i].Cross, c)
			}
		}

		return nil
	}, "SELECT spki_hash, signed_by, der, above FROM issuer_cross ORDER BY leaf")

	if err == nil {
		err = adoptions(ctx, db, out)
	}
	if err == nil {
		err = subordinates(ctx, db, out)
	}
	return out, err
}

// subordinates gives each issuer the certificates of CAs whose keys are elsewhere.
func subordinates(ctx context.Context, db *dbstore.DB, issuers []ca.IssuerRecord) error {
	return db.Each(ctx, func(r *sql.Rows) error {
		var by []byte
		var row ca.PutSubordinate
		if err := r.Scan(&by, &row.Name, &row.DER); err != nil {
			return err
		}
		copy(row.Issuer[:], by)

		for i := range issuers {
			if issuers[i].SPKI == row.Issuer {
				issuers[i].Subordinates = append(issuers[i].Subordinates, row)
			}
		}

		return nil
	}, "SELECT issuer, name, der FROM subordinate ORDER BY leaf")
}

func putSubordinate(t *dbstore.Tx, p ca.PutSubordinate, place int64) error {
	_, err := t.Exec("INSERT INTO subordinate (leaf, issuer, name, der) VALUES (?, ?, ?, ?)", place, p.Issuer[:], p.Name, p.DER)
	return err
}

// PendingIssuers implements [ca.Storage].
func (s *Reader) PendingIssuers(ctx context.Context) (out []ca.PendingIssuer, err error) {
	open, err := s.db.Numbers(ctx, "SELECT idx FROM ledger_open")
	if err != nil {
		return nil, err
	}

	err = s.db.Protected().Each(ctx, func(r *sql.Rows) error {
		var p ca.PendingIssuer
		err := r.Scan(&p.Intent, &p.Name, &p.KeyName, &p.Parent, &p.Profile, &p.Requester, &p.TBS)
		if slices.Contains(open, p.Intent) {
			out = append(out, p)
		}
		return err
	}, "SELECT intent, name, key_name, parent, profile, requester, tbs FROM issuer_pending ORDER BY intent")
	return out, err
}

// putIssuer stores an issuer with its first shard, whose CRL is due at once.
func putIssuer(t *dbstore.Tx, p ca.PutIssuer, number uint64, this, until time.Time) error {
	_, err := t.Exec("INSERT INTO issuer (name, spki_hash, key_name, parent, der, crl_number) VALUES (?, ?, ?, ?, ?, ?)",
		p.Name, p.SPKI[:], p.KeyName, p.Parent, p.DER, int64(number))
	if err != nil {
		return err
	}
	return putShard(t, p.SPKI, 0, this, until)
}

// createIssuer stores a new issuer in the place of its pending row.
func createIssuer(t *dbstore.Tx, p ca.PutIssuer) error {
	if _, err := t.Exec("DELETE FROM issuer_pending WHERE name = ?", p.Name); err != nil {
		return err
	}
	return putIssuer(t, p, 0, time.Unix(0, 0), time.Unix(0, 0))
}

// restoreIssuer stores an issuer that was in use elsewhere, with its shards and its other certificates.
func restoreIssuer(t *dbstore.Tx, p ca.PutRestoredIssuer, at *audit.StoredLeaf) error {
	if err := putIssuer(t, p.PutIssuer, p.CRLNumber, p.CRLThis, p.Until); err != nil {
		return err
	}
	for _, shard := range p.Shards {
		if err := putShard(t, p.SPKI, shard, p.CRLThis, p.Until); err != nil {
			return err
		}
	}

	if err := putAdoption(t, p.SPKI, p.Adoption, at); err != nil {
		return err
	}
	return putRestoredCross(t, p, at)
}

func certifySubordinate(t *dbstore.Tx, p ca.PutSubordinate, at *audit.StoredLeaf) error {
	return putSubordinate(t, p, int64(at.Index))
}

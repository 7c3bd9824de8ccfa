package certificates

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"database/sql"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/dbstore/internal/column"
	"chancery/dbstore/internal/evidence"
	"chancery/internal/certfile"
)

// Artefacts implements [integrity.CertificateReader].
func (s *Reader) Artefacts(ctx context.Context, from, to uint64, fn func(integrity.Artefact) error) error {
	return s.db.Each(ctx, func(rows *sql.Rows) error {
		var r certificateRow
		if err := rows.Scan(&r.Done, &r.Intent, &r.Issuer, &r.Serial, &r.Requester, &r.Names, &r.NotBefore, &r.NotAfter, &r.SpkiHash,
			&r.Der, &r.Shard); err != nil {
			return err
		}

		a := integrity.Artefact{
			Done:      uint64(r.Done),
			Intent:    uint64(r.Intent),
			Serial:    r.Serial,
			Shard:     uint64(r.Shard),
			Requester: r.Requester,
			Hash:      sha256.Sum256(r.Der),
			Odd:       "der",
		}

		copy(a.Issuer[:], r.Issuer)
		if c, err := certfile.Parse(r.Der); err == nil {
			a.TBS, a.CA, a.Odd = sha256.Sum256(c.RawTBSCertificate), c.IsCA, oddColumn(r, c)
			a.Brief, a.NotAfter = integrity.IsBriefCA(c), c.NotAfter
		}

		return fn(a)
	},
		"SELECT done, intent, issuer, serial, requester, names, not_before, not_after, spki_hash, der, shard FROM certificate WHERE done "+
			">= ? AND done < ? ORDER BY done", int64(from), int64(to))
}

// oddColumn names a column that disagrees with the certificate, or "".
func oddColumn(r certificateRow, c *x509.Certificate) string {
	spki := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	switch {
	case r.NotBefore != c.NotBefore.Unix():
		return "not_before"
	case r.NotAfter != c.NotAfter.Unix():
		return "not_after"
	case string(r.SpkiHash) != string(spki[:]):
		return "spki_hash"
	case uint64(r.Shard) != audit.ShardOf(c):
		return "shard"
	case !column.NamesAgree(r.Names, c):
		return "names"
	}

	return ""
}

// SerialRows implements [integrity.CertificateReader].
func (s *Reader) SerialRows(ctx context.Context, fn func(integrity.SerialRow) error) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		var row integrity.SerialRow
		var issuer []byte
		var stored evidence.Stored
		if err := r.Scan(&issuer, &row.Serial, &row.Intent, &row.Shard, &stored.Column, &stored.Ending); err != nil {
			return err
		}

		row.Evidence, _ = stored.Record() // the verifier compares it with the intent
		row.Issuer = column.Hash32(issuer)
		return fn(row)
	}, "SELECT issuer, serial, intent, shard, "+evidence.Columns(s.db)+" FROM serial")
}

// IssuerRows implements [integrity.CertificateReader].
func (s *Reader) IssuerRows(ctx context.Context, fn func(integrity.IssuerRow) error) error {
	recs, err := readIssuers(ctx, s.db)
	for _, r := range recs {
		row := integrity.IssuerRow{Name: r.Name, SPKI: r.SPKI, DER: r.DER, CRLNumber: r.CRLNumber}
		if r.Adoption != nil {
			row.Above = bytes.Join(r.Adoption.Above, nil)
		}
		if err := fn(row); err != nil {
			return err
		}
	}

	return err
}

// Beyond implements [integrity.LedgerReader].
func (s *Reader) Beyond(ctx context.Context, size uint64) (n int, table string, err error) {
	for _, rows := range []struct{ table, beyond string }{
		{"ledger_leaf", "idx >= ? OR idx < 0"},
		{"ledger_tile", "n < 0 OR level < 0 OR level > 6 OR ((n + 1) << (8 * (level + 1))) > ?"},
		{"revocation", "leaf >= ? OR leaf < 0"},
		{"hold_released", "leaf >= ? OR leaf < 0"},
		{"blocked_key", "leaf >= ? OR leaf < 0"},
	} {
		if err := s.db.One(ctx, []any{&n}, "SELECT count(*) FROM "+rows.table+" WHERE "+rows.beyond, int64(size)); err != nil {
			return 0, "", err
		}
		if n > 0 {
			return n, rows.table, nil
		}
	}
	return 0, "", nil
}

// Unreserved implements [integrity.RangeReader].
func (s *Reader) Unreserved(ctx context.Context, from, to uint64, fn func(done uint64, serial []byte) error) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		var done int64
		var serial []byte
		if err := r.Scan(&done, &serial); err != nil {
			return err
		}
		return fn(uint64(done), serial)
	}, `SELECT c.done, c.serial FROM certificate c LEFT JOIN serial s ON s.issuer = c.issuer AND s.serial = c.serial
		WHERE c.done >= ? AND c.done < ? AND (s.intent IS NULL OR s.intent <> c.intent OR s.shard <> c.shard) ORDER BY c.done`,
		int64(from), int64(to))
}

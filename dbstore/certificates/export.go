package certificates

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore/internal/column"
	"chancery/dbstore/internal/evidence"
)

// ExportOrphans calls fn for each intent to sign a certificate that was closed as an orphan below size, with the expiry of
// that certificate in seconds since 1970.
func (s *Reader) ExportOrphans(ctx context.Context, size uint64, fn func(intent uint64, notAfter int64) error) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		var intent, notAfter int64
		if err := r.Scan(&intent, &notAfter); err != nil {
			return err
		}
		return fn(uint64(intent), notAfter)
	},
		"SELECT s.intent, s.not_after FROM serial s JOIN ledger_leaf l ON l.closes = s.intent WHERE l.kind = ? AND l.idx "+
			"< ? ORDER BY s.intent", int(audit.KindOrphan), int64(size))
}

// Evidence returns the record of what an intent to sign a certificate is based on, or an error that wraps audit.ErrNotFound
// if there is none: ca.ErrEvidenceGone, unless it is certain that none was kept.
func (s *Reader) Evidence(ctx context.Context, issuer [32]byte, serial []byte) (record []byte, err error) {
	one := func(dest []any, query string, args ...any) error { return s.db.One(ctx, dest, query, args...) }
	row, err := readSerial(s.db.RowKey(), one, issuer, serial)
	switch {
	case errors.Is(err, errForgedSerial):
		s.noteForged(serialTable)
		return nil, ca.ErrEvidenceGone
	case errors.Is(err, audit.ErrNotFound):
		return archived{s.db}.Evidence(ctx, issuer, serial)
	case err != nil:
		return nil, err
	case len(row.evidence) == 0:
		return nil, audit.ErrNotFound
	}

	record, err = evidence.Complete(ctx, s.db, row.evidence)
	if errors.Is(err, evidence.ErrNoEnding) {
		return nil, ca.ErrEvidenceGone
	}
	return record, err
}

// ArchivedEntries implements [ca.CertificateRows].
func (s *Reader) ArchivedEntries(ctx context.Context) (n uint64, err error) {
	if !s.db.HasArchive() {
		return 0, nil
	}
	ends, err := s.db.Numbers(ctx, "SELECT ends FROM archive_stretch ORDER BY begins DESC LIMIT 1")
	if len(ends) == 0 {
		return 0, err
	}
	return ends[0], err
}

// CertificatesAfter returns certificates whose done entry is above after, in that order, at most limit.
func (s *Reader) CertificatesAfter(ctx context.Context, after uint64, limit int) ([]ca.StoredCertificate, error) {
	page, err := s.Above(ctx, after, limit)
	if err != nil {
		return nil, err
	}

	left, err := archived{s.db}.CertificatesAfter(ctx, after, limit)
	if err != nil {
		return nil, err
	}

	for _, a := range left {
		c, err := asStored(a)
		if err != nil {
			return nil, err
		}
		page = append(page, c)
	}

	slices.SortStableFunc(page, func(a, b ca.StoredCertificate) int { return cmp.Compare(a.Done, b.Done) })
	page = slices.CompactFunc(page, func(a, b ca.StoredCertificate) bool { return a.Done == b.Done }) // the row knows of a revocation
	return page[:min(limit, len(page))], nil
}

// SerialsWithoutCertificate calls fn for each serial of an issuer that has no certificate row here: the serials of other CAs, of a
// predecessor, and of what a crash left behind. fn must not query the store.
func (s *Reader) SerialsWithoutCertificate(ctx context.Context, fn func(issuer [32]byte, c ca.ForeignCertificate) error) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		var issuer []byte
		var c ca.ForeignCertificate
		var end int64
		var revoked revocationColumns
		if err := r.Scan(&issuer, &c.Serial, &end, &revoked.reason, &revoked.at, &revoked.since, &c.DER); err != nil {
			return err
		}

		c.NotAfter = time.Unix(end, 0).UTC()
		c.Revoked = revoked.revocation()

		return fn(column.Hash32(issuer), c)
	}, `SELECT r.issuer, r.serial, r.not_after, r.reason, r.revoked_at, r.compromised_at, f.der FROM revocation r
		LEFT JOIN foreign_certificate f ON f.issuer = r.issuer AND f.serial = r.serial
		WHERE NOT EXISTS (SELECT 1 FROM certificate c WHERE c.issuer = r.issuer AND c.serial = r.serial)
		UNION ALL SELECT f.issuer, f.serial, f.not_after, NULL, NULL, NULL, f.der FROM foreign_certificate f
		WHERE NOT EXISTS (SELECT 1 FROM revocation r WHERE r.issuer = f.issuer AND r.serial = f.serial)`)
}

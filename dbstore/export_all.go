package dbstore

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/ca"
)

// CertificatesAfter returns certificates whose done entry is above after, in that order, at most limit.
func (s *ExportReader) CertificatesAfter(ctx context.Context, after uint64, limit int) ([]ca.StoredCertificate, error) {
	page, err := s.CA().stored(s.CA().certificates(ctx).Where("certificate.done > ?", int64(after)).Order("certificate.done").Limit(limit))
	if err != nil {
		return nil, err
	}
	archived, err := historyOf(s.pools).CertificatesAfter(ctx, after, limit)
	if err != nil {
		return nil, err
	}
	for _, a := range archived {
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

// SerialsWithoutCertificate calls fn for each serial of an issuer that has no certificate row here: those of other CAs, of
// a predecessor, and
// of what a crash left behind. fn must not query the store.
func (s *ExportReader) SerialsWithoutCertificate(ctx context.Context, fn func(issuer [32]byte, c ca.ForeignCertificate) error) error {
	return s.each(ctx, func(r *sql.Rows) error {
		var issuer []byte
		var c ca.ForeignCertificate
		var end int64
		var reason, at sql.NullInt64
		if err := r.Scan(&issuer, &c.Serial, &end, &reason, &at, &c.DER); err != nil {
			return err
		}
		c.NotAfter = time.Unix(end, 0).UTC()
		if reason.Valid {
			c.Revoked = &ca.Revocation{Reason: ca.Reason(reason.Int64), At: time.Unix(at.Int64, 0).UTC()}
		}
		return fn(hash32(issuer), c)
	}, `SELECT r.issuer, r.serial, r.not_after, r.reason, r.revoked_at, f.der FROM revocation r
		LEFT JOIN foreign_certificate f ON f.issuer = r.issuer AND f.serial = r.serial
		WHERE NOT EXISTS (SELECT 1 FROM certificate c WHERE c.issuer = r.issuer AND c.serial = r.serial)
		UNION ALL SELECT f.issuer, f.serial, f.not_after, NULL, NULL, f.der FROM foreign_certificate f
		WHERE NOT EXISTS (SELECT 1 FROM revocation r WHERE r.issuer = f.issuer AND r.serial = f.serial)`)
}

// AccountExport is an ACME account as exported.
type AccountExport struct {
	ID      string          `json:"id"`
	JWK     json.RawMessage `json:"jwk"` // public key (RFC 7517)
	Contact json.RawMessage `json:"contact"`
	Status  string          `json:"status"`
	Created time.Time       `json:"created"`
}

// ExportAccounts calls fn for each ACME account.
func (s *ExportReader) ExportAccounts(ctx context.Context, fn func(AccountExport) error) error {
	return s.each(ctx, func(r *sql.Rows) error {
		var a AccountExport
		var jwk []byte
		var contact string
		var created int64
		if err := r.Scan(&a.ID, &jwk, &contact, &a.Status, &created); err != nil {
			return err
		}
		if !json.Valid(jwk) || !json.Valid([]byte(contact)) {
			return fmt.Errorf("%w: ACME account %s holds no JSON", audit.ErrTampered, a.ID)
		}
		a.JWK, a.Contact, a.Created = jwk, json.RawMessage(contact), fromMicros(created)
		return fn(a)
	}, "SELECT id, jwk, contact, status, created FROM acme_account ORDER BY created, id")
}

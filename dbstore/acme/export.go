package acme

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"fmt"

	"chancery/acme"
	"chancery/audit"
)

// OrderOfSerial returns the ACME order that led to a certificate, with the SHA-256 of its
// CSR, or an error that wraps audit.ErrNotFound. serial is hexadecimal, as the order has it.
func (s *Reader) OrderOfSerial(ctx context.Context, serial string) (order string, csr [32]byte, err error) {
	err = audit.ErrNotFound
	qerr := s.db.Each(ctx, func(r *sql.Rows) error {
		var der []byte
		if serr := r.Scan(&order, &der); serr != nil {
			return serr
		}
		csr, err = sha256.Sum256(der), nil
		return nil
	}, "SELECT id, csr FROM acme_order WHERE serial = ? AND status = 'valid' AND csr IS NOT NULL", serial)

	if qerr != nil {
		err = qerr
	}

	return order, csr, err
}

// ExportAccounts implements [acme.StoredRows].
func (s *Reader) ExportAccounts(ctx context.Context, fn func(acme.AccountExport) error) error {
	return s.db.Each(ctx, func(r *sql.Rows) error {
		var a acme.AccountExport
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

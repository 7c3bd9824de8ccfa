package certificates

import (
	"context"
	"database/sql"
	"time"

	"chancery/dbstore"
)

// ValidReader reads every certificate that is neither expired nor revoked.
type ValidReader struct{ db *dbstore.DB }

// Valid returns the reader of the valid certificates.
func (s *Reader) Valid() ValidReader { return ValidReader{s.db} }

// validBatch is how many certificates a statement reads, so that none holds a connection or a snapshot for long.
const validBatch = 2000

// Both statements continue after the previous row, on the index that gives their order. "+ 0" hides the index of not_after. Revocation
// is a column: as a condition, it makes PostgreSQL expect so few rows that it sorts the whole table for each batch.
const (
	validColumns = `(SELECT i.name FROM issuer i WHERE i.spki_hash = c.issuer),
		(SELECT r.reason FROM revocation r WHERE r.issuer = c.issuer AND r.serial = c.serial), c.not_after, c.der`

	validIssued = "SELECT c.done, c.profile, " + validColumns + ` FROM certificate c
		WHERE c.done > ? AND c.not_after + 0 >= ? ORDER BY c.done LIMIT ?`

	validImported = "SELECT c.issuer, c.serial, " + validColumns + ` FROM foreign_certificate c
		WHERE (c.issuer, c.serial) > (?, ?) AND c.not_after + 0 >= ? ORDER BY c.issuer, c.serial LIMIT ?`
)

// Walk calls fn for the certificates issued here, and then for the imported ones. Those have no profile, and no DER if only their
// serial is known. der is valid only during the call.
func (r ValidReader) Walk(ctx context.Context, now time.Time, fn func(issuer, profile string, notAfter time.Time, der []byte)) error {
	var (
		read    int
		profile string
	)
	scan := func(first, second any) func(*sql.Rows) error {
		return func(rows *sql.Rows) error {
			var issuer sql.NullString
			var revoked sql.NullInt64
			var notAfter int64
			var der sql.RawBytes
			if err := rows.Scan(first, second, &issuer, &revoked, &notAfter, &der); err != nil {
				return err
			}

			read++
			if issuer.Valid && !revoked.Valid { // records can be imported before their issuer
				fn(issuer.String, profile, time.Unix(notAfter, 0).UTC(), der)
			}

			return nil
		}
	}

	var done int64
	for more := true; more; more = read == validBatch {
		read = 0
		if err := r.db.Each(ctx, scan(&done, &profile), validIssued, done, now.Unix(), validBatch); err != nil {
			return err
		}
	}

	profile = ""
	issuer, serial := []byte{}, []byte{}
	for more := true; more; more = read == validBatch {
		read = 0
		if err := r.db.Each(ctx, scan(&issuer, &serial), validImported, issuer, serial, now.Unix(), validBatch); err != nil {
			return err
		}
	}

	return nil
}

package dbstore

import (
	"context"
	"database/sql"

	"chancery/ca"
)

// Report implements [ca.IssuerRows].
func (s *CAReader) Report(ctx context.Context, entry uint64) (*ca.ReportRecord, error) {
	r := &ca.ReportRecord{Entry: entry}
	err := s.rodb.QueryRowContext(ctx, "SELECT issuer, body FROM report WHERE entry = ?", int64(entry)).Scan(&r.Issuer, &r.Body)
	return r, mapError(err)
}

// Reports implements [ca.IssuerRows].
func (s *CAReader) Reports(ctx context.Context, issuer string, limit int) (out []uint64, err error) {
	err = s.each(ctx, func(r *sql.Rows) error {
		var entry int64
		err := r.Scan(&entry)
		out = append(out, uint64(entry))
		return err
	}, "SELECT entry FROM report WHERE issuer = ? ORDER BY entry DESC LIMIT ?", issuer, limit)
	return out, err
}

package certificates

import (
	"context"
	"database/sql"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore"
)

// Report implements [ca.IssuerRows].
func (s *Reader) Report(ctx context.Context, entry uint64) (*ca.ReportRecord, error) {
	r := &ca.ReportRecord{Entry: entry}
	err := s.db.QueryRow(ctx, "SELECT issuer, body FROM report WHERE entry = ?", int64(entry)).Scan(&r.Issuer, &r.Body)
	return r, dbstore.MapError(err)
}

// Reports implements [ca.IssuerRows].
func (s *Reader) Reports(ctx context.Context, issuer string, limit int) (out []uint64, err error) {
	err = s.db.Each(ctx, func(r *sql.Rows) error {
		var entry int64
		err := r.Scan(&entry)
		out = append(out, uint64(entry))
		return err
	}, "SELECT entry FROM report WHERE issuer = ? ORDER BY entry DESC LIMIT ?", issuer, limit)
	return out, err
}

func putReport(t *dbstore.Tx, p ca.PutReport, at *audit.StoredLeaf) error {
	_, err := t.Exec("INSERT INTO report (entry, issuer, body) VALUES (?, ?, ?)", int64(at.Index), p.Issuer, p.Body)
	return err
}

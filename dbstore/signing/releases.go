package signing

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/dbstore"
	"chancery/signing"
)

func putList(t *dbstore.Tx, p signing.PutList) error {
	if _, err := t.Exec("DELETE FROM signing_list WHERE stored_at < ?", p.Oldest.Unix()); err != nil {
		return err
	}

	hash := sha256.Sum256(p.JSON)
	_, err := t.Exec(`INSERT INTO signing_list (hash, list, stored_at) VALUES (?, ?, ?)
		ON CONFLICT (hash) DO UPDATE SET stored_at = excluded.stored_at`, hash[:], p.JSON, p.At.Unix())
	return err
}

// ReleaseList implements [signing.Storage].
func (s *Reader) ReleaseList(ctx context.Context, hash [32]byte) (list []byte, err error) {
	err = s.db.QueryRow(ctx, "SELECT list FROM signing_list WHERE hash = ?", hash[:]).Scan(&list)
	return list, dbstore.MapError(err)
}

const upsertCheck = `INSERT INTO signing_check (subject, checker, checked_at) VALUES (?, ?, ?)
	ON CONFLICT (subject, checker) DO UPDATE SET checked_at = excluded.checked_at`

func putChecks(t *dbstore.Tx, p signing.PutChecks) error {
	if _, err := t.Exec("DELETE FROM signing_check WHERE checked_at < ?", p.Oldest.Unix()); err != nil {
		return err
	}

	for _, subject := range p.Subjects {
		if _, err := t.Exec(upsertCheck, subject[:], p.By, p.At.Unix()); err != nil {
			return err
		}
	}
	return nil
}

// Checks implements [signing.Storage].
func (s *Reader) Checks(ctx context.Context, subject [32]byte) (checks []signing.Check, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var by string
		var at int64
		if err := rows.Scan(&by, &at); err != nil {
			return err
		}
		checks = append(checks, signing.Check{By: by, At: time.Unix(at, 0).UTC()})
		return nil
	}, "SELECT checker, checked_at FROM signing_check WHERE subject = ? ORDER BY checked_at, checker", subject[:])
	return checks, err
}

// A mismatch is a row of signing_check. Its checker has the position of the
// file and the approver. Its time is the expiry of the request, so that it is not deleted before then.
const mismatchChecker = "%05d %q"

func putMismatches(t *dbstore.Tx, p signing.PutMismatches) error {
	for _, i := range p.Matching {
		checker := fmt.Sprintf(mismatchChecker, i, p.Approver)
		if _, err := t.Exec("DELETE FROM signing_check WHERE subject = ? AND checker = ?", p.Subject[:], checker); err != nil {
			return err
		}
	}

	for _, i := range p.Differing {
		if _, err := t.Exec(upsertCheck, p.Subject[:], fmt.Sprintf(mismatchChecker, i, p.Approver), p.Expires.Unix()); err != nil {
			return err
		}
	}
	return nil
}

// Mismatches implements [signing.Storage].
func (s *Reader) Mismatches(ctx context.Context, subject [32]byte) ([]admin.Mismatch, error) {
	checks, err := s.Checks(ctx, subject)
	if err != nil {
		return nil, err
	}

	found := make([]admin.Mismatch, len(checks))
	for i, c := range checks {
		if _, err := fmt.Sscanf(c.By, mismatchChecker, &found[i].Position, &found[i].Approver); err != nil {
			return nil, fmt.Errorf("reading a row of signing_check: %w", err)
		}
	}
	return found, nil
}

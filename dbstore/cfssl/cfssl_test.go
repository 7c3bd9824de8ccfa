package cfssl_test

import (
	"database/sql"
	"errors"
	"path/filepath"
	"testing"

	"chancery/dbstore/cfssl"
	"chancery/test/kit/expect"
)

func TestRowsNamesWhatItCannotRead(t *testing.T) {
	const table = "CREATE TABLE certificates (serial_number, status, reason, expiry, revoked_at, pem); INSERT INTO certificates VALUES "

	for reason, statements := range map[string]string{
		"is not a cfssl certdb": "CREATE TABLE other (id)",
		"converting NULL":       table + "(NULL, 'good', 0, '', '', '')",
		"the row is refused":    table + "('1', 'good', 0, '', '', '')",
	} {
		path := filepath.Join(t.TempDir(), "certs.db")
		db, err := sql.Open("sqlite3", path)
		expect.ErrorIs(t, "opening", err, nil)
		_, err = db.Exec(statements)
		expect.ErrorIs(t, "writing", errors.Join(err, db.Close()), nil)

		err = cfssl.Rows(t.Context(), path, func(map[string]any) error { return errors.New("the row is refused") })
		expect.Error(t, "Rows", err, reason)
	}
}

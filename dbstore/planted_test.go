package dbstore_test

import (
	"fmt"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
)

// Release 0.5.0 let an import add bare serials to an issuer that was created here.
func TestMigrationRemovesPlantedSerials(t *testing.T) {
	url := database(t)
	old := migratedTo(t, url, 300)
	blob := func(b ...byte) string {
		if strings.HasPrefix(url, "postgres") {
			return fmt.Sprintf(`'\x%x'::bytea`, b)
		}
		return fmt.Sprintf("X'%x'", b)
	}
	exec := func(format string, args ...any) {
		t.Helper()
		if _, err := old.ExecContext(t.Context(), fmt.Sprintf(format, args...)); err != nil {
			t.Fatal(err)
		}
	}

	own, adopted := [32]byte{1}, [32]byte{2}
	for name, spki := range map[string][32]byte{"own": own, "adopted": adopted} {
		exec("INSERT INTO issuer (name, spki_hash, key_name, parent, der, crl_number) VALUES ('%s', %s, '%[1]s', '%[1]s', %[2]s, 0)",
			name, blob(spki[:]...))
	}
	exec("INSERT INTO issuer_adopted (spki_hash, leaf, above, points) VALUES (%s, 1, %s, '')", blob(adopted[:]...), blob())

	rows := []struct {
		what   string
		issuer [32]byte
		der    string
		want   error
	}{
		{"a planted serial", own, "NULL", audit.ErrNotFound},
		{"a revoked serial", own, "NULL", nil},
		{"a certificate", own, blob(1), nil},
		{"a serial of an adopted issuer", adopted, "NULL", nil},
	}
	for n, row := range rows {
		issuer, serial := blob(row.issuer[:]...), blob(byte(n+1))
		exec("INSERT INTO foreign_certificate (issuer, serial, not_after, der) VALUES (%s, %s, 1, %s)", issuer, serial, row.der)
		exec(`INSERT INTO inventory (done, issuer, serial, profile, requester, cn, names, chain, span, not_after, due)
			VALUES (%[3]d, %[1]s, %[2]s, '', '', '', '', %[2]s, 0, 1, 0)`, issuer, serial, -1-n)
	}
	exec("INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after) VALUES (%s, %s, 2, 1, 1, 1)",
		blob(own[:]...), blob(2))

	s, err := tables.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	for n, row := range rows {
		_, err := s.CA().Foreign(t.Context(), row.issuer, []byte{byte(n + 1)})
		expect.ErrorIs(t, row.what, err, row.want)
	}

	var listed int
	expect.Outcome(t, "counting the inventory", old.QueryRowContext(t.Context(), "SELECT count(*) FROM inventory").Scan(&listed), "")
	expect.Equal(t, "the rows of the inventory", listed, len(rows)-1)
}

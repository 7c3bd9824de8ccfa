package dbstore_test

import (
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chancery/ca/oldca"
	"chancery/dbstore/cfssl"
	"chancery/test/kit/tier"
)

// certdbSchema is that of cfssl (certdb/sqlite/migrations there, both steps).
const certdbSchema = `CREATE TABLE certificates (
  serial_number blob NOT NULL, authority_key_identifier blob NOT NULL, ca_label blob, status blob NOT NULL, reason int,
  expiry timestamp, revoked_at timestamp, pem blob NOT NULL, issued_at timestamp, not_before timestamp, metadata text, sans
text, common_name text,
  PRIMARY KEY(serial_number, authority_key_identifier));`

// What the real cfssl writes into its certdb is read: what is good, and what it revoked with date and reason.
func TestCertdbOfCFSSL(t *testing.T) {
	tier.Real(t)
	dir := t.TempDir()
	path := filepath.Join(dir, "certs.db")
	db, err := sql.Open("sqlite3", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	do := func(stmt string, args ...any) {
		t.Helper()
		if _, err := db.Exec(stmt, args...); err != nil {
			t.Fatal(err)
		}
	}
	do(certdbSchema)
	put := func(name, text string) string {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	put("db.json", `{"driver": "sqlite3", "data_source": "certs.db"}`)
	shell(t, dir, "cfssl genkey -initca "+put("ca.json", `{"CN": "Corp CA", "key": {"algo": "ecdsa", "size": 256}}`)+
		" | cfssljson -bare ca")
	for _, name := range []string{"good", "gone"} {
		shell(t, dir, "cfssl genkey "+put(name+".json", `{"CN": "`+name+`.corp.example", "hosts": ["`+name+
			`.corp.example"], "key": {"algo": "ecdsa", "size": 256}}`)+" | cfssljson -bare "+name)
		shell(t, dir, "cfssl sign -db-config db.json -ca ca.pem -ca-key ca-key.pem "+name+".csr | cfssljson -bare "+name)
	}
	gone := strings.TrimSuffix(strings.TrimPrefix(shell(t, dir, "openssl x509 -in gone.pem -noout -serial"), "serial="), "\n")
	decimal := strings.TrimSpace(shell(t, dir, "cfssl certinfo -cert gone.pem | sed -n 's/.*serial_number\": \"\\([0-9]*\\)\".*/\\1/p'"))
	// cfssl 1.2 leaves it empty, and then revokes nothing
	do("UPDATE certificates SET authority_key_identifier = 'aa' WHERE authority_key_identifier = ''")
	var aki string
	if err := db.QueryRow("SELECT authority_key_identifier FROM certificates WHERE serial_number = ?", decimal).Scan(&aki); err != nil {
		t.Fatal(err)
	}
	shell(t, dir, "cfssl revoke -db-config db.json -serial "+decimal+" -aki "+aki+" -reason superseded")

	found := map[string]*oldca.Certificate{}
	err = cfssl.Rows(t.Context(), path, func(row map[string]any) error {
		return oldca.Row(oldca.CFSSL, "row", row, func(c *oldca.Certificate, m *oldca.Mistake) error {
			if m != nil {
				return m
			}
			found[fmt.Sprintf("%X", c.Serial)] = c
			return nil
		})
	})
	if err != nil || len(found) != 2 {
		t.Fatalf("got %d records, %v; want 2", len(found), err)
	}
	for serial, c := range found {
		if c.DER == nil || c.NotAfter.IsZero() || c.RevokedAt.IsZero() == (serial == gone) || serial == gone && c.Reason != 4 {
			t.Errorf("%s: to %v, revoked %v for %d, want %s revoked for 4", serial, c.NotAfter, c.RevokedAt, c.Reason, gone)
		}
	}
}

func shell(t *testing.T, dir, line string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("running %s: %v\n%s", line, err, out)
	}
	return string(out)
}

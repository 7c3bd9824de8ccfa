package dbstore_test

import (
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pressly/goose/v3"
	"golang.org/x/sync/errgroup"

	"chancery/acme"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/dbstore/tables"
	"chancery/migrations"
	"chancery/ops/notifications"
	"chancery/test/kit/expect"
)

// behind opens the database of a URL directly, bypassing the store.
func behind(t *testing.T, url string) *sql.DB {
	t.Helper()

	driver, name := "sqlite3", strings.TrimPrefix(url, "sqlite:")
	if strings.HasPrefix(url, "postgres") {
		driver, name = "pgx", url
	}

	db, err := sql.Open(driver, name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })

	return db
}

// migratedTo makes a database as a version that knew the migrations up to a number left it.
func migratedTo(t *testing.T, url string, version int64) *sql.DB {
	t.Helper()

	db := behind(t, url)
	dialect, files, folder := goose.DialectSQLite3, fs.FS(migrations.SQLite), "sqlite"
	if strings.HasPrefix(url, "postgres") {
		dialect, files, folder = goose.DialectPostgres, migrations.Postgres, "postgres"
	}

	files, err := fs.Sub(files, folder)
	if err != nil {
		t.Fatal(err)
	}

	p, err := goose.NewProvider(dialect, db, files)
	if err == nil {
		_, err = p.UpTo(t.Context(), version)
	}
	if err != nil {
		t.Fatal(err)
	}

	return db
}

// Nodes that start together on a database without a schema, or with an old one, migrate it once.
func TestMigrateTogether(t *testing.T) {
	for _, old := range []int64{0, 19} {
		url := database(t)
		if !strings.HasPrefix(url, "postgres") {
			t.Skip("SQLite has one node")
		}
		if old > 0 {
			migratedTo(t, url, old)
		}

		var nodes errgroup.Group
		for range 2 {
			nodes.Go(func() error {
				s, err := tables.Open(t.Context(), url)
				if err != nil {
					return err
				}
				return s.Close()
			})
		}

		if err := nodes.Wait(); err != nil {
			t.Errorf("from %d: %v", old, err)
		}

		var twice int
		if err := behind(t, url).QueryRowContext(t.Context(), "SELECT count(*) - count(DISTINCT version_id) FROM goose_db_version").
			Scan(&twice); err != nil || twice != 0 {
			t.Errorf("from %d: %d migrations were made twice, %v", old, twice, err)
		}
	}
}

// A newer version migrates the database under a running node. The node continues; it writes
// nothing any more once the newer one says that it must not; and it does not start again.
func TestNewerSchema(t *testing.T) {
	url := database(t)
	s, err := tables.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	r := rand.New(rand.NewPCG(1, 2))
	randomCertificates(t, s, r)

	write := func() error {
		return s.Update(t.Context(), func(tx audit.Tx) error {
			if _, err := tx.Head(); err != nil {
				return err
			}
			return tx.Apply(ca.PutSetting{Name: fmt.Sprint(r.Uint64()), Value: []byte{1}}, nil)
		})
	}

	read := func() {
		t.Helper()
		for range 50 { // on every connection of the pool
			if all, err := s.Inventory().Newest(t.Context(), 0, 0, 5); err != nil || len(all) != 5 {
				t.Fatalf("Newest = %d certificates, %v; want 5", len(all), err)
			}
		}
	}

	read()
	db := behind(t, url)
	change := func(statements ...string) {
		t.Helper()
		for _, q := range statements {
			if _, err := db.ExecContext(t.Context(), q); err != nil {
				t.Fatal(err)
			}
		}
	}

	// One that is merely not known here, though its number may be lower than others.
	var number int
	if err := db.QueryRowContext(t.Context(),
		"SELECT min(version_id) + 1 FROM goose_db_version WHERE version_id + 1 NOT IN (SELECT version_id FROM goose_db_version)").
		Scan(&number); err != nil {
		t.Fatal(err)
	}

	change("ALTER TABLE certificate ADD COLUMN later TEXT", fmt.Sprintf(
		"INSERT INTO goose_db_version (version_id, is_applied) VALUES (%d, ",
		number)+map[bool]string{true: "true", false: "1"}[strings.HasPrefix(url, "postgres")]+")")
	read()
	if err := write(); err != nil {
		t.Errorf("beside a newer version: %v", err)
	}
	if again, err := tables.Open(t.Context(), url); !errors.Is(err, audit.ErrSchema) || !strings.Contains(err.Error(), "newer version") {
		t.Errorf("an older program opens the database: %v, %v", again, err)
	}

	change(fmt.Sprintf("UPDATE ledger_head SET needs = %d", number))
	if err := write(); !errors.Is(err, audit.ErrSchema) {
		t.Errorf("writing what a newer version does not allow: %v", err)
	}

	read()
	if !strings.HasPrefix(url, "postgres") {
		return
	}

	change("ALTER TABLE certificate DROP COLUMN spki_hash")
	if _, err := s.CA().CertificatesWithKey(t.Context(), [32]byte{1}, benchNow, 0, 1); !errors.Is(err, audit.ErrSchema) {
		t.Errorf("reading what is gone: %v", err)
	}
}

// A node writes only while it knows the migration that the head names. 0.4.0 knows those up to 281, and 0.5.0 those up to 300.
func TestMigrationStopsNodesBeforeThePreviousRelease(t *testing.T) {
	url := database(t)
	db := migratedTo(t, url, 281)

	s, err := tables.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	var needs int
	expect.ErrorIs(t, "reading the head", db.QueryRowContext(t.Context(), "SELECT needs FROM ledger_head").Scan(&needs), nil)
	expect.Equal(t, "the migration that a node must know", needs, 300)
}

// A database from before sharding keeps its CRLs, as those of shard 0, which are due.
func TestMigrateCRLs(t *testing.T) {
	url := database(t)
	db := migratedTo(t, url, 19)
	blob := func(s string) string {
		if strings.HasPrefix(url, "postgres") {
			return `'\x` + s + `'`
		}
		return "x'" + s + "'"
	}

	one, two := strings.Repeat("07", 32), strings.Repeat("08", 32)
	for _, q := range []string{
		"INSERT INTO issuer (name, spki_hash, key_name, parent, der, crl_number, crl_this, crl_next, crl_cover, crl) VALUES ('one', " +
			blob(one) + ", 'one', 'one', " + blob("00") + ", 5, 1800000000, 1800086400, 9, " + blob("0102") + ")",
		"INSERT INTO issuer (name, spki_hash, key_name, parent, der, crl_number, crl_this, crl_next, crl_cover) VALUES ('two', " +
			blob(two) + ", 'two', 'one', " + blob("00") + ", 0, 0, 0, 0)",
		"INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after) VALUES (" + blob(one) + ", " + blob("0a") +
			", 3, 1, 1, 1900000000)",
	} {
		if _, err := db.ExecContext(t.Context(), q); err != nil {
			t.Fatal(err)
		}
	}

	if err := db.Close(); err != nil {
		t.Fatal(err)
	}

	s, err := tables.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	due, err := s.CA().DueCRLs(t.Context(), time.Unix(1800000001, 0))
	if err != nil {
		t.Fatalf("DueCRLs: %v", err)
	}
	if len(due) != 2 {
		t.Fatalf("DueCRLs: got %d CRLs, want 2: %+v", len(due), due)
	}
	expect.Equal(t, "DueCRLs: Number", due[0].Number, 5)
	expect.Equal(t, "DueCRLs: Covers", due[0].Covers, 9)
	expect.Equal(t, "DueCRLs: beginning", due[0].Begun.Unix(), 1800000000)
	expect.Equal(t, "DueCRLs: number of the second", due[1].Number, 0)

	c, err := s.CA().CRL(t.Context(), ca.CRLKey{Issuer: [32]byte([]byte(strings.Repeat("\x07", 32)))}, true)
	if err != nil {
		t.Fatalf("the migrated CRL: %v", err)
	}
	expect.Equal(t, "the migrated CRL: DER", string(c.DER), "\x01\x02")
	expect.Equal(t, "the migrated CRL: NextUpdate", c.NextUpdate.Unix(), 1800086400)

	if _, revoked, err := s.CA().Revocations(t.Context(), c.Issuer, 0, time.Unix(1800000000, 0)); err != nil || len(revoked) != 1 {
		t.Errorf("Revocations = %+v, %v; want one", revoked, err)
	}
}

// The revocation of an expired certificate for code goes into backups, also if it is from before revocations said how long they last.
func TestMigrateLastingRevocations(t *testing.T) {
	url := database(t)
	db := migratedTo(t, url, 215)
	issuer := make([]byte, 32)
	for i, der := range []string{"\x06\x08\x2b\x06\x01\x05\x05\x07\x03\x03", "for a server"} {
		serial := []byte{byte(i + 1)}
		_, err := db.ExecContext(t.Context(), `INSERT INTO certificate
			(issuer, serial, done, intent, profile, requester, names, not_before, not_after, spki_hash, der)
			VALUES ($1, $2, $3, $3, '', '', '', 1, 1000, $1, $4)`, issuer, serial, i, []byte(der))
		expect.Outcome(t, "storing a certificate", err, "")
		_, err = db.ExecContext(t.Context(), `INSERT INTO revocation (issuer, serial, leaf, reason, revoked_at, not_after)
			VALUES ($1, $2, $3, 1, 500, 1000)`, issuer, serial, 10+i)
		expect.Outcome(t, "storing a revocation", err, "")
	}

	s, err := tables.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	for years, want := range map[int][]byte{-1: {1, 2}, 9: {1}, 11: nil} {
		var serials []byte
		err := s.CA().ListedRevocations(t.Context(), 20, time.Unix(1000, 0).AddDate(years, 0, 0), func(r integrity.RevocationRow) error {
			serials = append(serials, r.Serial...)
			return nil
		})
		expect.Outcome(t, "ListedRevocations", err, "")
		expect.Equal(t, fmt.Sprintf("the serials %d years after their end", years), serials, want)
	}
}

// Open intents, exhausted rate limits and failed orders outlast the rebuilding of their tables and indexes.
func TestMigrateFewerPages(t *testing.T) {
	url := database(t)
	if _, err := migratedTo(t, url, 47).ExecContext(t.Context(), `INSERT INTO ledger_open (idx, node) VALUES (7, 'first');
		INSERT INTO rate_bucket (bucket, full_at) VALUES ('orders', 9000000);
		INSERT INTO acme_order (id, account, status, names, authzs, created, expires, serial, error)
		VALUES ('old', 'a', 'invalid', '', '', 1, 2, '', '')`); err != nil {
		t.Fatal(err)
	}

	s, err := tables.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	open := ""
	err = s.OpenRows(t.Context(), func(index uint64, node string) error { open += fmt.Sprint(index, node); return nil })
	if err != nil || open != "7first" {
		t.Errorf("open intents: %q, %v", open, err)
	}

	err = s.ACME().ACMEAfford(t.Context(), []acme.Charge{{Bucket: "orders", Size: 1, Per: time.Hour, Now: time.Unix(8, 0)}})
	if !errors.As(err, new(*acme.Limited)) {
		t.Errorf("the exhausted limit: %v", err)
	}
	if ids, err := s.ACME().ACMEStaleOrders(t.Context(), time.Unix(1, 0), 5); err != nil || len(ids) != 1 {
		t.Errorf("stale orders: %v, %v", ids, err)
	}
}

// Certificates from before two of their indexes were dropped are still found by serial, and their successors still count,
// whether the inventory has them or not.
func TestMigrateFewerIndexes(t *testing.T) {
	url := database(t)
	db := migratedTo(t, url, 100)
	issuer := [32]byte{7}
	exec := func(query string, args ...any) {
		t.Helper()
		if _, err := db.ExecContext(t.Context(), query, args...); err != nil {
			t.Fatal(err)
		}
	}
	exec(`INSERT INTO issuer (name, spki_hash, key_name, parent, der, crl_number) VALUES ('one', $1, 'one', 'one', $1, 0)`, issuer[:])
	certificates := []struct {
		name     string
		notAfter int
	}{{"listed", 1000}, {"unlisted", 1000}, {"alone", 1000}, {"listed", 9000}, {"unlisted", 9000}}
	const inInventory = 4
	for i, c := range certificates {
		done, serial := i+1, []byte{0xaa, byte(i)}
		exec(`INSERT INTO certificate (issuer, serial, done, intent, profile, requester, names, not_before, not_after, spki_hash, der)
			VALUES ($1, $2, $3, $3, 'p', 'r', $4, 0, $5, $1, $1)`, issuer[:], serial, done, "dns:"+c.name, c.notAfter)
		if done <= inInventory {
			exec(`INSERT INTO inventory (done, issuer, serial, profile, requester, cn, names, not_after, due, span, chain)
				VALUES ($1, $2, $3, 'p', 'r', '', $4, $5, 0, 0, $6)`, done, issuer[:], serial, c.name, c.notAfter, []byte(c.name))
		}
	}
	exec("UPDATE inventory_mark SET done = $1", inInventory)
	s, err := tables.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	bySerial := certsearch.Term{Key: certsearch.BySerial, Octets: []byte{0xaa, 2}}
	found, _, err := s.Inventory().Certificates(t.Context(), ca.Query{Limit: 5, Terms: []certsearch.Term{bySerial}, At: time.Unix(1, 0)})
	if err != nil || len(found) != 1 || found[0].Done != 3 {
		t.Errorf("by serial: %+v, %v", found, err)
	}
	var due []string
	q := notifications.ReminderQuery{MaxLead: 100 * time.Second, Share: notifications.Share{Num: 1, Den: 2},
		From: time.Unix(0, 0), To: time.Unix(950, 0)}
	err = s.Notifications().DueForReminder(t.Context(), q, func(c ca.StoredCertificate) error {
		due = append(due, c.Names[0].Value)
		return nil
	})
	if err != nil || fmt.Sprint(due) != "[alone]" {
		t.Errorf("due for a reminder: %v, %v", due, err)
	}
}

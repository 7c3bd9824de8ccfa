package dbstore_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"chancery/dbstore/tables"
)

// Several nodes that start at once bring one schema up to date once (SQLite is for one node: the others may be
// refused, without harm); an older program does not touch a newer schema.
//
// Threat CFG-06 (audit log and deployment): Downgrade, concurrent migration. Defence: version check and lock.
func TestAttack_CFG_06_ConcurrentMigrationAndNewerSchema(t *testing.T) {
	url := database(t)
	const nodes = 3
	ends := make(chan error, nodes)
	for range nodes {
		go func() {
			s, err := tables.Open(context.Background(), url)
			if err == nil {
				err = s.Close()
			}
			ends <- err
		}()
	}

	failed := 0
	for range nodes {
		if err := <-ends; err != nil {
			failed++
			t.Logf("at once: %v", err)
		}
	}

	if failed > 0 && (strings.HasPrefix(url, "postgres") || failed == nodes) {
		t.Errorf("%d of %d nodes could not start", failed, nodes)
	}

	if s, err := tables.Open(t.Context(), url); err != nil {
		t.Errorf("afterwards: %v", err)
	} else {
		s.Close()
	}

	driver, name := "sqlite3", strings.TrimPrefix(url, "sqlite:")
	if strings.HasPrefix(url, "postgres") {
		driver, name = "pgx", url
	}

	db, err := sql.Open(driver, name)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()

	var before, after int
	count := func(n *int) {
		t.Helper()
		if err := db.QueryRow("SELECT count(*) FROM goose_db_version").Scan(n); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := db.Exec("INSERT INTO goose_db_version (version_id, is_applied) VALUES (9999, " +
		map[string]string{"pgx": "true", "sqlite3": "1"}[driver] + ")"); err != nil {
		t.Fatal(err)
	}

	count(&before)
	if s, err := tables.Open(t.Context(), url); err == nil || !strings.Contains(err.Error(), "schema 9999") ||
		!strings.Contains(err.Error(), "start the newer one") {
		t.Errorf("ATTACK WORKED: an older program on a newer schema: %v", err)
		if err == nil {
			s.Close()
		}
	}

	if count(&after); after != before {
		t.Error("the older program changed the schema")
	}
}

// Package dbdiff compares a backup's database with a copy of the live database.
package dbdiff

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"

	_ "github.com/mattn/go-sqlite3" // the driver
)

// comparedTables leaves out what the redo log does not record: itself, checkpoints, probes of the disk, and PostgreSQL's index of names.
// SQLite's index of names has the same content in another layout.
const comparedTables = `SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'redo%' AND name NOT LIKE 'inventory_text%'
	AND name NOT IN ('ledger_checkpoint', 'write_probe', 'inventory_part', 'inventory_mark', 'goose_db_version')`

// Tables returns the tables in which two SQLite files differ.
func Tables(t testing.TB, a, b string) (differing []string) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	db, err := sql.Open("sqlite3", a)
	check(err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	_, err = db.ExecContext(t.Context(), "ATTACH ? AS other", b)
	check(err)

	var list string
	check(db.QueryRowContext(t.Context(), "SELECT group_concat(name) FROM ("+comparedTables+")").Scan(&list))

	for table := range strings.SplitSeq(list, ",") {
		const query = `SELECT EXISTS (SELECT * FROM main.%[1]s EXCEPT SELECT * FROM other.%[1]s)
			OR EXISTS (SELECT * FROM other.%[1]s EXCEPT SELECT * FROM main.%[1]s)`
		var differs bool
		check(db.QueryRowContext(t.Context(), fmt.Sprintf(query, table)).Scan(&differs))
		if differs {
			differing = append(differing, table)
		}
	}
	return differing
}

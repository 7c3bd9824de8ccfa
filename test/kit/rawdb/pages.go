package rawdb

import (
	"database/sql"
	"errors"
	"os"
	"testing"
)

// ZeroPage overwrites the root page of a table or an index in a SQLite file with zeros, as a failing disk does. Nobody may have it open.
func ZeroPage(t testing.TB, file, name string) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("damaging %s: %v", name, err)
		}
	}

	// Closing the last connection empties the write-ahead log, which would hide the damage.
	db, err := sql.Open("sqlite3", file)
	check(err)
	var page, size int64
	err = db.QueryRow("SELECT rootpage, page_size FROM sqlite_master, pragma_page_size WHERE name = ?", name).Scan(&page, &size)
	check(errors.Join(err, db.Close()))

	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	check(err)
	_, err = f.WriteAt(make([]byte, size), (page-1)*size)
	check(errors.Join(err, f.Sync(), f.Close()))
}

package rawdb

import (
	"database/sql"
	"errors"
	"os"
	"testing"
)

// ZeroPage is [ChangePage] with zeros.
func ZeroPage(t testing.TB, file, name string) {
	t.Helper()
	ChangePage(t, file, name, func([]byte, int64) {})
}

// ChangePage overwrites the root page of a table or an index in a SQLite file, as a failing disk does. fill gets the new page, which is
// zeros, and its offset. Nobody may have the file open.
func ChangePage(t testing.TB, file, name string, fill func(page []byte, offset int64)) {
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
	content := make([]byte, size)
	fill(content, (page-1)*size)
	_, err = f.WriteAt(content, (page-1)*size)
	check(errors.Join(err, f.Sync(), f.Close()))
}

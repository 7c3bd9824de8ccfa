// Package readydb gives tests SQLite databases that have their schema already. Making it takes
// dozens of migrations, most of a second; a test process does it once and copies the file.
package readydb

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"chancery/dbstore/tables"
)

var template = sync.OnceValues(func() ([]byte, error) {
	dir, err := os.MkdirTemp("", "chancery-readydb-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)

	file := filepath.Join(dir, "x.db")
	s, err := tables.Open(context.Background(), "sqlite:"+file)
	if err == nil {
		err = s.Close()
	}
	if err != nil {
		return nil, err
	}

	return os.ReadFile(file)
})

// SQLite makes a new database, unless the file is already there, and returns the value of the setting "database" for it.
func SQLite(t testing.TB, file string) string {
	t.Helper()
	url, err := Make(file)
	if err != nil {
		t.Fatal(err)
	}
	return url
}

// Make is [SQLite] where there is no test.
func Make(file string) (string, error) {
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		return "sqlite:" + file, err
	}
	db, err := template()
	if err != nil {
		return "", err
	}
	return "sqlite:" + file, os.WriteFile(file, db, 0o600)
}

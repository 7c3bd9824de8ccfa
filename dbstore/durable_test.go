package dbstore_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/internal/dburl"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
)

// A server that may lose commits is refused, unless its storage is said to keep them; then each start says so.
func TestDurableInAnotherWay(t *testing.T) {
	if !strings.HasPrefix(database(t), "postgres") {
		t.Skip("SQLite has no such settings")
	}

	c := pgcluster.New(t, "full_page_writes=off")
	url := c.Database()
	_, err := tables.Open(t.Context(), url)
	expect.Error(t, "Open without a waiver", err, "database_without: [full_page_writes]")
	_, err = tables.Open(t.Context(), url, "fsync")
	expect.Error(t, "Open with the waiver of another setting", err, "database_without: [full_page_writes]")

	s, err := tables.Open(t.Context(), url, "fsync", "full_page_writes")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	risks, err := s.Risks(t.Context())
	if err != nil || len(risks) != 1 || !strings.Contains(risks[0], "full_page_writes=off") {
		t.Errorf("Risks = %q, %v; want one, about full_page_writes=off", risks, err)
	}
}

func TestWhatNoStorageReplaces(t *testing.T) {
	for _, c := range []struct{ url, waived, reason string }{
		{"postgres://u@h/d", "synchronous_commit", "cannot be waived"},
		{"postgres://u@h/d", "", "cannot be waived"},
		{"sqlite:/x.db", "fsync", "SQLite has no settings that may be off"},
	} {
		expect.Error(t, fmt.Sprintf("Check(%q, %q)", c.url, c.waived), dburl.Check(c.url, c.waived), c.reason)
	}
}

func TestRemoteDatabaseNeedsVerifiedTLS(t *testing.T) {
	t.Setenv("PGSSLMODE", "disable") // only the URL can choose a weaker mode

	for _, c := range []struct {
		url        string
		byDefault  bool
		unverified string
	}{
		{"postgres://u@db.example/d", true, ""},
		{"postgres://u@db.example/d?application_name=ca", true, ""},
		{"postgres://u@/d?host=a.example,b.example", true, ""},
		{"postgres://u@localhost,b.example/d", true, ""},
		{"postgres://u@10.1.2.3/d", true, ""},
		{"postgres://u:pa?ss@db.example/d", true, ""},
		{"postgres://u:pa?ss@db.example/d?sslmode=require", false, "db.example"},
		{"postgres://u@db.example/d?sslmode=verify-full", false, ""},
		{"postgres://u@db.example/d?sslmode=verify-ca", false, "db.example"},
		{"postgres://u@db.example/d?sslmode=require", false, "db.example"},
		{"postgres://u@localhost,b.example/d?sslmode=prefer", false, "b.example"},
		{"postgres://u@db.example/d?sslmode=disable", false, "db.example"},
		{"postgres://u@127.0.0.1/d?sslmode=disable", false, ""},
		{"postgres://u@[::1]/d", false, ""},
		{"postgres://u@localhost/d", false, ""},
		{"postgres://u@/d?host=/run/postgresql", false, ""},
		{"sqlite:/var/lib/chancery/chancery.db", false, ""},
	} {
		expect.Equal(t, "DefaultsToVerifiedTLS("+c.url+")", dbstore.DefaultsToVerifiedTLS(c.url), c.byDefault)
		expect.Equal(t, "UnverifiedHost("+c.url+")", dbstore.UnverifiedHost(c.url), c.unverified)
	}
}

// People copy the file of a stopped server. A reading of health may still be in progress when the server stops.
func TestClosedFileIsComplete(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x.db")
	s, err := tables.Open(t.Context(), "sqlite:"+path) // its migrations are in the write-ahead log
	if err != nil {
		t.Fatal(err)
	}

	reader, err := dbstore.ForTest(s.Store).Reader(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()

	if _, err := reader.ExecContext(t.Context(), "SELECT count(*) FROM sqlite_schema"); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadFile(path + "-wal"); len(left) > 0 {
		t.Errorf("%d bytes are left in the write-ahead log", len(left))
	}
}

package dbstore_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
	"chancery/test/kit/readydb"
)

func TestSQLiteLoadedIntoPostgresFindsTheSameNames(t *testing.T) {
	target := database(t)
	if strings.HasPrefix(target, "sqlite:") {
		t.Skip("one database suffices")
	}

	file := filepath.Join(t.TempDir(), "source.db")
	source, err := tables.Open(t.Context(), readydb.SQLite(t, file))
	expect.Outcome(t, "opening SQLite", err, "")
	defer source.Close()
	randomCertificates(t, source, rand.New(rand.NewPCG(1, 2)))

	// The imported certificates fill more than one segment of the index.
	imported := ca.PutForeign{Issuer: [32]byte{9}}
	for n := range 1<<14 + 100 {
		serial := fmt.Appendf(nil, "%d", n)
		imported.Certificates = append(imported.Certificates, ca.ForeignCertificate{Serial: serial, NotAfter: benchNow})
		imported.Rows = append(imported.Rows,
			ca.InventoryRow{Issuer: imported.Issuer, Serial: serial, NotAfter: benchNow, Names: fmt.Sprintf("imported-%d.test", n)})
	}
	applyAll(t, source, imported)

	expect.Outcome(t, "LoadPostgres", tables.LoadPostgres(t.Context(), target, file), "")
	loaded, err := tables.Open(t.Context(), target)
	expect.Outcome(t, "opening PostgreSQL", err, "")
	defer loaded.Close()
	indexNames(t, loaded)

	for _, word := range []string{"-777.", "-16400.", "www", "w1"} {
		search := ca.Query{Limit: 100, At: benchNow, Terms: []certsearch.Term{{Key: certsearch.ByName, Text: word, ASCII: word}}}
		want := len(findAll(t, source, search))
		if want == 0 {
			t.Fatalf("SQLite has no certificate with %q", word)
		}
		expect.Equal(t, "certificates with "+word, len(findAll(t, loaded, search)), want)
	}
}

func TestMovedSQLiteIsNotOpenedOrCreated(t *testing.T) {
	file := filepath.Join(t.TempDir(), "chancery.db")
	url := readydb.SQLite(t, file)
	expect.Outcome(t, "writing the marker", os.WriteFile(file+dbstore.MovedSuffix, nil, 0o600), "")

	_, err := tables.Open(t.Context(), url)
	expect.ErrorIs(t, "Open", err, dbstore.ErrMoved)

	expect.Outcome(t, "deleting the database", os.Remove(file), "")
	_, err = tables.Open(t.Context(), url)
	expect.ErrorIs(t, "Open without the database", err, dbstore.ErrMoved)
}

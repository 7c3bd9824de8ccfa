package dbstore_test

import (
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"chancery/audit"
	"chancery/cmd/features"
	"chancery/dbstore"
	"chancery/dbstore/acme"
	"chancery/dbstore/cache"
	"chancery/dbstore/certificates"
	"chancery/dbstore/serviceaccounts"
	"chancery/dbstore/tables"
	"chancery/dbstore/users"
	"chancery/ops/replay"
	"chancery/test/kit/expect"
	"chancery/test/kit/readydb"
)

// change is the row change of a store that exists only in these tests.
type change struct{}

func (change) RowChange() {}

func writeNothing(*dbstore.Tx, change) error { return nil }

// isCached reads a row and reports whether the cache had it.
func isCached(rows *cache.Rows[int]) bool {
	cached := true
	_, _ = rows.Get("id", func() (int, error) {
		cached = false
		return 0, nil
	})
	return cached
}

// commitWith fills a cache that belongs to another store than the writer, and commits one row change.
func commitWith(t *testing.T, rows *cache.Rows[int], w dbstore.Writer) error {
	t.Helper()
	tableSets := []dbstore.TableSet{{Writers: []dbstore.Writer{w}}, {Caches: []dbstore.Cache{rows}}}
	s, err := dbstore.Open(t.Context(), readydb.SQLite(t, filepath.Join(t.TempDir(), "db")), tableSets)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	isCached(rows)
	return s.Update(t.Context(), func(tx audit.Tx) error { return tx.Apply(change{}, nil) })
}

func TestUndeclaredEffectEmptiesTheCache(t *testing.T) {
	rows := cache.NewRows[int](1)
	if err := commitWith(t, rows, dbstore.Write(writeNothing)); err != nil {
		t.Fatal(err)
	}
	if isCached(rows) {
		t.Error("a row is still cached after a projection that does not say what it changes")
	}
}

func TestUnrelatedRowChangeKeepsTheCache(t *testing.T) {
	rows := cache.NewRows[int](1)
	if err := commitWith(t, rows, dbstore.Write(writeNothing).KeepsCache()); err != nil {
		t.Fatal(err)
	}
	if !isCached(rows) {
		t.Error("a row is no longer cached after a projection that changes none")
	}
}

// A COMMIT that reports a failure may have reached the disk all the same.
func TestFailedCommitForgetsWhatItMayHaveChanged(t *testing.T) {
	rows := cache.NewRows[int](1)
	endEarly := func(tx *dbstore.Tx, _ change) error {
		_, err := tx.Exec("COMMIT") // so the store's own COMMIT fails
		return err
	}

	err := commitWith(t, rows, dbstore.Write(endEarly).Forgets(func(change) { rows.Forget("id") }))
	expect.Error(t, "Update", err, "COMMIT: ")
	if isCached(rows) {
		t.Error("a row is still cached after a failed commit that may have changed it")
	}
}

// checkListed checks that a store lists each field of its cache once, because only those that it lists are emptied.
func checkListed[C any](t *testing.T, kept C, tableSet func(C) dbstore.TableSet) {
	t.Helper()
	var fields, listed []uintptr
	v := reflect.ValueOf(kept)
	for _, field := range v.Fields() {
		fields = append(fields, field.Pointer())
	}
	for _, c := range tableSet(kept).Caches {
		listed = append(listed, reflect.ValueOf(c).Pointer())
	}

	slices.Sort(fields)
	slices.Sort(listed)
	if !slices.Equal(fields, listed) {
		t.Errorf("%T has the caches %x, and its noun lists %x", kept, fields, listed)
	}
}

func TestTableSetsListAllTheirCaches(t *testing.T) {
	checkListed(t, acme.NewCache(), acme.TableSet)
	checkListed(t, certificates.NewCache(), certificates.TableSet)
	checkListed(t, users.NewCache(), users.TableSet)
	checkListed(t, serviceaccounts.NewCache(), serviceaccounts.TableSet)
}

// The table of recovery policies has every row change of the program; TestEveryRecordHasARecoveryPolicy sees to that.
func TestEveryRowChangeHasAWriter(t *testing.T) {
	s, err := tables.Open(t.Context(), ready(t))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	for _, kind := range replay.NewTable(features.All()).Kinds() {
		for _, p := range kind.Rows {
			if !dbstore.ForTest(s.Store).Stores(p) {
				t.Errorf("no noun in package tables has a writer for %T", p)
			}
		}
	}
}

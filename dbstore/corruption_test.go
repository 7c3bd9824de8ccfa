package dbstore_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
	"chancery/test/kit/rawdb"
	"chancery/test/kit/readydb"
)

// sqliteWithARow returns the file of a new database whose table setting has a row.
func sqliteWithARow(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "ca.db")
	rawdb.Write(t, readydb.SQLite(t, file), func(x *rawdb.Tx) { x.Exec("INSERT INTO setting (name, value) VALUES ('kept', 'row')") })
	return file
}

func rowsIn(t *testing.T, file string) map[string][]rawdb.Row {
	rows := map[string][]rawdb.Row{}
	for name, table := range rawdb.Read(t, "sqlite:"+file) {
		rows[name] = table.Rows
	}
	return rows
}

func openFile(t *testing.T, file string) *tables.Store {
	db, err := tables.Open(t.Context(), "sqlite:"+file)
	expect.ErrorIs(t, "Open", err, nil)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func TestDamagedIndexIsFoundAndRebuilt(t *testing.T) {
	for _, index := range []string{"certificate_spki", "sqlite_autoindex_setting_1"} {
		t.Run(index, func(t *testing.T) {
			ctx := t.Context()
			file := sqliteWithARow(t)
			before := rowsIn(t, file)
			rawdb.ZeroPage(t, file, index)
			db := openFile(t, file)

			damage := db.CheckPages(ctx)
			expect.ErrorIs(t, "CheckPages", damage, audit.ErrCorrupt)
			expect.Error(t, "its remedy", dbstore.WithRepairRemedy(damage), "chancery audit repair")
			expect.ErrorIs(t, "Copy", dbstore.Copy(ctx, "sqlite:"+file, file+".copy"), audit.ErrCorrupt)

			rebuilt, err := db.RebuildIndexes(ctx)
			expect.ErrorIs(t, "RebuildIndexes", err, nil)
			expect.Equal(t, "whether it has rebuilt them", rebuilt, true)
			expect.ErrorIs(t, "CheckPages afterwards", db.CheckPages(ctx), nil)
			expect.Equal(t, "the tables", rowsIn(t, file), before)
		})
	}
}

func TestDamagedRowsNeedARecovery(t *testing.T) {
	file := sqliteWithARow(t)
	rawdb.ZeroPage(t, file, "certificate")

	_, err := openFile(t, file).RebuildIndexes(t.Context())
	expect.ErrorIs(t, "RebuildIndexes", err, audit.ErrCorruptRows)
	expect.Error(t, "its remedy", dbstore.WithRepairRemedy(err), "chancery recover")
}

// A disk that has lost a write leaves an older page, which is well-formed.
func TestOutdatedPageOfATableIsNotTakenForADamagedIndex(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ca.db")
	database := readydb.SQLite(t, file)
	old := read(os.ReadFile(file))
	rawdb.Write(t, database, func(x *rawdb.Tx) { x.Exec("INSERT INTO setting (name, value) VALUES ('lost', 'row')") })
	rawdb.ChangePage(t, file, "setting", func(page []byte, offset int64) { copy(page, old[offset:]) })

	expect.ErrorIs(t, "CheckPages", openFile(t, file).CheckPages(t.Context()), audit.ErrCorruptRows)
}

func TestLinkedFileOpens(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link.db")
	expect.ErrorIs(t, "linking", os.Symlink(sqliteWithARow(t), link), nil)
	expect.ErrorIs(t, "Update", openFile(t, link).Update(t.Context(), func(audit.Tx) error { return nil }), nil)
}

func TestSoundFileIsNotWrittenAgain(t *testing.T) {
	rebuilt, err := openFile(t, sqliteWithARow(t)).RebuildIndexes(t.Context())
	expect.ErrorIs(t, "RebuildIndexes", err, nil)
	expect.Equal(t, "whether it has rebuilt them", rebuilt, false)
}

func TestNothingIsWrittenToADeletedOrReplacedFile(t *testing.T) {
	for name, change := range map[string]func(file string) error{
		"deleted":         os.Remove,
		"its log deleted": func(file string) error { return os.Remove(file + "-wal") },
		"replaced":        func(file string) error { return os.Rename(sqliteWithARow(t), file) },
	} {
		file := sqliteWithARow(t)
		db := openFile(t, file)
		expect.ErrorIs(t, name, change(file), nil)

		err := db.Update(t.Context(), func(audit.Tx) error { return errors.New("the transaction has begun") })
		expect.ErrorIs(t, name, err, audit.ErrDisk)
		expect.Error(t, name, err, "was deleted or replaced")
	}
}

package dbstore_test

import (
	"context"
	"errors"
	"iter"
	"os"
	"path/filepath"
	"testing"

	"github.com/mattn/go-sqlite3"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/internal/redolog"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/dbfaults"
	"chancery/test/kit/readydb"
)

// The tests here make one particular statement fail, where the sweeps of faults_test.go cannot.

var errFailedSync = sqlite3.Error{Code: sqlite3.ErrIoErr, ExtendedCode: sqlite3.ErrIoErrFsync}

// openProtected opens the node's database once more, without an audit log that runs.
func (n *protectedNode) openProtected(t *testing.T) *tables.Store {
	store := read(tables.Open(t.Context(), n.url))
	t.Cleanup(func() { store.Close() })
	store.SetArchive(n.files)
	n.must(store.Protect(t.Context(), n.with))
	return store
}

// newSQLiteNode returns a protected store on SQLite, whichever database the other tests have.
func newSQLiteNode(t *testing.T) *protectedNode {
	n := &protectedNode{t: t, url: readydb.SQLite(t, filepath.Join(t.TempDir(), "db")), with: dbstore.Protection{Secret: nodeSecret}}
	n.store = n.openProtected(t)
	return n
}

func TestCommitThatMemoryCannotFollowStopsTheNode(t *testing.T) {
	statements := dbfaults.Intercept(t)

	// The statements of the database itself are prepared by then, so only a copy in memory meets the fault.
	for _, statement := range []string{"COMMIT", `INSERT INTO machine ("id"`} {
		n := newSQLiteNode(t)
		create := n.createAccounts()
		n.must(n.store.DB().Protected().Refresh(t.Context()))
		n.must(create())

		statements.Replace(statement, func(string) (string, error) {
			statements.Stop()
			return "", inject.ErrInjected
		})
		expect.ErrorIs(t, "a transaction with a fault in "+statement, create(), audit.ErrDisk)
	}
}

func TestReadersAskTheDatabaseOnlyAfterAFailedCommit(t *testing.T) {
	n := newSQLiteNode(t)
	asked := func() int { return statementsOf(func() { read(n.store.Settings(t.Context(), "")) }) }
	n.write(tokenAccount("shop"))
	asked()
	expect.Equal(t, "the statements of a read after a commit", asked(), 0)

	err := n.update(func(tx *dbstore.Tx) error {
		return tx.PutAll(
			"CREATE TABLE child (id INTEGER PRIMARY KEY, parent REFERENCES child DEFERRABLE INITIALLY DEFERRED)",
			"INSERT INTO child VALUES (1, 2)")
	})
	expect.Error(t, "a deferred constraint", err, "COMMIT")
	expect.Equal(t, "the statements of a read after that", asked(), 1)

	n.write()
	expect.Equal(t, "the statements of a read after the next transaction", asked(), 0)
}

func TestItemThatCannotBeUndoneFailsItsTransaction(t *testing.T) {
	statements := dbfaults.Intercept(t)
	n := newProtectedNode(t, nil)
	statements.Refuse("ROLLBACK TO item", inject.ErrInjected)

	err := n.update(func(tx *dbstore.Tx) error {
		tx.Apart()
		return tx.Item(func() error { return audit.ErrConflict })
	})
	expect.ErrorIs(t, "the item", err, audit.ErrUnavailable)
}

func TestConnectionToPostgresIsUsedOnlyAfterAllItsChecks(t *testing.T) {
	statements := dbfaults.Intercept(t)
	n := newProtectedNode(t, nil)
	if !n.store.Shared() {
		t.Skip("SQLite has no sessions")
	}
	insert := func(tx *dbstore.Tx) error {
		return errorOf(tx.Exec("INSERT INTO rate_bucket (bucket, full_at) VALUES ('a', 0)"))
	}
	nothing := func(*dbstore.Tx) error { return nil }

	statements.Refuse("ROLLBACK", inject.ErrInjected)
	err := n.update(func(tx *dbstore.Tx) error { return errors.Join(insert(tx), audit.ErrConflict) })
	expect.ErrorIs(t, "a transaction whose rollback fails", err, audit.ErrConflict)
	statements.Stop()
	n.must(n.update(nothing))
	expect.Equal(t, "its rows", read(n.store.DB().Numbers(t.Context(), "SELECT 1 FROM rate_bucket")), nil)

	err = n.update(func(*dbstore.Tx) error { return audit.ErrUnavailable })
	expect.ErrorIs(t, "a transaction that ends its connection", err, audit.ErrUnavailable)
	for _, check := range []string{"SELECT current_setting", "SET enable_seqscan", "SELECT pg_advisory_lock_shared"} {
		statements.Refuse(check, inject.ErrInjected)
		for range 2 {
			expect.Error(t, "a transaction with a fault in "+check, n.update(nothing), inject.ErrInjected.Error())
		}
	}

	statements.Stop()
	expect.ErrorIs(t, "a statement that an earlier connection has prepared", n.update(insert), nil)
}

func TestUnreadableVersionsStopAMigration(t *testing.T) {
	statements := dbfaults.Intercept(t)
	url := readydb.SQLite(t, filepath.Join(t.TempDir(), "db"))

	for instead, reason := range map[string]string{
		"SELECT * FROM missing": "no such table",
		"SELECT 'x'":            "sql: Scan error",
		"SELECT 0 UNION ALL SELECT abs(-1 << 63)": "integer overflow",
	} {
		statements.Replace("SELECT version_id FROM", func(string) (string, error) { return instead, nil })
		expect.Error(t, instead, errorOf(tables.Open(t.Context(), url)), "reading the schema version: "+reason)
	}
}

func TestScrubReportsItsFaultsAndAFailedSyncEndsAllWrites(t *testing.T) {
	statements := dbfaults.Intercept(t)
	n := newSQLiteNode(t)

	statements.Refuse("PRAGMA busy_timeout = 0", inject.ErrInjected)
	expect.ErrorIs(t, "Scrub that would wait for readers", n.store.Scrub(t.Context()), inject.ErrInjected)

	statements.Refuse("PRAGMA wal_checkpoint(TRUNCATE)", errFailedSync)
	expect.ErrorIs(t, "Scrub with a failed sync", n.store.Scrub(t.Context()), audit.ErrDisk)

	statements.Stop()
	expect.ErrorIs(t, "the next transaction", n.createAccounts()(), audit.ErrDisk)
}

// The checkpointer is told how long the log is, so that no megabytes need to be written.
func TestCheckpointerPassesUntilLittleIsLeft(t *testing.T) {
	statements := dbfaults.Intercept(t)
	const failedSync = ""

	for _, c := range []struct {
		name    string
		results []string // of each pass: the pages in the log, and those that are copied
		moved   bool     // the database file cannot be opened
		want    error
	}{
		{name: "a short log", results: []string{"19999, 0"}},
		{name: "few new pages", results: []string{"20000, 19500", "20000, 20000", "20000, 20000"}},
		{name: "one more", results: []string{"20000, 19499", "20000, 20000", "20001, 20001", "20001, 20001"}},
		{name: "a slow reader", results: []string{"20000, 0", "20000, 19999"}},
		{name: "a pass without a result", results: []string{"20000, 0", "0, 0"}},
		{name: "an unreadable result", results: []string{"20000, NULL"}},
		{name: "no file to sync", results: []string{"20000, 0"}, moved: true},
		{name: "a failed sync", results: []string{"20000, 0", failedSync}, want: audit.ErrDisk},
	} {
		path := filepath.Join(t.TempDir(), "db")
		store := read(tables.Open(t.Context(), readydb.SQLite(t, path)))
		commit := func() error { return store.Update(t.Context(), func(audit.Tx) error { return nil }) }

		var passes int
		statements.Replace("PRAGMA wal_checkpoint", func(string) (string, error) {
			passes++
			if c.moved {
				_ = os.Rename(path, path+".old")
			}
			result := c.results[min(passes, len(c.results))-1]
			if result == failedSync {
				return "", errFailedSync
			}
			return "SELECT 0, " + result, nil
		})
		for range 16 {
			expect.ErrorIs(t, "a commit before "+c.name, commit(), nil)
		}
		dbstore.ForTest(store.Store).AwaitCheckpointer()
		statements.Stop()
		if c.moved {
			expect.ErrorIs(t, "moving the file back", os.Rename(path+".old", path), nil)
		}

		expect.Equal(t, "the passes with "+c.name, passes, len(c.results))
		expect.ErrorIs(t, "a commit after "+c.name, commit(), c.want)
		store.Close()
	}
}

func TestReplayThatCannotFinishAppliesNothing(t *testing.T) {
	statements := dbfaults.Intercept(t)
	r := newRecording(t)
	r.must(r.createAccount("a"))
	record := r.records()[0]

	// A cancelled transaction is rolled back in the background, so each replay gets a file of its own.
	replay := func(ctx context.Context, records iter.Seq2[redolog.Record, error]) (int, error) {
		file := filepath.Join(t.TempDir(), "copy.db")
		r.must(os.WriteFile(file, read(os.ReadFile(r.snapshot)), 0o600))
		return dbstore.Replay(ctx, file, records)
	}

	malformed := record
	malformed.Checkpoint = "x"
	statements.Refuse("ROLLBACK TO record", inject.ErrInjected)
	_, err := replay(t.Context(), each(malformed))
	expect.ErrorIs(t, "a record that cannot be undone", err, inject.ErrInjected)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	statements.Replace("INSERT OR REPLACE INTO redo_log", func(string) (string, error) {
		cancel()
		return "", inject.ErrInjected
	})
	expect.ErrorIs(t, "a failure after a cancellation", errorOf(replay(ctx, each(record))), inject.ErrInjected)
	statements.Stop()

	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	applied, err := replay(ctx, func(yield func(redolog.Record, error) bool) {
		yield(record, nil)
		cancel()
	})
	expect.Equal(t, "whether a cancelled commit fails", err != nil, true)
	expect.Equal(t, "the applied records", applied, 0)
}

package dbstore_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/inventory"
	"chancery/dbstore/preupgrade"
	"chancery/dbstore/tables"
	"chancery/internal/redolog"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/inject/dbfaults"
	"chancery/test/kit/readydb"
	"chancery/test/kit/tier"
)

const unreadableURL = "postgres://user:secret@[host/database"

// textFile returns the path of a file that is no database.
func textFile(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "text")
	expect.ErrorIs(t, "writing a file", os.WriteFile(path, []byte(strings.Repeat("no database\n", 99)), 0o600), nil)
	return path
}

func TestCopyNamesWhatIsInItsWay(t *testing.T) {
	source, folder := ready(t), t.TempDir()
	huge := textFile(t)
	expect.ErrorIs(t, "making a sparse file", os.Truncate(huge, 1<<43), nil)

	for _, c := range []struct{ database, file, reason string }{
		{source, filepath.Join(folder, "missing", "copy.db"), "measuring the free space"},
		{source, filepath.Join(folder, "copy.db?x=1"), "takes no parameters"},
		{source, t.TempDir(), "unable to open database file"},
		{source, textFile(t), "not a database"},
		{"sqlite:" + filepath.Join(folder, "missing.db"), filepath.Join(folder, "copy.db"), "no such file"},
		{"sqlite:" + huge, filepath.Join(folder, "copy.db"), "a copy of the database needs"},
		{"sqlite:" + t.TempDir(), filepath.Join(folder, "copy.db"), "disk I/O error"},
		{unreadableURL, filepath.Join(folder, "copy.db"), "the URL cannot be read"},
	} {
		expect.Error(t, "Copy to "+c.file, dbstore.Copy(t.Context(), c.database, c.file), c.reason)
	}
}

func TestOpeningNamesWhatIsInItsWay(t *testing.T) {
	ctx := t.Context()
	missing := "sqlite:" + filepath.Join(t.TempDir(), "missing", "ca.db")

	expect.Error(t, "a missing folder", errorOf(tables.Open(ctx, missing)), "is not writable")
	expect.Error(t, "a file as the folder", errorOf(tables.Open(ctx, "sqlite:"+textFile(t)+"/ca.db")), ".moved: not a directory")
	expect.Error(t, "an unknown setting", errorOf(tables.Open(ctx, ready(t), "jit")), "cannot be waived")
	expect.Error(t, "an unreadable URL", errorOf(tables.Open(ctx, unreadableURL)), "the URL cannot be read")
	expect.Error(t, "a snapshot of a missing file", errorOf(tables.OpenSnapshot(ctx, missing)), "database: stat")
	expect.Error(t, "a snapshot of an unreadable URL", errorOf(tables.OpenSnapshot(ctx, unreadableURL)), "the URL cannot be read")
	if url := ready(t); !strings.HasPrefix(url, "sqlite:") {
		expect.Error(t, "another encoding", errorOf(tables.Open(ctx, url+"&client_encoding=LATIN1")), "client encoding must be UTF8")
	}
	expect.Equal(t, "the unverified host of an unreadable URL", dbstore.UnverifiedHost(unreadableURL), "")
}

// faultyTx is a transaction on PostgreSQL whose statements are points of package inject, and do nothing.
type faultyTx struct{ pgx.Tx }

func (faultyTx) Exec(context.Context, string, ...any) (pgconn.CommandTag, error) {
	return pgconn.CommandTag{}, inject.Point("a statement")
}

func TestLoadingPostgresReportsEachFailure(t *testing.T) {
	tier.Long(t)
	target := ready(t)
	if strings.HasPrefix(target, "sqlite:") {
		t.Skip("one database suffices")
	}
	dbfaults.Enable()
	ctx := t.Context()

	file := filepath.Join(t.TempDir(), "source.db")
	source := read(tables.Open(ctx, readydb.SQLite(t, file)))
	defer source.Close()
	imported := ca.ForeignCertificate{Serial: []byte{3}, NotAfter: sampleEnd}
	applyAll(t, source, read(ca.NewPutForeign(sampleHash, imported)))

	expect.Error(t, "a text", tables.LoadPostgres(ctx, target, textFile(t)), "database "+filepath.Dir(t.TempDir()))
	expect.Error(t, "an unreadable URL", tables.LoadPostgres(ctx, unreadableURL, file), "database: the URL cannot be read")

	raw := behind(t, "sqlite:"+file)
	read(raw.Exec("INSERT INTO archive_trace (hash, begins) VALUES (1, 'x')"))
	expect.Error(t, "a text in a number", tables.LoadPostgres(ctx, target, file), "loading table archive_trace: ")
	read(raw.Exec("DELETE FROM archive_trace"))

	const restoreHead = "INSERT INTO ledger_head TABLE earlier; DROP TABLE earlier"
	rawTarget := behind(t, target)
	for _, c := range []struct{ obstacle, removal, reason string }{
		{"CREATE TABLE earlier AS TABLE ledger_head; DELETE FROM ledger_head", restoreHead, "no rows"},
		{"REVOKE SELECT ON archive_claim FROM CURRENT_USER", "GRANT SELECT ON archive_claim TO CURRENT_USER", "permission denied"},
		{"REVOKE DELETE ON archive_claim FROM CURRENT_USER", "GRANT DELETE ON archive_claim TO CURRENT_USER", "permission denied"},
	} {
		read(rawTarget.Exec(c.obstacle))
		expect.Error(t, c.obstacle, tables.LoadPostgres(ctx, target, file), c.reason)
		read(rawTarget.Exec(c.removal))
	}

	err := inject.EachFault(t, "LoadPostgres", func() error { return tables.LoadPostgres(ctx, target, file) },
		"dbstore.openSQLite", "dbstore.openPostgres", "dbstore.(*Store).Close")
	expect.ErrorIs(t, "LoadPostgres", err, nil)

	err = inject.EachFault(t, "ConvertToPostgres", func() error { return inventory.NewIndex().ConvertToPostgres(ctx, raw, faultyTx{}) })
	expect.ErrorIs(t, "ConvertToPostgres", err, nil)
}

func TestReplayReportsUnreadableRecordsAndCheckpoints(t *testing.T) {
	dbfaults.Enable()
	r := newRecording(t)
	r.must(r.createAccount("a"))
	r.must(r.createAccount("b"))
	records := r.records()
	expect.Equal(t, "the records within a limit of one byte", len(read(r.store.ReadRedo(t.Context(), r.since, 1))), 1)
	expect.ErrorIs(t, "the records within no limit", errorOf(r.store.ReadRedo(t.Context(), r.since, 0)), redolog.ErrGap)

	unreadable := func(yield func(redolog.Record, error) bool) { yield(redolog.Record{}, os.ErrPermission) }
	expect.ErrorIs(t, "an unreadable record", errorOf(dbstore.Replay(t.Context(), r.snapshot, unreadable)), os.ErrPermission)

	records[0].Checkpoint = "x"
	err := inject.EachFault(t, "Replay", func() error { return errorOf(dbstore.Replay(t.Context(), r.snapshot, each(records...))) },
		"dbstore.(*replayer).apply:")
	expect.Error(t, "a malformed checkpoint", err, "three lines")
}

func TestFactsBeforeAnUpgradeReportEachFailedStatement(t *testing.T) {
	dbfaults.Enable()
	n := newProtectedNode(t, nil)
	writeSamplePolicies(n)

	var facts preupgrade.Facts
	n.eachFault("Read", func() (err error) {
		facts, err = preupgrade.Read(t.Context(), n.store.DB())
		return err
	})
	expect.Equal(t, "the policies", facts.Policies, map[string]bool{"one": true, "one/one": true})
}

package dbstore_test

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
	"chancery/test/kit/readydb"
)

func TestPoolsAreBoundedAndKeepTheirConnections(t *testing.T) {
	store := read(tables.Open(t.Context(), ready(t)))
	defer store.Close()
	pool := (*dbstore.ForTest(store.Store).ReadPool()).(*sql.DB)

	size := pool.Stats().MaxOpenConnections
	expect.Equal(t, "whether the pool for reading is bounded", size > 0, true)

	var taken []*sql.Conn
	for range min(size, 4) {
		taken = append(taken, read(pool.Conn(t.Context())))
	}
	for _, conn := range taken {
		conn.Close()
	}
	expect.Equal(t, "the idle connections", pool.Stats().Idle, len(taken))

	risks := strings.Join(read(store.Risks(t.Context())), "\n")
	expect.Lacks(t, "the risks of a single server", risks, "standbys")
	if !store.Shared() { // SQLite has no locks
		return
	}

	// One of the four connections for writing is the audit log's.
	for _, work := range []string{"a", "b", "c"} {
		defer read(store.Exclusive(t.Context(), work))()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	expect.ErrorIs(t, "a fifth connection for writing", errorOf(store.DB().BeginAside(ctx)), context.DeadlineExceeded)
}

func TestSnapshotOfSQLiteHasOneConnection(t *testing.T) {
	snapshot := read(tables.OpenSnapshot(t.Context(), readydb.SQLite(t, filepath.Join(t.TempDir(), "db"))))
	defer snapshot.Close()

	_, all := dbstore.ForTest(snapshot.Store).Reading()
	expect.Equal(t, "the connections", all, 1)
}

// Closing a descriptor later, as the garbage collector would, drops all of SQLite's locks on its file.
func TestNewDatabaseLeavesNoFileOpen(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	folder := t.TempDir()
	store := read(tables.Open(t.Context(), "sqlite:"+filepath.Join(folder, "db")))
	expect.ErrorIs(t, "Close", store.Close(), nil)

	for _, descriptor := range read(filepath.Glob("/proc/self/fd/*")) {
		target, _ := os.Readlink(descriptor)
		expect.Lacks(t, "an open file", target, folder)
	}
}

func TestReadOfTheHeadVouchesForTwoSeconds(t *testing.T) {
	store := read(tables.Open(t.Context(), ready(t)))
	defer store.Close()
	read(store.DB().Numbers(t.Context(), "SELECT 1")) // a connection must not be made inside the bubble

	synctest.Test(t, func(t *testing.T) {
		read(store.Head(t.Context()))

		time.Sleep(2*time.Second - time.Nanosecond)
		expect.Equal(t, "UnchangedSince within that time", store.UnchangedSince(time.Now()), store.Shared())

		time.Sleep(time.Nanosecond)
		expect.Equal(t, "UnchangedSince after it", store.UnchangedSince(time.Now()), false)
	})
}

// cancelledLate is a context that is cancelled after the last wait for it.
type cancelledLate struct{ context.Context }

func (cancelledLate) Err() error { return context.Canceled }

func TestCopyOfPagesStopsAtACancellationOrAFailedWrite(t *testing.T) {
	folder := t.TempDir()
	source := readydb.SQLite(t, filepath.Join(folder, "source"))
	err := dbstore.Copy(cancelledLate{context.Background()}, source, filepath.Join(folder, "cancelled"))
	expect.ErrorIs(t, "a cancelled copy", err, context.Canceled)

	// SQLite only reads a file with a later write version (sqlite.org/fileformat.html, §1.3.3).
	target := filepath.Join(folder, "target")
	expect.ErrorIs(t, "the first copy", dbstore.Copy(t.Context(), source, target), nil)
	data := read(os.ReadFile(target))
	copy(data[18:], []byte{3, 1})
	expect.ErrorIs(t, "changing its version", os.WriteFile(target, data, 0o600), nil)
	expect.Error(t, "a copy into that file", dbstore.Copy(t.Context(), source, target), "readonly")
}

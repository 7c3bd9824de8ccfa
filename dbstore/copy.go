package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/mattn/go-sqlite3"
	"golang.org/x/sys/unix"

	"chancery/audit"
	"chancery/dbstore/internal/pool"
	"chancery/internal/dburl"
)

// Copy writes a snapshot of a database that may be in use into a new SQLite file.
//
// The copy of a PostgreSQL database is a SQLite file too. So every backup can be verified and rehearsed without a database server, the
// ordinary migrations bring an old backup up to date, and no pg_dump of the right version is needed. [LoadPostgres] restores it.
// Errors: [audit.ErrCorrupt].
func Copy(ctx context.Context, database, file string) error {
	err := copyUnchecked(ctx, database, file)
	if err != nil {
		return err
	}

	err = checkPages(ctx, file)
	if errors.Is(err, audit.ErrCorrupt) {
		noteCorruption()
	}
	return err
}

func copyUnchecked(ctx context.Context, database, file string) error {
	if source, ok := strings.CutPrefix(database, "sqlite:"); ok {
		return copySQLite(ctx, source, file)
	}
	return explainConnection(database, copyPostgres(ctx, database, file))
}

// fromPostgres is the user_version of a copy that was made of a PostgreSQL database.
const fromPostgres = 1

// CopiedFromPostgres reports whether [Copy] made a file from a PostgreSQL database. Such a copy lacks SQLite's index of names, so it
// can be restored only into PostgreSQL.
func CopiedFromPostgres(ctx context.Context, file string) (bool, error) {
	db := pool.SQLite(sqliteFile(file) + "?mode=ro")
	defer db.Close()

	var version int
	err := db.QueryRowContext(ctx, "PRAGMA user_version").Scan(&version)
	return version == fromPostgres, err
}

// checkRoom refuses a copy that would come near to filling the disk, which the database or the journals may share.
func checkRoom(file string, size int64) error {
	folder := filepath.Dir(file)
	var disk unix.Statfs_t
	if err := unix.Statfs(folder, &disk); err != nil {
		return fmt.Errorf("measuring the free space in %s: %w", folder, err)
	}

	free := int64(disk.Bavail) * disk.Bsize
	if needed := size + size/2; free < needed {
		return fmt.Errorf("a copy of the database needs %d MiB in %s, and %d MiB are free", needed>>20+1, folder, free>>20)
	}
	return nil
}

// openUnsynced opens a file that is written once, and is of no use after a crash.
func openUnsynced(file string) (*sql.DB, error) {
	if err := dburl.CheckSQLite(file); err != nil {
		return nil, err
	}
	return pool.SQLite(sqliteFile(file) + "?_synchronous=OFF&_journal_mode=OFF"), nil
}

// copySQLite uses SQLite's online backup (sqlite.org/backup.html). Unlike VACUUM INTO, that keeps the number of every row.
func copySQLite(ctx context.Context, source, file string) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	if err := checkRoom(file, info.Size()); err != nil {
		return err
	}

	live := pool.SQLite(sqliteFile(source) + "?mode=ro&_busy_timeout=10000")
	defer live.Close()
	from, err := live.Conn(ctx)
	if err != nil {
		return err
	}
	defer from.Close()

	// An open read transaction holds one snapshot. Without it, the backup would begin again after each commit of the server.
	if _, err := from.ExecContext(ctx, "BEGIN; SELECT size FROM ledger_head"); err != nil {
		return err
	}

	copied, err := openUnsynced(file)
	if err != nil {
		return err
	}
	defer copied.Close()
	to, err := copied.Conn(ctx)
	if err != nil {
		return err
	}
	defer to.Close()

	return copyPages(ctx, from, to)
}

func copyPages(ctx context.Context, from, to *sql.Conn) error {
	return pool.Raw(from, func(from *sqlite3.SQLiteConn) error {
		return pool.Raw(to, func(to *sqlite3.SQLiteConn) error { return stepThroughPages(ctx, from, to) })
	})
}

// pagesAtOnce is how many pages are copied between two looks at the context.
const pagesAtOnce = 4096

func stepThroughPages(ctx context.Context, from, to *sqlite3.SQLiteConn) error {
	backup, err := to.Backup("main", from, "main")
	if err != nil {
		return err
	}

	for done := false; !done; {
		if err := ctx.Err(); err != nil {
			return errors.Join(err, backup.Finish())
		}
		if done, err = backup.Step(pagesAtOnce); err != nil {
			return errors.Join(err, backup.Finish())
		}
	}
	return backup.Finish()
}

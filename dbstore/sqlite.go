package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/mattn/go-sqlite3"
	"github.com/pressly/goose/v3"
	"gorm.io/driver/sqlite"
	"gorm.io/gorm"

	"chancery/audit"
	"chancery/dbstore/internal/pool"
	"chancery/internal/dburl"
	"chancery/migrations"
)

func sqliteDialect() dialect {
	return dialect{name: "sqlite", rebind: hideValues}
}

// hideValues puts a unary plus, which changes no value, before compared placeholders. Otherwise the planner may look at what
// is bound, and then parses and plans the statement again at each use (sqlite.org/c3ref/prepare.html). So the condition of a
// partial index must be written out.
func hideValues(query string) string { return strings.ReplaceAll(query, "= ?", "= +?") }

// writerPragmas are the settings that a URL cannot give (sqlite.org/pragma.html).
//   - Serials and key hashes are random, so each row changes a different page of its index, and the log takes whole pages:
//     smaller ones write less. An existing file keeps its page size.
//   - The log is copied into the file beside the commits (wal.go). Only if that falls far behind does a commit do it.
//   - A log that has grown behind a slow reader is cut back to 64 MiB once it restarts.
//   - What undoes a single statement stays in memory.
const writerPragmas = `PRAGMA page_size = 1024; PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 80000;
	PRAGMA journal_size_limit = 67108864; PRAGMA temp_store = MEMORY`

// openSQLite opens or creates a database file. The folder must exist.
func openSQLite(ctx context.Context, path string) (*Store, error) {
	if err := dburl.CheckSQLite(path); err != nil {
		return nil, fmt.Errorf("database: %w", err)
	}

	keepMemory()
	if err := writable(path); err != nil {
		return nil, fmt.Errorf("database: %w", err)
	}

	// A new file is private to this user, and so are -wal and -shm, which SQLite creates with the same mode. An existing file is not
	// touched: closing it here would drop SQLite's locks on it.
	switch f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600); {
	case err == nil:
		f.Close()
	case !errors.Is(err, fs.ErrExist):
		return nil, fmt.Errorf("database: %w", err)
	}

	// synchronous(FULL): a commit is on the disk when it returns, which P1 relies on. secure_delete(FAST): what is deleted
	// inside a page that is written anyway is overwritten.
	// database/sql gives a connection to one goroutine at a time, so SQLite needs no mutex for it.
	const common = "_synchronous=FULL&_busy_timeout=10000&_foreign_keys=on&_secure_delete=fast&_mutex=no"

	// Negative sizes are KiB. The caches hold the upper levels of the indexes; larger ones would fill with pages that are
	// written once, and that the kernel has too.
	rwdb := pool.SQLite(sqliteFile(path)+"?"+common+"&_txlock=immediate&_cache_size=-8192", writerPragmas)
	rwdb.SetMaxOpenConns(1)
	s := newStore(sqliteDialect())
	s.db.rwdb = rwdb
	s.path = path

	files, err := fs.Sub(migrations.SQLite, "sqlite")
	if err == nil {
		s.schema, err = migrate(ctx, rwdb, goose.DialectSQLite3, files)
	}
	if err == nil {
		s.db.parts, err = sqliteParts(ctx, rwdb)
	}
	if err == nil {
		s.wal = newCheckpointer(path, common, &s.mu)
		s.conn, err = rwdb.Conn(ctx)
	}
	if err == nil {
		s.files, err = filesOfSQLite(path)
	}
	if err == nil {
		err = s.readSQLite(sqliteFile(path) + "?" + common + "&_query_only=on&_cache_size=-4096&_stmt_cache_size=64")
	}
	if isCorrupt(err) { // a repair must be able to open the file
		err = fmt.Errorf("%w: %v", audit.ErrCorruptRows, err)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("database %s: %w", path, err), s.Close())
	}

	return s, nil
}

// sqliteParts makes the index of substrings of names, and reports whether the index exists: the library has FTS5 only if the program was
// built with the tag sqlite_fts5. That is why this one table is not in a migration.
func sqliteParts(ctx context.Context, db *sql.DB) (bool, error) {
	var has bool
	if err := db.QueryRowContext(ctx, "SELECT sqlite_compileoption_used('ENABLE_FTS5')").Scan(&has); err != nil || !has {
		return false, err
	}
	_, err := db.ExecContext(ctx,
		"CREATE VIRTUAL TABLE IF NOT EXISTS inventory_text USING fts5(text, content='', columnsize=0, detail=none, tokenize='trigram')")
	return err == nil, err
}

func sqliteFile(path string) string {
	return (&url.URL{Scheme: "file", Opaque: filepath.Clean(path)}).String()
}

func snapshotSQLite(ctx context.Context, path string) (*Store, error) {
	if err := dburl.CheckSQLite(path); err != nil {
		return nil, fmt.Errorf("database: %w", err)
	}
	if _, err := os.Stat(path); err != nil {
		return nil, fmt.Errorf("database: %w", err)
	}

	s := newStore(sqliteDialect())
	s.path = path
	if err := s.readSQLite(sqliteFile(path) + "?mode=ro&_busy_timeout=10000&_query_only=on"); err != nil {
		return nil, err
	}
	s.db.rodb.db.SetMaxOpenConns(1) // the one connection stays in its read transaction
	if _, err := s.db.rodb.db.ExecContext(ctx, "BEGIN"); err != nil {
		return nil, errors.Join(MapError(err), s.Close())
	}

	return s, nil
}

func (s *Store) readSQLite(dsn string) (err error) {
	db := pool.SQLite(dsn)
	db.SetMaxOpenConns(poolSize())
	db.SetMaxIdleConns(poolSize())
	s.db.rodb = reads{ConnPool: db, db: db, rebind: s.db.rebind}
	s.db.ro, err = gorm.Open(sqlite.Dialector{Conn: db}, gormConfig(true))
	if err != nil {
		return err
	}

	// gorm prepares its statements, and so goes past rodb.
	count := func(*gorm.DB) { AtStatement() }
	return errors.Join(s.db.ro.Callback().Query().Register("count", count), s.db.ro.Callback().Row().Register("count", count))
}

func writable(path string) error {
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, ".writable-*")
	if err != nil {
		return fmt.Errorf("folder %s is not writable: %w; make it writable for this user or name another", dir, errors.Unwrap(err))
	}
	f.Close()
	return os.Remove(f.Name())
}

func sqliteError(err error) error {
	var se sqlite3.Error
	switch {
	case !errors.As(err, &se):
		return nil
	case se.ExtendedCode == sqlite3.ErrConstraintUnique || se.ExtendedCode == sqlite3.ErrConstraintPrimaryKey:
		return audit.ErrExists
	case se.Code == sqlite3.ErrFull:
		return fmt.Errorf("%w: %w: %w", audit.ErrUnavailable, audit.ErrDiskFull, err)
	case isCorrupt(se):
		noteCorruption()
		return fmt.Errorf("%w: %w: %w", audit.ErrUnavailable, audit.ErrCorrupt, err)
	case se.Code != sqlite3.ErrConstraint:
		return fmt.Errorf("%w: %w", audit.ErrUnavailable, err) // I/O error, lock: nobody's fault
	}

	return err
}

// commitErrorSQLite reports what a failed COMMIT means. A full disk or a lock rolls back the transaction. After a failed
// fsync the kernel may have dropped the pages while a second fsync would say "fine", so nothing more is written (AUD-14). For
// any other error SQLite does not say how much of it reached the disk.
func commitErrorSQLite(se sqlite3.Error) error {
	switch {
	case se.ExtendedCode == sqlite3.ErrIoErrFsync, se.ExtendedCode == sqlite3.ErrIoErrDirFsync:
		return audit.ErrDisk
	case se.Code == sqlite3.ErrFull:
		return fmt.Errorf("%w: %w", audit.ErrUnavailable, audit.ErrDiskFull)
	case se.Code == sqlite3.ErrBusy, se.Code == sqlite3.ErrLocked, se.Code == sqlite3.ErrConstraint, se.Code == sqlite3.ErrNomem:
		return audit.ErrUnavailable
	}
	return audit.ErrUncertain
}

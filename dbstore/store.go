package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"chancery/audit"
)

// Store is an open database. Its own methods serve the ledger and a few small tables; the larger groups of tables
// have readers of their own, such as [CAReader].
type Store struct {
	pools
	schema  schema
	without []string // settings that may be off, see [checkWithout]
	risks   []string // found at the start

	mu    sync.Mutex // one Update at a time
	conn  *sql.Conn  // the only connection that writes; nil while there is none
	stmts map[string]*sql.Stmt
}

// dialect is what differs between the databases.
type dialect struct {
	name  string
	begin string // begins the write transaction
	head  string // reads the head row, and locks it where others may write
	// rebind rewrites the placeholders of a statement, ?, as the database expects them.
	rebind func(string) string
	// node is the node whose advisory lock the writing connection holds (PostgreSQL).
	node string
}

// Check refuses configuration values that [Open] could never open, without touching a database.
func Check(database string, without ...string) error {
	if err := checkWithout(database, without); err != nil {
		return err
	}
	if path, ok := strings.CutPrefix(database, "sqlite:"); ok {
		return checkSQLite(path)
	}
	return nil
}

// Open opens the database of a configuration value, "sqlite:PATH" or
// "postgres://…", and brings its schema up to date. without names settings of PostgreSQL that may be
// off, see [checkWithout].
func Open(ctx context.Context, database string, without ...string) (*Store, error) {
	if err := checkWithout(database, without); err != nil {
		return nil, fmt.Errorf("database: %w", err)
	}
	kind, rest, _ := strings.Cut(database, ":")
	switch kind {
	case "sqlite":
		return openSQLite(ctx, rest)
	case "postgres", "postgresql":
		return openPostgres(ctx, database, without)
	}
	// never more: the rest may hold a password
	return nil, fmt.Errorf("database: kind %q is unknown; allowed: sqlite:/path/to/file.db, postgres://user@host/database", kind)
}

// OpenSnapshot opens a database beside a running server: all reads see one snapshot. Nothing is migrated or written.
func OpenSnapshot(ctx context.Context, database string) (*Store, error) {
	var s *Store
	var err error
	tables := "SELECT count(to_regclass('archive_stretch'))"
	if kind, path, _ := strings.Cut(database, ":"); kind == "sqlite" {
		tables = "SELECT count(*) FROM sqlite_master WHERE name = 'archive_stretch'"
		s, err = snapshotSQLite(ctx, path)
	} else {
		s, err = snapshotPostgres(ctx, database)
	}
	if err != nil {
		return nil, err
	}
	var found int
	if err := s.one(ctx, []any{&found}, tables); err != nil {
		return nil, errors.Join(fmt.Errorf("database: %w", err), s.Close())
	}
	s.older, s.rodb.pinned = found == 0, true
	return s, nil
}

// reads is where queries outside the write transaction go.
type reads struct {
	gorm.ConnPool // of the pool, or the one connection of a snapshot
	db            *sql.DB
	rebind        func(string) string
	pinned        bool // to a snapshot
}

// shouldRetry reports whether a query is to be sent again.
func shouldRetry(ctx context.Context, err error) bool {
	var pe *pgconn.PgError
	return ctx.Err() == nil && (connectionLost(err) || errors.As(err, &pe) && pe.Code == oldPlan)
}

// QueryContext sends a query; if the connection died while idle in the pool (after a database restart), it retries on
// another.
func (r reads) QueryContext(ctx context.Context, query string, args ...any) (rows *sql.Rows, err error) {
	for range retries {
		if rows, err = r.ConnPool.QueryContext(ctx, r.rebind(query), args...); !shouldRetry(ctx, err) {
			break
		}
	}
	return rows, err
}

// QueryRowContext is QueryContext for one row.
func (r reads) QueryRowContext(ctx context.Context, query string, args ...any) (row *sql.Row) {
	for range retries {
		if row = r.ConnPool.QueryRowContext(ctx, r.rebind(query), args...); !shouldRetry(ctx, row.Err()) {
			break
		}
	}
	return row
}

// retries is one more than the connections that a pool may hold.
var retries = poolSize() + 1

// poolSize returns the fixed number of connections for reading.
func poolSize() int { return 2 * runtime.GOMAXPROCS(0) }

// snapshot runs fn on one snapshot of the database.
func (r reads) snapshot(ctx context.Context, fn func(reads) error) error {
	tx, err := r.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	if err != nil {
		return mapError(err)
	}
	defer tx.Rollback()
	return fn(reads{ConnPool: tx, db: r.db, rebind: r.rebind, pinned: true})
}

// gormConfig is for reading: gorm neither logs, nor pings, nor wraps in transactions.
func gormConfig(prepare bool) *gorm.Config {
	return &gorm.Config{Logger: logger.Discard, SkipDefaultTransaction: true, PrepareStmt: prepare, DisableAutomaticPing: true}
}

// Close closes all connections. An SQLite file is then complete without its write-ahead log, so that it can be copied.
func (s *Store) Close() error {
	var errs []error
	if s.rodb.db != nil {
		errs = append(errs, s.rodb.db.Close())
	}
	if s.name == "sqlite" && s.conn != nil {
		// SQLite empties the log when its last connection closes, but one that still reads may be open until the process ends.
		// If a reader keeps its snapshot for longer, the log stays, and nothing is lost.
		_ = s.Scrub(context.Background())
	}
	for _, st := range s.stmts {
		errs = append(errs, st.Close())
	}
	if s.conn != nil {
		errs = append(errs, s.conn.Close())
	}
	if s.rwdb != nil {
		errs = append(errs, s.rwdb.Close())
	}
	return errors.Join(errs...)
}

// mapError translates driver errors into the sentinels of package audit.
func mapError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, sql.ErrNoRows), errors.Is(err, gorm.ErrRecordNotFound):
		return audit.ErrNotFound
	}
	if mapped := sqliteError(err); mapped != nil {
		return mapped
	}
	if mapped := postgresError(err); mapped != nil {
		return mapped
	}
	return err
}

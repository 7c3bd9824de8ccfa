package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/internal/dburl"
)

// Store is an open database. Its own methods serve the audit log; all other tables are read by their stores, through [Store.DB].
type Store struct {
	LedgerReader
	declared declared
	schema   schema
	without  []string // settings that may be off, see [dburl.CheckWithout]
	durable  string   // see [durableCondition]
	risks    []string // found at the start
	pooled   bool     // a pooler is in front of PostgreSQL

	mu    sync.Mutex // one Update at a time
	conn  *sql.Conn  // the only connection that writes; nil while there is none
	stmts map[statementKey]preparedStatement
	node  string // the node whose advisory lock that connection holds (PostgreSQL)

	contendedUntil time.Time // see contentionTime

	// See [Store.watchWriter].
	stopHeartbeat func()      // nil on SQLite, and in a snapshot
	committed     atomic.Bool // since the last heartbeat
	stallCause    atomic.Pointer[error]

	// Only SQLite has these.
	path  string
	files openFiles
	wal   *checkpointer

	recordsRedo bool
}

func newStore(d dialect) *Store {
	db := &DB{dialect: d, protector: newProtector()}
	return &Store{LedgerReader: db.Ledger(), stmts: map[statementKey]preparedStatement{}}
}

// DB returns the connections for reading.
func (s *Store) DB() *DB { return s.db }

// SetArchive says where to read what has left the database. It must be called before anything is read.
func (s *Store) SetArchive(files *archive.Archive) { s.db.archive = files }

// dialect is what differs between the databases.
type dialect struct {
	name string
	// rebind rewrites the placeholders of a statement, ?, as the database expects them.
	rebind func(string) string
}

// Open opens the database of a configuration value, "sqlite:PATH" or "postgres://…", and brings its schema up to date. The Store writes the
// audit log's row changes and the row changes of the stores. without names settings of PostgreSQL that may be off, see
// [dburl.CheckWithout].
func Open(ctx context.Context, database string, tableSets []TableSet, without ...string) (*Store, error) {
	s, err := open(ctx, database, without)
	if err != nil {
		return nil, err
	}
	s.declared = declare(tableSets)
	return s, nil
}

func open(ctx context.Context, database string, without []string) (*Store, error) {
	if err := dburl.CheckWithout(database, without); err != nil {
		return nil, fmt.Errorf("database: %w", err)
	}

	kind, rest, _ := strings.Cut(database, ":")
	switch kind {
	case "sqlite":
		if err := CheckNotMoved(rest); err != nil {
			return nil, err
		}
		return openSQLite(ctx, rest)
	case "postgres", "postgresql":
		return openPostgres(ctx, database, without)
	}
	// never more: the rest may hold a password
	return nil, fmt.Errorf("database: kind %q is unknown; allowed: sqlite:/path/to/file.db, postgres://user@host/database", kind)
}

// OpenSnapshot opens a database beside a running server: all reads see one snapshot. Nothing is migrated or written.
func OpenSnapshot(ctx context.Context, database string, tableSets []TableSet) (*Store, error) {
	var s *Store
	var err error
	lacksTable := "SELECT to_regclass(?) IS NULL"
	if kind, path, _ := strings.Cut(database, ":"); kind == "sqlite" {
		lacksTable = "SELECT count(*) = 0 FROM sqlite_master WHERE name = ?"
		s, err = snapshotSQLite(ctx, path)
	} else {
		s, err = snapshotPostgres(ctx, database)
	}
	if err != nil {
		return nil, err
	}

	for table, lacking := range map[string]*bool{
		"archive_stretch":  &s.db.older,
		"protected_change": &s.db.unprotectable,
		"evidence_ending":  &s.db.withoutEndings,
	} {
		if err := s.db.One(ctx, []any{lacking}, lacksTable, table); err != nil {
			return nil, errors.Join(fmt.Errorf("database: %w", err), s.Close())
		}
	}

	s.declared = declare(tableSets)
	s.db.protector = nil
	s.db.rodb.pinned = true
	return s, nil
}

// Close closes all connections. An SQLite file is then complete without its write-ahead log, so that it can be copied.
func (s *Store) Close() error {
	if s.stopHeartbeat != nil {
		s.stopHeartbeat()
	}

	var errs []error
	if s.wal != nil {
		errs = append(errs, s.wal.close())
	}
	if s.db.rodb.db != nil {
		errs = append(errs, s.db.rodb.db.Close())
	}

	if !s.db.Postgres() && s.conn != nil {
		// SQLite empties the log when its last connection closes, but a connection that still reads may be open until the process ends. If
		// a reader keeps its snapshot for longer, the log stays, and nothing is lost.
		if err := s.Scrub(context.Background()); errors.Is(err, audit.ErrDisk) {
			return err // closing the last connection would remove the log; see checkpointer
		}
	}

	for _, st := range s.stmts {
		errs = append(errs, st.Close())
	}
	if s.conn != nil {
		errs = append(errs, s.conn.Close())
	}
	if s.db.rwdb != nil {
		errs = append(errs, s.db.rwdb.Close())
	}
	if s.db.protector != nil {
		errs = append(errs, s.db.protector.close())
	}

	return errors.Join(errs...)
}

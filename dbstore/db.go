package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"runtime"

	"github.com/jackc/pgx/v5/pgconn"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore/dbkey"
)

// DB is what the stores read with: the connections outside the write transaction, or one snapshot of them. It sees only what is committed.
// Statements have ? as their placeholder on both databases.
type DB struct {
	dialect
	ro      *gorm.DB
	rodb    reads
	rwdb    *sql.DB
	archive *archive.Archive
	quiet   *quietPeriod // nil on SQLite, and in a snapshot
	parts   bool         // there is an index of substrings of names
	older   bool         // a snapshot of a database from before there was an archive

	withoutEndings bool // a snapshot of a database from before the table evidence_ending

	protector     *protector // nil in a snapshot
	rowKey        *dbkey.Key // of a snapshot
	wrappingKey   *dbkey.Key // nil without the database secret
	lastDecision  int64      // of a snapshot whose tables are checked; see [protection.State]
	unprotectable bool       // a snapshot of a database from before there was protection
}

// Postgres reports whether the database is PostgreSQL, and not SQLite.
func (db *DB) Postgres() bool { return db.name == "postgres" }

// Cacheable reports whether rows may be kept in memory, which is so where this process is the only writer. On PostgreSQL, what one
// node changes must hold on all others at once; and a snapshot must not see what came after it.
func (db *DB) Cacheable() bool { return !db.Postgres() && !db.rodb.pinned }

// HasTextIndex reports whether substrings can be indexed. SQLite needs FTS5 for that.
func (db *DB) HasTextIndex() bool { return db.parts }

// HasArchive reports whether the tables of the archive exist. They may not in a snapshot, which is never migrated.
func (db *DB) HasArchive() bool { return !db.older }

// HasEndings reports whether the table evidence_ending exists, which it too may not in a snapshot.
func (db *DB) HasEndings() bool { return !db.withoutEndings }

// Archive returns the files with what has left the database.
func (db *DB) Archive() *archive.Archive { return db.archive }

// Each calls fn for every row of a query; fn scans it, and must not query.
func (db *DB) Each(ctx context.Context, fn func(*sql.Rows) error, query string, args ...any) error {
	rows, err := db.Query(ctx, query, args...)
	if err != nil {
		return MapError(err)
	}
	return forRows(rows, fn)
}

func forRows(rows *sql.Rows, fn func(*sql.Rows) error) error {
	defer rows.Close()

	for rows.Next() {
		if err := fn(rows); err != nil {
			return MapError(err)
		}
	}
	return MapError(rows.Err())
}

// One reads one row that an index finds at once; a missing row gives audit.ErrNotFound.
func (db *DB) One(ctx context.Context, dest []any, query string, args ...any) error {
	return MapError(db.QueryRow(db.Brief(ctx), query, args...).Scan(dest...))
}

// Numbers returns the one column of a query.
func (db *DB) Numbers(ctx context.Context, query string, args ...any) (out []uint64, err error) {
	err = db.Each(ctx, func(rows *sql.Rows) error {
		out = append(out, 0)
		return rows.Scan(&out[len(out)-1])
	}, query, args...)
	return out, err
}

// Query sends a query. Its errors are the driver's, so pass them through [MapError].
func (db *DB) Query(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return db.rodb.QueryContext(ctx, query, args...)
}

// QueryRow is [DB.Query] for one row.
func (db *DB) QueryRow(ctx context.Context, query string, args ...any) *sql.Row {
	return db.rodb.QueryRowContext(ctx, query, args...)
}

// ORM begins a query with gorm. Its errors too must pass through [MapError].
func (db *DB) ORM(ctx context.Context) *gorm.DB { return db.ro.WithContext(ctx) }

// Brief returns the context for a query that takes microseconds. On SQLite, watching for cancellation would cost more than
// the query.
func (db *DB) Brief(ctx context.Context) context.Context {
	if !db.Postgres() && ctx.Err() == nil {
		return context.Background()
	}
	return ctx
}

// Snapshot runs fn on one snapshot of the database. If db is a snapshot already, fn gets that snapshot.
func (db *DB) Snapshot(ctx context.Context, fn func(snap *DB) error) error {
	if db.rodb.pinned {
		return fn(db)
	}

	tx, err := db.rodb.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	if err != nil {
		return MapError(err)
	}
	defer tx.Rollback()

	snap := &DB{
		dialect: db.dialect,
		ro:      db.ro.Session(&gorm.Session{NewDB: true, Context: ctx}),
		rodb:    reads{ConnPool: tx, db: db.rodb.db, rebind: db.rebind, pinned: true},
		archive: db.archive,
		parts:   db.parts,
		rowKey:  db.RowKey(),

		wrappingKey: db.wrappingKey,
	}
	snap.ro.Statement.ConnPool = snap.rodb
	return fn(snap)
}

// BeginAside begins a write transaction on PostgreSQL beside the audit log's transaction, so that no entry waits for it. It is only for an
// index that can be computed again from other rows. Its statements need [DB.Rebind].
func (db *DB) BeginAside(ctx context.Context) (*sql.Tx, error) {
	if !db.Postgres() || db.rodb.pinned {
		return nil, errors.New("dbstore: only the audit log's transaction may write here")
	}
	return db.rwdb.BeginTx(ctx, nil)
}

// Rebind rewrites the placeholders of a statement as the database expects them.
func (db *DB) Rebind(query string) string { return db.rebind(query) }

// reads is where queries outside the write transaction go.
type reads struct {
	gorm.ConnPool // the connections of the pool, or the one connection of a snapshot
	db            *sql.DB
	rebind        func(string) string
	pinned        bool // to a snapshot
}

// AtStatement is called for each statement that is sent to the database. The tests' build sets it at its start, to count them.
var AtStatement = func() {}

// count leaves out the copies in memory, which have no pool.
func (r reads) count() {
	if r.db != nil {
		AtStatement()
	}
}

// shouldRetry reports whether a query is to be sent again.
func shouldRetry(ctx context.Context, err error) bool {
	var pe *pgconn.PgError
	return ctx.Err() == nil && (connectionLost(err) || errors.As(err, &pe) && pe.Code == oldPlan)
}

// QueryContext sends a query; if the connection died while idle in the pool (after a database restart), it retries on
// another.
func (r reads) QueryContext(ctx context.Context, query string, args ...any) (rows *sql.Rows, err error) {
	r.count()
	for range retries {
		if rows, err = r.ConnPool.QueryContext(ctx, r.rebind(query), args...); !shouldRetry(ctx, err) {
			break
		}
	}
	return rows, err
}

// QueryRowContext is QueryContext for one row.
func (r reads) QueryRowContext(ctx context.Context, query string, args ...any) (row *sql.Row) {
	r.count()
	for range retries {
		if row = r.ConnPool.QueryRowContext(ctx, r.rebind(query), args...); !shouldRetry(ctx, row.Err()) {
			break
		}
	}
	return row
}

// retries is one more than the connections that a pool may hold.
var retries = max(poolSize(), distantPoolSize) + 1

// poolSize returns the fixed number of connections for reading.
func poolSize() int { return 2 * runtime.GOMAXPROCS(0) }

// gormConfig is for reading: gorm neither logs, nor pings, nor wraps in transactions.
func gormConfig(prepare bool) *gorm.Config {
	return &gorm.Config{Logger: logger.Discard, SkipDefaultTransaction: true, PrepareStmt: prepare, DisableAutomaticPing: true}
}

// MapError translates driver errors into the sentinels of package audit.
func MapError(err error) error {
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

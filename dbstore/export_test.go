package dbstore

import (
	"context"
	"database/sql"
	"os"

	"gorm.io/gorm"

	"chancery/audit"
)

// Stores reports whether a writer is declared for a projection.
func (s *Store) Stores(p audit.Projection) bool { return len(s.declared.writersOf(p)) > 0 }

// Reading is how many connections for reading are in use, and how many there are.
func (s *Store) Reading() (used, all int) { return s.db.rodb.db.Stats().InUse, poolSize() }

// Reader takes a connection for reading from the pool.
func (s *Store) Reader(ctx context.Context) (*sql.Conn, error) { return s.db.rodb.db.Conn(ctx) }

// Exposed are the risks of the connection to a database.
func Exposed(url string) []string { return exposed(url) }

// explaining is a pool that reports SQLite's plan of each query.
type explaining struct {
	gorm.ConnPool
	step func(step string)
}

func (e explaining) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	if err := e.explain(ctx, query, args); err != nil {
		return nil, err
	}
	return e.ConnPool.QueryContext(ctx, query, args...)
}

func (e explaining) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	_ = e.explain(ctx, query, args) // the query fails in the same way
	return e.ConnPool.QueryRowContext(ctx, query, args...)
}

func (e explaining) explain(ctx context.Context, query string, args []any) error {
	rows, err := e.ConnPool.QueryContext(ctx, "EXPLAIN QUERY PLAN "+query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		var unused int
		var step string
		if err := rows.Scan(&unused, &unused, &unused, &step); err != nil {
			return err
		}
		e.step(step)
	}

	return rows.Err()
}

// Explain has a function called for each step in the plans of later queries.
func (s *Store) Explain(step func(step string)) {
	s.db.rodb.ConnPool = explaining{s.db.rodb.ConnPool, step}
}

// AwaitCheckpointer returns when no pages are being copied from SQLite's log.
func (s *Store) AwaitCheckpointer() {
	s.wal.running.Lock()
	defer s.wal.running.Unlock()
}

// SyncInstead has the checkpointer sync another file.
func (s *Store) SyncInstead(f *os.File) { s.wal.file = int(f.Fd()) }

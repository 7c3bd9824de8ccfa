package dbstore

import (
	"context"
	"database/sql"
	"testing"

	"gorm.io/gorm"
)

// SmallSearchSteps lets a few hundred rows be what millions are in service.
func SmallSearchSteps(t testing.TB) {
	steps0, bits := searchSteps, segmentBits
	searchSteps, segmentBits = steps{first: 5, few: 20, atOnce: 7, round: 11}, 5
	t.Cleanup(func() { searchSteps, segmentBits = steps0, bits })
}

// Successor is the condition by which a certificate's successor is found.
const Successor = successor

// Reading is how many connections for reading are in use, and how many there are.
func (s *Store) Reading() (used, all int) { return s.rodb.db.Stats().InUse, poolSize() }

// Reader takes a connection for reading from the pool.
func (s *Store) Reader(ctx context.Context) (*sql.Conn, error) { return s.rodb.db.Conn(ctx) }

// Exposed are the risks of the connection to a database.
func Exposed(url string) []string { return exposed(url) }

// Unissued is the condition by which failed and stale orders are found.
const Unissued = unissued

// Stored returns a reader that bypasses what is kept in memory.
func (s *Store) Stored() *ACMEReader {
	return (&pools{dialect: s.dialect, ro: s.ro, rodb: s.rodb}).ACME()
}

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
	s.rodb.ConnPool = explaining{s.rodb.ConnPool, step}
}

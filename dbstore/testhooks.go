package dbstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"os"

	"gorm.io/gorm"

	"chancery/audit"
	"chancery/dbstore/internal/pool"
)

// This file gives the package's external tests access to its internals. It is not an export_test.go, because Go would then compile
// every package below this one again for the test binary. Only tests may use it (TestHooksAreForTestsOnly).

// StoreHooks are the internals of a [Store].
type StoreHooks struct{ *Store }

// ForTest returns the internals of a store.
func ForTest(s *Store) StoreHooks { return StoreHooks{s} }

// WrapConnectionsForTest passes each later connection of this process through a function.
func WrapConnectionsForTest(wrap func(driver.Conn) driver.Conn) { pool.WrapForTest(wrap) }

// ClearCaches makes the next reads go to the database.
func (s StoreHooks) ClearCaches() { s.declared.clearCaches() }

// Stores reports whether a writer is declared for a row change.
func (s StoreHooks) Stores(p audit.RowChange) bool { return len(s.declared.writersOf(p)) > 0 }

// Reading is how many connections for reading are in use, and how many there are.
func (s StoreHooks) Reading() (used, all int) {
	stats := s.db.rodb.db.Stats()
	return stats.InUse, stats.MaxOpenConnections
}

// Reader takes a connection for reading from the pool.
func (s StoreHooks) Reader(ctx context.Context) (*sql.Conn, error) { return s.db.rodb.db.Conn(ctx) }

// ReadPool returns the place of the pool for reading, so that a test can wrap it.
func (s StoreHooks) ReadPool() *gorm.ConnPool { return &s.db.rodb.ConnPool }

// AwaitCheckpointer returns when no pages are being copied from SQLite's log.
func (s StoreHooks) AwaitCheckpointer() {
	s.wal.running.Lock()
	defer s.wal.running.Unlock()
}

// SyncInstead has the checkpointer sync another file.
func (s StoreHooks) SyncInstead(f *os.File) { s.wal.file = int(f.Fd()) }

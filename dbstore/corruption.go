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

	"chancery/audit"
	"chancery/dbstore/internal/pool"
)

// This file finds and repairs damaged pages of a SQLite file. PostgreSQL is copied row by row, so its damaged indexes reach no backup, and
// its damaged tables make the backup fail.

var corruptionSeen = make(chan struct{}, 1)

// CorruptionSeen yields a value after SQLite has met a damaged page in any file. [Store.CheckPages] tells whether it was the database.
func CorruptionSeen() <-chan struct{} { return corruptionSeen }

func isCorrupt(err error) bool {
	failure, ok := errors.AsType[sqlite3.Error](err)
	return ok && (failure.Code == sqlite3.ErrCorrupt || failure.Code == sqlite3.ErrNotADB)
}

func noteCorruption() {
	select {
	case corruptionSeen <- struct{}{}:
	default:
	}
}

// CheckPages runs SQLite's integrity check on the file as it is now. Errors: [audit.ErrCorrupt], and [audit.ErrCorruptRows] if more than
// indexes is damaged.
func (s *Store) CheckPages(ctx context.Context) error {
	if s.db.Postgres() {
		return nil
	}
	return checkPages(ctx, s.path)
}

// checkPages makes a connection of its own, so that no cached page hides the damage.
func checkPages(ctx context.Context, file string) error {
	db := pool.SQLite(sqliteFile(file) + "?mode=ro&_busy_timeout=10000")
	defer db.Close()

	// The check stops at its first finding (sqlite.org/pragma.html#pragma_integrity_check).
	var finding string
	err := db.QueryRowContext(ctx, "PRAGMA integrity_check(1)").Scan(&finding)
	finding = strings.TrimPrefix(finding, "*** in database main ***\n")
	mayBeIndex := true
	switch {
	case isCorrupt(err):
		finding = err.Error()
	case err != nil:
		return MapError(err)
	case finding == "ok":
		return nil
	default:
		mayBeIndex = blamesIndex(ctx, db, finding)
	}

	err = readAllRows(ctx, db)
	switch {
	case isCorrupt(err), !mayBeIndex:
		return fmt.Errorf("%w (%s)", audit.ErrCorruptRows, finding)
	case err != nil:
		return MapError(err)
	}
	return fmt.Errorf("%w (%s)", audit.ErrCorrupt, finding)
}

// blamesIndex reports whether a finding is about the pages of an index. If an index and its table merely disagree, the table may be the
// one with an outdated page, and a new index would hide the loss. The forms are those of checkTreePage in SQLite's btree.c.
func blamesIndex(ctx context.Context, db *sql.DB, finding string) bool {
	var root int
	if _, err := fmt.Sscanf(finding, "Tree %d", &root); err != nil {
		return strings.Contains(finding, "inventory_text")
	}

	names, _ := texts(ctx, db, "SELECT name FROM sqlite_master WHERE rootpage = ? AND (type = 'index' OR NOT "+notOfTextIndex+")", root)
	return len(names) > 0
}

// The index of names keeps its data in tables, but it is computed from other rows as any index is.
const (
	notOfTextIndex = "name NOT LIKE 'inventory_text%'"
	tablesWithRows = "type = 'table' AND name NOT LIKE 'sqlite%' AND " + notOfTextIndex
)

// allRowsOf is a query that uses no index. The condition keeps an INSERT from copying the indexes' pages (xferOptimization in insert.c).
func allRowsOf(table string) string { return "SELECT * FROM " + table + " NOT INDEXED WHERE 1" }

func readAllRows(ctx context.Context, db *sql.DB) error {
	names, err := texts(ctx, db, "SELECT name FROM sqlite_master WHERE "+tablesWithRows)
	if err != nil {
		return err
	}

	for _, table := range names {
		if err := readRows(ctx, db, table); err != nil {
			return err
		}
	}
	return nil
}

func readRows(ctx context.Context, db *sql.DB, table string) error {
	rows, err := db.QueryContext(ctx, allRowsOf(quoted(table)))
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		// The driver fetches every value.
	}
	return rows.Err()
}

// RebuildIndexes writes a file with damaged pages again from its rows, and reports whether it had any. No server may be running, and
// [Store.RebuildDerived] must follow. Errors: [audit.ErrCorruptRows].
//
// REINDEX and VACUUM cannot do this, because both read the pages of the old indexes.
func (s *Store) RebuildIndexes(ctx context.Context) (bool, error) {
	damage := s.CheckPages(ctx)
	if !errors.Is(damage, audit.ErrCorrupt) || errors.Is(damage, audit.ErrCorruptRows) {
		return false, damage
	}

	// The name is fixed, so that what a crash has left is removed the next time.
	work := s.path + ".repair"
	if err := errors.Join(os.RemoveAll(work), os.Mkdir(work, 0o700)); err != nil {
		return false, err
	}
	defer os.RemoveAll(work)

	file := filepath.Join(work, "rows.db")
	if err := copyRows(ctx, s.path, file); err != nil {
		return false, fmt.Errorf("%w, and they cannot be copied: %v", audit.ErrCorruptRows, err)
	}

	// The pages go back in one transaction, so a crash leaves the old file or the new one.
	rebuilt := pool.SQLite(sqliteFile(file) + "?mode=ro")
	defer rebuilt.Close()
	from, err := rebuilt.Conn(ctx)
	if err != nil {
		return false, err
	}
	defer from.Close()

	s.mu.Lock()
	defer s.mu.Unlock()
	return true, copyPages(ctx, from, s.conn)
}

// copyRows fills a new file with the schema and the rows of another one. The index of names stays empty.
func copyRows(ctx context.Context, source, file string) error {
	db, err := openUnsynced(file)
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(1) // the connection that has the source attached

	if _, err := db.ExecContext(ctx, "ATTACH ? AS old", sqliteFile(source)+"?mode=ro"); err != nil {
		return err
	}

	// Indexes and triggers come after the rows.
	var statements []string
	for _, query := range []string{
		"SELECT 'PRAGMA main.page_size = ' || page_size FROM pragma_page_size WHERE schema = 'old'",
		"SELECT sql FROM old.sqlite_master WHERE " + tablesWithRows + " OR name = 'inventory_text'",
		`SELECT format('INSERT INTO main."%w" ` + allRowsOf(`old."%w"`) + `', name, name) FROM old.sqlite_master WHERE ` + tablesWithRows,
		"SELECT sql FROM old.sqlite_master WHERE type != 'table' AND sql NOT NULL AND " + notOfTextIndex + " ORDER BY rowid",
	} {
		more, err := texts(ctx, db, query)
		if err != nil {
			return err
		}
		statements = append(statements, more...)
	}

	for _, statement := range statements {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// WithRepairRemedy adds the next step to an error about damaged pages.
func WithRepairRemedy(err error) error {
	switch {
	case errors.Is(err, audit.ErrCorruptRows):
		return fmt.Errorf("%w. Check the disk, and then restore the database with chancery recover", err)
	case errors.Is(err, audit.ErrCorrupt):
		return fmt.Errorf("%w. Check the disk, and then run chancery audit repair while the server is stopped", err)
	}
	return err
}

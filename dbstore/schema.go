package dbstore

import (
	"context"
	"database/sql"
	"fmt"
	"io/fs"
	"slices"
	"strconv"

	"github.com/pressly/goose/v3"

	"chancery/audit"
)

// schema are the migrations that this program knows, by number. Numbers are assigned when work on a migration starts, and a
// higher one may ship before a lower one. So each file is tracked individually, and the highest number means little.
type schema []int64

// knows reports whether this program can write what a migration has made; 0 is none.
func (s schema) knows(migration int64) bool { return migration == 0 || slices.Contains(s, migration) }

// list returns the numbers that [schema.knows], for SQL.
func (s schema) list() string {
	text := []byte{'0'}
	for _, migration := range s {
		text = strconv.AppendInt(append(text, ','), migration, 10)
	}
	return string(text)
}

func (s schema) newest() int64 { return slices.Max(s) }

// migrate brings the schema up to date with the numbered files of the dialect. If several nodes start at once, one does it,
// under the lock of opts.
func migrate(ctx context.Context, db *sql.DB, d goose.Dialect, files fs.FS, opts ...goose.ProviderOption) (known schema, err error) {
	p, err := goose.NewProvider(d, db, files, append(opts, goose.WithAllowOutofOrder(true))...)
	if err != nil {
		return nil, fmt.Errorf("reading migrations: %w", err)
	}

	for _, f := range p.ListSources() {
		known = append(known, f.Version)
	}
	if _, err := p.GetDBVersion(ctx); err != nil { // makes the table of versions
		return nil, fmt.Errorf("reading the schema version: %w", err)
	}

	var newest int64
	rows, err := db.QueryContext(ctx, "SELECT version_id FROM "+goose.DefaultTablename)
	if err != nil {
		return nil, fmt.Errorf("reading the schema version: %w", err)
	}
	defer rows.Close()

	for rows.Next() {
		var have int64
		if err := rows.Scan(&have); err != nil {
			return nil, fmt.Errorf("reading the schema version: %w", err)
		}
		if !known.knows(have) {
			newest = max(newest, have)
		}
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("reading the schema version: %w", err)
	}

	if newest > 0 {
		return nil, fmt.Errorf("%w: schema %d is from a newer version; start the newer one", audit.ErrSchema, newest)
	}
	if _, err := p.Up(ctx); err != nil {
		return nil, fmt.Errorf("bringing the schema up to date: %w", err)
	}

	return known, nil
}

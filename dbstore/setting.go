package dbstore

import (
	"context"
	"crypto/rand"
	"database/sql"
	"strings"

	"chancery/audit"
)

// probe writes a page, to show that a commit reaches the disk.
func probe(t *Tx, p audit.Probe) error {
	page := make([]byte, 4096) // different bytes each time, because SQLite skips unchanged pages
	rand.Read(page)

	const upsert = "INSERT INTO write_probe (node, page) VALUES (?, ?) ON CONFLICT (node) DO UPDATE SET page = excluded.page"
	return t.inMode(runOnly, func() error { return t.putStored(upsert, p.Node, page) })
}

// Setting returns a small value that is kept under a name, or audit.ErrNotFound.
func (s *Store) Setting(ctx context.Context, name string) ([]byte, error) {
	var v []byte
	err := s.db.Protected().One(ctx, []any{&v}, "SELECT value FROM setting WHERE name = ?", name)
	return v, err
}

// Settings returns the values whose names begin with a prefix, by the rest of their names.
func (s *Store) Settings(ctx context.Context, prefix string) (map[string][]byte, error) {
	values := map[string][]byte{}
	err := s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var name string
		var value []byte
		if err := rows.Scan(&name, &value); err != nil {
			return err
		}

		if rest, ok := strings.CutPrefix(name, prefix); ok {
			values[rest] = value
		}
		return nil
	}, "SELECT name, value FROM setting")
	return values, err
}

// redactSetting keeps the server's own keys out of the table. Their names end in -key or -secret, and a server that lacks one
// makes another.
func redactSetting(row Row) (keep bool) {
	name, _ := row["name"].(string)
	return !strings.HasSuffix(name, "-key") && !strings.HasSuffix(name, "-secret")
}

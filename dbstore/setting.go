package dbstore

import (
	"context"
	"crypto/rand"

	"chancery/audit"
)

// probe writes a page, to show that a commit reaches the disk.
func probe(t *Tx, p audit.Probe) error {
	page := make([]byte, 4096) // different bytes each time, because SQLite skips unchanged pages
	rand.Read(page)
	_, err := t.Exec("INSERT INTO setting (name, value) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value",
		"probe "+p.Node, page)
	return err
}

// Setting returns a small value that is kept under a name, or audit.ErrNotFound.
func (s *Store) Setting(ctx context.Context, name string) ([]byte, error) {
	var v []byte
	err := s.db.QueryRow(ctx, "SELECT value FROM setting WHERE name = ?", name).Scan(&v)
	return v, MapError(err)
}

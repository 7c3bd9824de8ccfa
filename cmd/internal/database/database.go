// Package database opens the database that the settings name, together with its archive. It is apart from package config so that a
// command that only reads settings does not depend on the database's drivers.
package database

import (
	"context"

	"chancery/cmd/internal/config"
	"chancery/dbstore/tables"
)

// Open opens the database for writing. In dev the archive's bucket may be on this machine.
func Open(ctx context.Context, cfg *config.Config, dev bool) (*tables.Store, error) {
	files, err := cfg.OpenArchive(dev)
	if err != nil {
		return nil, err
	}

	db, err := tables.Open(ctx, cfg.Database, cfg.DatabaseWithout...)
	if err != nil {
		return nil, err
	}
	db.SetArchive(files)
	return db, nil
}

// OpenSnapshot opens a snapshot of the database. An operator's command reaches no more than the operator can, so the archive's
// bucket may be on this machine.
func OpenSnapshot(ctx context.Context, cfg *config.Config) (*tables.Store, error) {
	files, err := cfg.OpenArchive(true)
	if err != nil {
		return nil, err
	}

	db, err := tables.OpenSnapshot(ctx, cfg.Database)
	if err != nil {
		return nil, err
	}
	db.SetArchive(files)
	return db, nil
}

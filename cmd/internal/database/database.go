// Package database opens the database that the configuration file names, together with its archive. It is apart from package config so that
// a command that only reads the configuration does not depend on the database's drivers.
package database

import (
	"context"

	"chancery/ca"
	"chancery/cmd/internal/config"
	"chancery/dbstore/tables"
	"chancery/internal/egress"
)

// Open opens the database for a server.
func Open(ctx context.Context, cfg *config.Config, network *egress.Network) (*tables.Store, error) {
	open := func() (*tables.Store, error) { return tables.Open(ctx, cfg.Database, cfg.DatabaseWithout...) }
	return withRecordedRoots(ctx, cfg, network, open)
}

// OpenForCommand opens the database for writing. An operator's command reaches no more than the operator can, so the archive's
// bucket may be on this machine.
func OpenForCommand(ctx context.Context, cfg *config.Config) (*tables.Store, error) {
	network, err := cfg.Network(true)
	if err != nil {
		return nil, err
	}
	return Open(ctx, cfg, network)
}

// OpenSnapshot is [OpenForCommand] for a snapshot of the database.
func OpenSnapshot(ctx context.Context, cfg *config.Config) (*tables.Store, error) {
	network, err := cfg.Network(true)
	if err != nil {
		return nil, err
	}
	return withRecordedRoots(ctx, cfg, network, func() (*tables.Store, error) { return tables.OpenSnapshot(ctx, cfg.Database) })
}

// OpenServerSnapshot opens a snapshot for a server that is running. Its network trusts the roots that it has verified already, and must
// not take others from rows that nobody has.
func OpenServerSnapshot(ctx context.Context, cfg *config.Config, network *egress.Network) (*tables.Store, error) {
	return withArchive(cfg, network, func() (*tables.Store, error) { return tables.OpenSnapshot(ctx, cfg.Database) })
}

// opener opens the database in one of its modes.
type opener func() (*tables.Store, error)

func withArchive(cfg *config.Config, network *egress.Network, open opener) (*tables.Store, error) {
	files, err := cfg.OpenArchive(network)
	if err != nil {
		return nil, err
	}

	db, err := open()
	if err != nil {
		return nil, err
	}
	db.SetArchive(files)

	// Most commands work without the secret. A command that reads archived personal data says that it is missing.
	if secret, err := cfg.DatabaseSecret(); err == nil {
		db.UnlockArchive(secret)
	}

	return db, nil
}

// withRecordedRoots is [withArchive] for a process whose CA is not open.
func withRecordedRoots(ctx context.Context, cfg *config.Config, network *egress.Network, open opener) (*tables.Store, error) {
	db, err := withArchive(cfg, network, open)
	if err != nil {
		return nil, err
	}

	// The bucket may have its certificate from this CA, and is read before the CA is open, or without it. A damaged database must
	// still open, to be verified or recovered: the bucket then has to be trusted by the system's roots.
	mayUseBucket := cfg.Archive.S3 != nil || len(cfg.Backup.To) > 0
	hasTables := db.DB().HasArchive() // on PostgreSQL, a query that fails would end the snapshot
	if mayUseBucket && hasTables {
		if issuers, err := db.CA().Issuers(ctx); err == nil {
			_ = network.Trust(recordedRoots(issuers))
		}
	}

	return db, nil
}

// recordedRoots returns the roots above the issuers and their cross-certificates, whether or not these have expired. It stands in
// for [ca.Registry.Roots] until the CA is open.
func recordedRoots(issuers []ca.IssuerRecord) (roots [][]byte) {
	for _, issuer := range issuers {
		if issuer.Parent == issuer.Name {
			top := issuer.DER
			if adoption := issuer.Adoption; adoption != nil && len(adoption.Above) > 0 {
				top = adoption.Above[len(adoption.Above)-1]
			}
			roots = append(roots, top)
		}

		for _, cross := range issuer.Cross {
			if len(cross.Above) > 0 {
				roots = append(roots, cross.Above[len(cross.Above)-1])
			}
		}
	}

	return roots
}

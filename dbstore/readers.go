package dbstore

import (
	"context"
	"database/sql"
	"sync/atomic"

	"gorm.io/gorm"

	"chancery/acme"
	"chancery/audit/archive"
	"chancery/ca"
)

// pools are the connections for everything outside the write transaction.
type pools struct {
	Archive *archive.Archive // where to read what has left the database; it is set before anything is read

	dialect
	ro    *gorm.DB
	rodb  reads
	rwdb  *sql.DB
	parts bool // there is an index of substrings of names
	older bool // a snapshot of a database from before there was an archive
	cache caches
	usual atomic.Pointer[counted]
}

// CAReader reads issuers, certificates, revocations and CRLs.
type CAReader struct{ *pools }

// CA returns the reader of that group.
func (s *pools) CA() *CAReader { return &CAReader{s} }

// InventoryReader reads the inventory, which searches use.
type InventoryReader struct{ *pools }

// Inventory returns the reader of that group.
func (s *pools) Inventory() *InventoryReader { return &InventoryReader{s} }

// ACMEReader reads ACME's accounts, orders and authorizations.
type ACMEReader struct{ *pools }

// ACME returns the reader of that group.
func (s *pools) ACME() *ACMEReader { return &ACMEReader{s} }

// AdminReader reads officers, requests, votes, machines and policies.
type AdminReader struct{ *pools }

// Admin returns the reader of that group.
func (s *pools) Admin() *AdminReader { return &AdminReader{s} }

// ClusterReader reads keys, members, shares and backups.
type ClusterReader struct{ *pools }

// Cluster returns the reader of that group.
func (s *pools) Cluster() *ClusterReader { return &ClusterReader{s} }

// ExportReader reads everything in bulk, for exports.
type ExportReader struct{ *pools }

// Export returns the reader of that group.
func (s *pools) Export() *ExportReader { return &ExportReader{s} }

// each calls fn for every row of a query; fn scans it.
func (s *pools) each(ctx context.Context, fn func(*sql.Rows) error, query string, args ...any) error {
	rows, err := s.rodb.QueryContext(ctx, query, args...)
	if err != nil {
		return mapError(err)
	}
	defer rows.Close()
	for rows.Next() {
		if err := fn(rows); err != nil {
			return mapError(err)
		}
	}
	return mapError(rows.Err())
}

// CAStorage returns what package ca reads.
func (s *Store) CAStorage() ca.Storage {
	r := s.CA()
	return ca.Storage{Issuers: r, Certificates: r, Keys: r, CRLs: r, Inventory: s.Inventory()}
}

// ACMEStorage returns what package acme reads.
func (s *Store) ACMEStorage() acme.Storage {
	r := s.ACME()
	return acme.Storage{Accounts: r, Orders: r, Backlog: r, Inspector: r}
}

// one reads one row that an index finds at once; none is audit.ErrNotFound.
func (s *pools) one(ctx context.Context, dest []any, query string, args ...any) error {
	return mapError(s.rodb.QueryRowContext(s.brief(ctx), query, args...).Scan(dest...))
}

// brief returns the context for a query that takes microseconds. On SQLite, watching for cancellation would cost more than
// the query.
func (s *pools) brief(ctx context.Context) context.Context {
	if s.name == "sqlite" && ctx.Err() == nil {
		return context.Background()
	}
	return ctx
}

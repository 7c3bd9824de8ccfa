// Package tables lists the stores of the database, and opens it with all of them. It is the only package that knows them all: programs and
// tests open a [Store] here, and take the reader of each store from it.
//
// The list does not depend on settings. A feature that is switched off keeps its tables, so that its rows are still backed up,
// recovered and archived.
package tables

import (
	"context"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/dbstore"
	"chancery/dbstore/acme"
	"chancery/dbstore/certificates"
	"chancery/dbstore/cluster"
	"chancery/dbstore/encryption"
	"chancery/dbstore/history"
	"chancery/dbstore/inventory"
	"chancery/dbstore/invitations"
	"chancery/dbstore/jobs"
	"chancery/dbstore/keyusage"
	"chancery/dbstore/logins"
	"chancery/dbstore/notifications"
	"chancery/dbstore/policies"
	"chancery/dbstore/serviceaccounts"
	"chancery/dbstore/sessions"
	"chancery/dbstore/signing"
	"chancery/dbstore/sshcerts"
	"chancery/dbstore/users"
	"chancery/dbstore/witnesses"
)

// tableSets is the list of all stores. Where several store the same row change, they do so in this order.
func tableSets(c caches, index *inventory.Index) []dbstore.TableSet {
	return []dbstore.TableSet{
		users.TableSet(c.people),
		serviceaccounts.TableSet(c.serviceAccounts),
		policies.TableSet(),
		logins.TableSet(),
		sessions.TableSet(),
		cluster.TableSet(),
		keyusage.TableSet(),
		certificates.TableSet(c.certificates),
		inventory.TableSet(index),
		history.TableSet(),
		jobs.TableSet(),
		notifications.TableSet(),
		witnesses.TableSet(),

		invitations.TableSet(),
		acme.TableSet(c.acme),
		signing.TableSet(),
		encryption.TableSet(),
		sshcerts.TableSet(),
	}
}

// caches are what the stores of one database keep in memory. The zero value keeps nothing.
type caches struct {
	people          users.Cache
	serviceAccounts serviceaccounts.Cache
	certificates    certificates.Cache
	acme            acme.Cache
}

func newCaches() caches {
	return caches{
		people:          users.NewCache(),
		serviceAccounts: serviceaccounts.NewCache(),
		certificates:    certificates.NewCache(),
		acme:            acme.NewCache(),
	}
}

// Store is an open database. Its own methods serve the audit log, and methods such as CA and ACME return the readers of the stores.
type Store struct {
	*dbstore.Store
	readers
}

var (
	_ audit.Storage         = (*Store)(nil)
	_ integrity.Snapshotter = (*Store)(nil)
)

// Open is [dbstore.Open] with all stores.
func Open(ctx context.Context, database string, without ...string) (*Store, error) {
	kept := newCaches()
	index := inventory.NewIndex()
	core, err := dbstore.Open(ctx, database, tableSets(kept, index), without...)
	if err != nil {
		return nil, err
	}

	// This is the one place where readers get caches. Nearly all need every commit to pass through this Store.
	r := readers{db: core.DB(), index: index, cache: caches{acme: acme.NewSharedCache()}}
	if core.DB().Cacheable() {
		r.cache = kept
	}
	return &Store{Store: core, readers: r}, nil
}

// OpenSnapshot is [dbstore.OpenSnapshot] with the readers of all stores.
func OpenSnapshot(ctx context.Context, database string) (*Store, error) {
	core, err := dbstore.OpenSnapshot(ctx, database, tableSets(caches{}, inventory.NewIndex()))
	if err != nil {
		return nil, err
	}
	return &Store{Store: core, db: core.DB(), index: inventory.NewIndex()}, nil
}

// LoadPostgres is [dbstore.LoadPostgres] with what the stores must convert.
func LoadPostgres(ctx context.Context, dsn, file string, without ...string) error {
	return dbstore.LoadPostgres(ctx, dsn, file, inventory.NewIndex().ConvertToPostgres, without...)
}

// UserListRows implements [audit.Storage]: the audit log checks a recovery against the officers of its time.
func (s *Store) UserListRows(ctx context.Context) ([]audit.UserListRow, error) {
	return s.Users().UserListRows(ctx)
}

// Snapshot implements [integrity.Snapshotter].
func (s *Store) Snapshot(ctx context.Context, fn func(integrity.Source) error) error {
	return s.db.Snapshot(ctx, func(snap *dbstore.DB) error {
		return fn(readers{db: snap, index: s.index}.VerifySource())
	})
}

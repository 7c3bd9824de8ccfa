// Package acme has the SQL of ACME: accounts, external account keys, orders, authorizations, challenges, rate limits, incidents and
// renewal windows. No other package names these tables.
//
// Each row change is a few statements by primary key, whose WHERE clauses are the compare of its compare-and-swap. The transitions come
// from the state machine of the ACME server.
//
// Those clauses keep nodes from racing, but prove nothing against somebody who writes to the database. So readers authenticate each row
// (tags.go), compare it with what was revoked since (revocations.go), and check that it is the row that they asked for.
package acme

import (
	"chancery/acme"
	"chancery/audit/archive"
	"chancery/dbstore"
	"chancery/dbstore/cache"
)

// Cache is what is kept in memory. The zero value keeps nothing.
type Cache struct {
	accounts    *cache.Rows[acme.Account]
	authzs      *cache.Rows[acme.Authz]
	challenges  *cache.Rows[string] // the ID of each one's authorization, which never changes
	buckets     *cache.Rows[int64]
	revocations *cache.Rows[string] // by subject, except those about accounts
	thumbprints *cache.Filter       // of accounts
}

// NewCache returns an empty cache, to be shared by one [TableSet] and the readers of the same database.
func NewCache() Cache {
	return Cache{
		accounts:    cache.NewRows[acme.Account](cache.Size),
		authzs:      cache.NewRows[acme.Authz](cache.Size),
		challenges:  cache.NewRows[string](cache.Size),
		buckets:     cache.NewRows[int64](cache.Size),
		revocations: cache.NewRows[string](cache.Size),
		thumbprints: cache.NewFilter(),
	}
}

// NewSharedCache returns the cache for the readers of a database that other nodes write too; see [Reader.ACMESigner].
func NewSharedCache() Cache { return Cache{accounts: cache.NewRows[acme.Account](cache.Size)} }

// writer has the writers that need the cache: to tell it which buckets they change, or to read the era.
type writer struct{ cache Cache }

// TableSet declares the row changes that this package stores, and what each does to the cache.
func TableSet(c Cache) dbstore.TableSet {
	w := writer{cache: c}
	return dbstore.TableSet{
		Caches: []dbstore.Cache{c.accounts, c.authzs, c.challenges, c.buckets, c.revocations, c.thumbprints},
		Protected: []dbstore.Table{
			{Name: "acme_binding", Review: "external account keys", Redact: redactBinding},
			{Name: "acme_withdrawal", Derived: true},
		},
		Checks: checks(),
		Adopt:  adopt,
		Tag:    w.tagAll,
		Writers: []dbstore.Writer{
			dbstore.Write(w.createAccount).Forgets(func(p acme.CreateAccount) { c.thumbprints.Add(p.Account.Thumbprint) }),
			dbstore.Write(updateContact).Forgets(func(p acme.UpdateContact) { c.accounts.Forget(p.ID) }),
			dbstore.Write(deactivateAccount).Forgets(func(p acme.DeactivateAccount) { c.accounts.Forget(p.ID) }),
			dbstore.Write(changeAccountKey).Forgets(func(p acme.ChangeAccountKey) {
				c.accounts.Forget(p.ID)
				c.thumbprints.Add(p.Thumbprint)
			}),

			dbstore.Write(w.createOrder).Forgets(c.addNewAuthzs),
			dbstore.Write(challengeProcessing).Forgets(func(p acme.ChallengeProcessing) { c.authzs.Forget(p.Authz) }),
			dbstore.Write(challengeValid).Forgets(func(p acme.ChallengeValid) { c.authzs.Forget(p.Authz) }),
			dbstore.Write(w.challengeInvalid).Forgets(func(p acme.ChallengeInvalid) { c.authzs.Forget(p.Authz) }),
			// One deactivation can end all authorizations of its account.
			dbstore.Write(w.deactivateAuthz).Forgets(func(acme.DeactivateAuthz) { c.authzs.Clear() }),
			dbstore.Write(orderProcessing).KeepsCache(),
			dbstore.Write(orderValid).KeepsCache(),
			dbstore.Write(orderInvalid).KeepsCache(),
			dbstore.Write(purgeOrders).Forgets(func(acme.PurgeOrders) { c.authzs.Clear() }),

			dbstore.Write(w.createAloneAuthz).KeepsCache(),
			dbstore.Write(putBinding).KeepsCache(),
			dbstore.Write(revokeBinding).KeepsCache(),
			dbstore.Write(w.putIncident).KeepsCache(),
			dbstore.Write(w.spend).KeepsCache(),
			dbstore.Write(setWindow).KeepsCache(),

			dbstore.Write(dropOrders).Forgets(func(archive.DropOrders) { c.authzs.Clear() }),
			dbstore.WriteAt(giveUpAll),
		},
	}
}

// Reader reads accounts, orders and authorizations.
type Reader struct {
	db    *dbstore.DB
	cache Cache
}

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB, c Cache) *Reader { return &Reader{db: db, cache: c} }

// Storage returns what the ACME server reads.
func (s *Reader) Storage() acme.Storage {
	return acme.Storage{Accounts: s, Orders: s, Backlog: s, Inspector: s, Remote: s.db.Postgres()}
}

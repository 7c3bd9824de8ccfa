// Package users has the SQL of the users and of what they decide: the user lists, the enrolment of passkeys, requests and votes. They are
// one store because a request is approved only while the user list that its votes were counted under is still in force.
package users

import (
	"chancery/admin"
	"chancery/dbstore"
	"chancery/dbstore/cache"
)

// Cache is what is kept in memory. The zero value keeps nothing.
type Cache struct {
	roster *cache.Rows[uint64] // its version, under ""
}

// NewCache returns an empty cache, to be shared by one [Noun] and the readers of the same database.
func NewCache() Cache { return Cache{roster: cache.NewRows[uint64](1)} }

// Noun declares the row changes that this package stores, and what each does to the cache.
func Noun(c Cache) dbstore.Noun {
	return dbstore.Noun{
		Protected: []dbstore.Table{
			{Name: "roster"},
			{Name: "officer"},
			{Name: "roster_change"},
			{Name: "enrolment", Review: "enrolment links"},
			{Name: "enrolment_passkey"},
			{Name: "proposal"},
			{Name: "vote"},
		},
		Caches: []dbstore.Cache{c.roster},
		Writers: []dbstore.Writer{
			dbstore.Write(putRoster).Forgets(func(admin.PutRoster) { c.roster.Forget("") }),
			dbstore.WriteAt(changeRoster).Forgets(func(admin.PutRosterChange) { c.roster.Forget("") }),

			dbstore.Write(putEnrolment).KeepsCache(),
			dbstore.Write(addPasskey).KeepsCache(),
			dbstore.WriteAt(closeEnrolment).KeepsCache(),

			dbstore.WriteAt(putProposal).KeepsCache(),
			dbstore.WriteAt(putVote).KeepsCache(),
			dbstore.WriteAt(spend).KeepsCache(),
			dbstore.WriteAt(endProposal).KeepsCache(),
		},
	}
}

// Reader reads user lists, enrolments, requests and votes.
type Reader struct {
	db    *dbstore.DB
	cache Cache
}

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB, c Cache) *Reader { return &Reader{db: db, cache: c} }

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
	userList *cache.Rows[uint64] // its version, under ""
}

// NewCache returns an empty cache, to be shared by one [TableSet] and the readers of the same database.
func NewCache() Cache { return Cache{userList: cache.NewRows[uint64](1)} }

// TableSet declares the row changes that this package stores, and what each does to the cache.
func TableSet(c Cache) dbstore.TableSet {
	return dbstore.TableSet{
		Protected: []dbstore.Table{
			{Name: "roster"},
			{Name: "officer"},
			{Name: "roster_change"},
			{Name: "enrolment", Review: "enrolment links"},
			{Name: "enrolment_passkey"},
			{Name: "proposal"},
			{Name: "vote"},
		},
		Caches: []dbstore.Cache{c.userList},
		Writers: []dbstore.Writer{
			dbstore.Write(putUserList).Forgets(func(admin.PutUserList) { c.userList.Forget("") }),
			dbstore.WriteAt(changeUserList).Forgets(func(admin.PutUserListChange) { c.userList.Forget("") }),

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

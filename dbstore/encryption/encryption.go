// Package encryption has the SQL of the encryption service: tenant keys, their names and their uses. The keys in the HSMs are rows of
// package cluster, and their uses are counted by package keyusage; this package only reads those tables.
package encryption

import (
	"chancery/dbstore"
	"chancery/dbstore/keyusage"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Protected: []dbstore.Table{
			{Name: "tenant_key", Review: "tenant keys"},
			{Name: "tenant_name"},
		},
		Writers: []dbstore.Writer{
			dbstore.Write(putTenantKey).KeepsCache(),
			dbstore.Write(countTenantUses).KeepsCache(),
		},
	}
}

// Reader implements [kms.Storage].
type Reader struct {
	*keyusage.Reader
	db *dbstore.DB
}

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{Reader: keyusage.NewReader(db), db: db} }

// Package cluster has the SQL of the cluster: its HSMs, its keys, the hashes of ECDSA nonces, wrapped backups with their recipients, and
// the officers' shares of PINs. No row holds a key in the clear.
package cluster

import (
	"chancery/dbstore"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Protected: []dbstore.Table{
			{Name: "hsm_key", Review: "keys"},
			{Name: "hsm_member", Review: "HSMs"},
			{Name: "hsm_recipient", Review: "backup HSMs"},
			{Name: "hsm_backup"},
			{Name: "hsm_share"},
			{Name: "hsm_user_share"},
		},
		Writers: []dbstore.Writer{
			dbstore.WriteAt(putKey).KeepsCache(),
			dbstore.Write(keyCopied).KeepsCache(),
			dbstore.Write(keyGone).KeepsCache(),
			dbstore.Write(setKeyState).KeepsCache(),
			dbstore.Write(describeKey).KeepsCache(),
			dbstore.WriteTogether(seenNonce, storeNonces).KeepsCache(),

			dbstore.WriteAt(putHSM).KeepsCache(),
			dbstore.Write(setStanding).KeepsCache(),

			dbstore.WriteAt(putRecipient).KeepsCache(),
			dbstore.Write(removeRecipient).KeepsCache(),
			dbstore.WriteAt(putBackup).KeepsCache(),
			dbstore.Write(putShares).KeepsCache(),
		},
	}
}

// Reader reads keys, HSMs, shares and backups.
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

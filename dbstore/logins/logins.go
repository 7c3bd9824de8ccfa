// Package logins has the SQL of logins outside the console: the logins of users at the command line, and the state of the short tokens that
// programs get, with their refused attempts.
package logins

import (
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/dbstore"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Protected: []dbstore.Table{
			{Name: "cli_login", Review: "command-line logins", Redact: redactCode},
			{Name: "token_state"},
		},
		Writers: []dbstore.Writer{
			dbstore.Write(putLogin).KeepsCache(),
			dbstore.Write(confirmLogin).KeepsCache(),
			dbstore.Write(endLogin).KeepsCache(),
			dbstore.Write(putTokenState).KeepsCache(),
			dbstore.Write(putProgramRefusal).KeepsCache(),
			dbstore.Write(endAll).KeepsCache(),
		},
	}
}

// redactCode keeps a login out of the table while it has a code, with which anybody who is signed in could confirm it.
func redactCode(row dbstore.Row) (keep bool) { return row["code"] == nil }

// endAll revokes all logins and short tokens after a recovery: a login or token may have been given up in the lost time without an entry.
func endAll(t *dbstore.Tx, _ audit.PutRecovery) error {
	if err := putTokenState(t, workload.EndAll()); err != nil {
		return err
	}
	_, err := t.Exec("DELETE FROM cli_login")
	return err
}

// Reader implements [logins.Storage] and [workload.Storage].
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

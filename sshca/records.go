package sshca

import (
	"context"

	"chancery/audit"
	"chancery/feature/recoverypolicy"
)

// stored gives access to the database rows of SSH.
type stored struct {
	certificates Storage
	revocations  *Revocations
}

// records says what becomes of certificates and revocations when the database is lost.
func records() []recoverypolicy.Kind {
	return []recoverypolicy.Kind{
		{
			What: "the list of SSH certificates", Place: recoverypolicy.AfterSessions, Recovery: recoverypolicy.Gone,
			Restore: recoverypolicy.Gone,
			Ops:     []audit.Op{audit.OpSSHUser, audit.OpSSHHost},
			Rows:    []audit.RowChange{PutCertificate{}},
		},
		{
			What: "SSH revocations", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Returns,
			Ops:  []audit.Op{audit.OpSSHRevoke},
			Rows: []audit.RowChange{PutRevocation{}},
		},
	}
}

func replayers() map[audit.Op]recoverypolicy.Replayer {
	return map[audit.Op]recoverypolicy.Replayer{audit.OpSSHRevoke: replayRevocation}
}

// replayRevocation repeats every revocation that can be read. Its row is a copy of its entry, so the journal needs none.
func replayRevocation(_ context.Context, e *recoverypolicy.Entry, _ recoverypolicy.Report) (recoverypolicy.Change, error) {
	r, err := ReadRevocation(e.Leaf)
	if err != nil {
		return recoverypolicy.Change{}, err
	}
	return recoverypolicy.Change{Rows: []audit.RowChange{PutRevocation{}}, Says: r.What() + " is revoked"}, nil
}

package sshca

import (
	"context"

	"chancery/audit"
	"chancery/feature/fate"
)

// stored gives access to the database rows of SSH.
type stored struct {
	certificates Storage
	revocations  *Revocations
}

// records says what becomes of certificates and revocations when the database is lost.
func records() []fate.Kind {
	return []fate.Kind{
		{
			What: "the list of SSH certificates", Place: fate.AfterSessions, Recovery: fate.Gone, Restore: fate.Gone,
			Ops:  []audit.Op{audit.OpSSHUser, audit.OpSSHHost},
			Rows: []audit.Projection{PutCertificate{}},
		},
		{
			What: "SSH revocations", Recovery: fate.Returns, Restore: fate.Returns,
			Ops:  []audit.Op{audit.OpSSHRevoke},
			Rows: []audit.Projection{PutRevocation{}},
		},
	}
}

func replayers() map[audit.Op]fate.Replayer {
	return map[audit.Op]fate.Replayer{audit.OpSSHRevoke: replayRevocation}
}

// replayRevocation repeats every revocation that can be read. Its row is a copy of its entry, so the journal needs none.
func replayRevocation(_ context.Context, e *fate.Entry, _ fate.Report) (fate.Change, error) {
	r, err := ReadRevocation(e.Leaf)
	if err != nil {
		return fate.Change{}, err
	}
	return fate.Change{Rows: []audit.Projection{PutRevocation{}}, Says: r.What() + " is revoked"}, nil
}

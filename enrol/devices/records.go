package devices

import (
	"context"
	"io"
	"math"
	"time"

	"chancery/audit"
	"chancery/feature"
	"chancery/feature/recoverypolicy"
)

// records says what becomes of invitations when the database is lost.
func records() []recoverypolicy.Kind {
	return []recoverypolicy.Kind{{
		What: "invitations of devices", Place: recoverypolicy.AfterSessions, Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Gone,
		Ops:  []audit.Op{audit.OpInvitation},
		Rows: []audit.RowChange{PutInvitation{}, EndInvitation{}},
	}}
}

// stored gives access to the database rows of devices.
type stored struct{ invitations Storage }

func (s stored) export(ctx context.Context, w io.Writer, _ time.Time) error {
	all, err := s.invitations.Before(ctx, math.MaxInt64, math.MaxInt32)
	if err != nil {
		return err
	}
	return feature.WriteLines(w, all)
}

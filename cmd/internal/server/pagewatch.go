package server

import (
	"context"
	"errors"
	"time"

	"chancery/audit"
	"chancery/dbstore"
)

// watchPages checks the pages of a SQLite database at the start, with a two-hundredth of a core from then on, and whenever a query or a
// backup has met damage. A damaged index gives wrong answers, so nothing more is granted. CRLs follow from the protected rows in memory.
func (s *storage) watchPages(ctx context.Context) error {
	for {
		began := time.Now()
		err := s.db.CheckPages(ctx)
		if errors.Is(err, audit.ErrCorrupt) {
			s.log.Error("ALARM: only CRLs are signed", "err", dbstore.WithRepairRemedy(err))
			s.ledger.Halt(err)
			s.ledger.ContinueCRLs()
			return nil
		}

		select {
		case <-ctx.Done():
			return nil
		case <-dbstore.CorruptionSeen():
		case <-time.After(max(time.Minute, 200*time.Since(began))):
		}
	}
}

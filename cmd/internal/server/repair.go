package server

import (
	"context"
	"errors"
	"slices"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/internal/exit"
	"chancery/ops/health"
)

// onLedger runs the audit log of a stopped node, without its HSMs.
func (s *storage) onLedger(ctx context.Context, work func() error) error {
	empty, err := ledgerIsEmpty(ctx, s.cfg)
	if err != nil {
		return err
	}
	if empty {
		return exit.Errorf(exit.Config, "the database holds no audit log")
	}

	if err := s.openLedger(ctx); err != nil {
		return errors.Join(err, s.close())
	}
	s.stopLedger, s.ledgerDone = background(s.ledger.Run)

	err = work()
	return errors.Join(err, s.close())
}

// RepairRows undoes what somebody else has done to the protected tables. It returns the tables that it has repaired, and the damaged tables
// of which there is no second copy.
func RepairRows(ctx context.Context, cfg *config.Config, o Options) (repaired, left []string, err error) {
	n, err := newNode(cfg, o)
	if err != nil {
		return nil, nil, err
	}

	s := &storage{node: n}
	err = s.onLedger(ctx, func() (err error) {
		if !s.db.Protection().Protected() {
			return exit.Errorf(exit.Config, "the database is not protected, so there is nothing to repair it from; see %s",
				health.ProtectionPage)
		}
		if repaired, err = s.db.DamagedProtected(ctx); err != nil {
			return err
		}

		if len(repaired) > 0 {
			repair := audit.RepairRows{Tables: repaired}
			if _, err := s.ledger.Append(ctx, repair.Entry(cfg.NodeID), repair); err != nil {
				return err
			}
		}

		left, err = s.db.Damaged(ctx)
		return err
	})

	repaired = slices.DeleteFunc(repaired, func(table string) bool { return slices.Contains(left, table) })
	return repaired, left, err
}

package server

import (
	"context"
	"errors"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/dbstore/protection"
	"chancery/internal/exit"
	"chancery/ops/health"
)

// onLedger runs the ledger of a stopped node, without its HSMs.
func (s *storage) onLedger(ctx context.Context, work func() error) error {
	empty, err := ledgerIsEmpty(ctx, s.cfg)
	if err != nil {
		return err
	}
	if empty {
		return exit.Errorf(exit.Config, "the database holds no ledger")
	}

	if err := s.openLedger(ctx); err != nil {
		return errors.Join(err, s.close())
	}
	s.stopLedger, s.ledgerDone = background(s.ledger.Run)

	err = work()
	return errors.Join(err, s.close())
}

// RepairRows undoes what somebody else has done to the protected tables. It returns those that it has repaired, and the damaged
// tables of which there is no second copy.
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

// Adopted is the result of [AdoptRows].
type Adopted struct {
	ToReview    []string
	KeptSecrets bool // the secrets of rows could still be read
}

// Adoption is what the operator says for [AdoptRows].
type Adoption struct {
	Reason           string
	Previous         []byte // the secret so far, if that is another one and not lost
	LosePersonalData bool   // that of the archive, if its keys cannot be read
}

// AdoptRows takes the tables as they are, and protects them with the secret that the node has now.
func AdoptRows(ctx context.Context, cfg *config.Config, o Options, asked Adoption) (adopted Adopted, err error) {
	n, err := newNode(cfg, o)
	if err != nil {
		return adopted, err
	}

	s := &storage{node: n, asItIs: true, previousSecret: asked.Previous}
	err = s.onLedger(ctx, func() error {
		if s.secret == nil {
			return exit.Errorf(exit.Config, "config: this node has no database secret; name one in ledger.secret")
		}
		running, err := s.db.RunningNodes(ctx)
		if err != nil {
			return err
		}
		if running > 1 { // this command is one
			return exit.Errorf(exit.Failure, "other nodes are still running on the database; stop every node")
		}

		locked, err := s.db.HasLockedArchive(ctx)
		if err != nil {
			return err
		}
		if locked && asked.Previous == nil && !asked.LosePersonalData {
			return exit.Errorf(exit.Usage, "the personal data in the archive is encrypted under another secret. Name that with "+
				"--previous-secret. If it is lost, add --lose-personal-data, which cannot be undone")
		}
		adopted.KeptSecrets = asked.Previous != nil || s.db.Salvage(ctx, s.secret) == nil

		adopted.ToReview = s.db.ToReview()
		return s.db.Adopt(ctx, s.ledger, audit.Text(asked.Reason, 500))
	})
	return adopted, err
}

// salvageIntact reads the secrets of the rows, unless the previous secret shows that somebody else has written to the database.
func (s *storage) salvageIntact(ctx context.Context, marked protection.Position) error {
	damaged, err := s.db.DamagedSnapshot(ctx, s.previousSecret, marked)
	if errors.Is(err, protection.ErrOtherSecret) {
		return exit.Errorf(exit.Config,
			"the previous secret is wrong, or has been replaced already; nothing was changed in the database: %w", err)
	}
	if err != nil {
		return err
	}
	if len(damaged) > 0 {
		return exit.Errorf(exit.Verify, "somebody else has written to these tables of the database: %s. Put the previous secret back, "+
			"and run chancery audit repair first; see %s", strings.Join(damaged, ", "), health.ProtectionPage)
	}
	return s.db.SalvageStrictly(ctx, s.previousSecret, marked)
}

package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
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

// Repaired is the result of [RepairRows].
type Repaired struct {
	Indexes bool     // had damaged pages, and are new
	Tables  []string // were damaged, and are sound now
	Rebuilt []string // derived tables, which are written again whether or not they were damaged
	Left    []string // are still damaged
}

// repair is a run of [RepairRows].
type repair struct {
	Repaired
	backups []*dbstore.DB
}

// RepairRows undoes what somebody else has done to the database. backups are SQLite files with copies of it, from which missing and
// modified rows are taken. They are not trusted.
func RepairRows(ctx context.Context, cfg *config.Config, o Options, backups []string) (Repaired, error) {
	n, err := newNode(cfg, o)
	if err != nil {
		return Repaired{}, err
	}

	r := &repair{}
	for _, path := range backups {
		backup, err := tables.OpenSnapshot(ctx, "sqlite:"+path)
		if err != nil {
			return Repaired{}, fmt.Errorf("opening a backup: %w", err)
		}
		defer backup.Close()
		r.backups = append(r.backups, backup.DB())
	}

	s := &storage{node: n, repair: r}
	err = s.onLedger(ctx, func() error { return s.repairTables(ctx) })
	return r.Repaired, err
}

// repairLogs comes before the audit log and the protected tables are loaded, which a missing row would prevent.
func (s *storage) repairLogs(ctx context.Context) error {
	secret, err := s.cfg.DatabaseSecret()
	if err != nil {
		return err
	}
	if s.repair.Indexes, err = s.db.RebuildIndexes(ctx); err != nil {
		return err
	}
	s.repair.Tables, err = s.db.RepairLogs(ctx, secret, s.repair.backups)
	return err
}

// repairTables takes the other steps; dbstore/repair.go lists them.
func (s *storage) repairTables(ctx context.Context) error {
	r := s.repair
	for _, backup := range r.backups {
		restored, err := s.db.RestoreRows(ctx, backup)
		if err != nil { // another backup may have the rows, and the caller finds out what is left
			s.log.Warn("a backup cannot be used", "err", err)
		}
		r.Tables = append(r.Tables, restored...)
	}

	damaged, err := s.db.Damaged(ctx)
	if err != nil {
		return err
	}

	found := slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Tables, damaged))))
	if len(found) > 0 && s.db.Protection().Protected() {
		rows := audit.RepairRows{Tables: found}
		if _, err := s.ledger.Append(ctx, rows.Entry(s.cfg.NodeID), rows); err != nil {
			return err
		}
	}

	if r.Rebuilt, err = s.db.RebuildDerived(ctx, damaged); err != nil {
		return err
	}
	if err := s.db.InterruptRedo(ctx); err != nil {
		return err
	}
	if r.Left, err = s.db.Damaged(ctx); err != nil {
		return err
	}

	r.Tables = slices.DeleteFunc(found, func(table string) bool { return slices.Contains(r.Left, table) })
	r.Left = slices.DeleteFunc(r.Left, func(table string) bool { return table == "crl" }) // the next start replaces a lost CRL
	return nil
}

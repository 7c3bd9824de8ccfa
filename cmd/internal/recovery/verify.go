package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"chancery/audit/integrity"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/selfcheck"
	"chancery/dbstore/protection"
	"chancery/dbstore/tables"
)

// verifiedSnapshot opens a snapshot of a database after a disaster, and verifies it. It continues without archived history that cannot
// be read, and names that.
func verifiedSnapshot(
	ctx context.Context, cfg *config.Config, name string, checkTables selfcheck.TableCheck,
) (st *tables.Store, rep integrity.Report, unread []string, err error) {
	whatIsLeft := func(ctx context.Context, src integrity.Source, journal io.Reader, anchors ...io.Reader) (integrity.Report, error) {
		rep, segments, err := integrity.WhatIsLeft(ctx, src, journal, anchors...)
		unread = describeUnread(segments)
		return rep, err
	}
	open := func(ctx context.Context) (*tables.Store, error) { return database.OpenSnapshot(ctx, cfg) }

	st, rep, err = selfcheck.Node{Config: cfg, Name: name, Open: open}.VerifiedSnapshot(ctx, whatIsLeft, checkTables)
	return st, rep, unread, err
}

func describeUnread(segments []integrity.Unread) (lines []string) {
	for _, s := range segments {
		lines = append(lines, fmt.Sprintf("the audit log's entries %d to %d, which the archive cannot supply: they are not verified",
			s.From, s.To-1))
	}
	return lines
}

// checkRecoverable is the [selfcheck.TableCheck] of a recovery. That reads the protected copy of the rows, or tells the officers that it
// cannot. So damage of other tables is only noted.
func (db *candidateDatabase) checkRecoverable(
	ctx context.Context, cfg *config.Config, snapshot *tables.Store, _ protection.Position,
) error {
	err := selfcheck.CheckAllTables(ctx, cfg, snapshot, protection.Position{})
	if errors.Is(err, protection.ErrOtherSecret) {
		return nil
	}

	damaged, isDamage := errors.AsType[selfcheck.DamagedTables](err)
	copyIsIntact := isDamage && !slices.Contains(damaged, "ledger_head") && !slices.Contains(damaged, "protected_change")
	if !copyIsIntact {
		return err
	}

	db.damaged = damaged
	return nil
}

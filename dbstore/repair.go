package dbstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/audit"
)

// A repair has four steps, after [Store.RebuildIndexes]. Each commits by itself and can be repeated, so a crash only leaves less to do.
//
//  1. [Store.RepairLogs] completes the audit log and the log of changes, without which no node starts (repair_logs.go).
//  2. [Store.RestoreRows] takes tagged rows from a backup (repair_rows.go).
//  3. [audit.RepairRows] rewrites the mirrors of the protected tables (protected_repair.go).
//  4. [Store.RebuildDerived] computes the derived tables from all of these.

// Derived declares a table whose rows follow from other rows.
type Derived struct {
	Table string
	// Sources are the tagged tables from which the rows follow. While any of them is damaged, a rebuild would lose rows, and is skipped.
	Sources []string
	// Rebuild writes the table again. It reads its source from db, which does not see the transaction.
	Rebuild func(ctx context.Context, t *Tx, db *DB) error
}

// RebuildDerived writes all derived tables again, except those whose source is damaged. It returns their names.
func (s *Store) RebuildDerived(ctx context.Context, damaged []string) (rebuilt []string, err error) {
	isDamaged := func(table string) bool { return slices.Contains(damaged, table) }
	for _, tableSet := range s.declared.tableSets {
		for _, derived := range tableSet.Derived {
			if slices.ContainsFunc(derived.Sources, isDamaged) {
				continue
			}

			err := s.updateLocked(ctx, func(t *Tx) error { return derived.Rebuild(ctx, t, s.db) })
			if errors.Is(err, audit.ErrTampered) { // the verifier names the entry
				continue
			}
			if err != nil {
				return rebuilt, fmt.Errorf("rebuilding the table %s: %w", derived.Table, err)
			}
			rebuilt = append(rebuilt, derived.Table)
		}
	}
	return rebuilt, nil
}

// OnlyRowsDamaged reports whether a violation lies in rows that a repair restores, and not in the logs. The revocations in memory are then
// authentic, and so the content of every CRL is known. In a database that is not protected, it is not.
func (s *Store) OnlyRowsDamaged(ctx context.Context, v *audit.Violation) bool {
	damaged, err := s.DamagedProtected(ctx)
	logsDamaged := slices.Contains(damaged, "ledger_head") || slices.Contains(damaged, "protected_change")
	if err != nil || logsDamaged || !s.Protection().Protected() {
		return false
	}

	// A violation in the mirror of a protected table does not name the table.
	inMirror := v.Table == "" && len(damaged) > 0
	return inMirror || slices.Contains([]string{"certificate", "serial", "key_use", "ledger_open"}, v.Table)
}

// updateLocked runs a transaction under the lock on the head, so that no other node writes meanwhile.
func (s *Store) updateLocked(ctx context.Context, fn func(*Tx) error) error {
	return s.Update(ctx, func(tx audit.Tx) error {
		tx.Apart()
		if _, err := tx.Head(); err != nil {
			return err
		}
		return fn(tx.(*Tx))
	})
}

// EachEntry calls fn for the entries that the database has, from an index on. fn may write. The entries are authentic only if EachEntry
// returns nil, so any error must end the transaction.
func (t *Tx) EachEntry(ctx context.Context, from uint64, fn func(at *audit.StoredLeaf, entry audit.Leaf) error) error {
	head, err := t.Head()
	if err != nil {
		return err
	}

	var failed error
	err = t.s.EachRemainingLeaf(ctx, head, from, func(index uint64, raw []byte, _ tlog.Hash) {
		if entry, err := audit.DecodeLeaf(raw); err == nil && failed == nil {
			failed = fn(&audit.StoredLeaf{Index: index}, entry)
		}
	})
	return errors.Join(err, failed)
}

// PutAll runs statements that have no arguments.
func (t *Tx) PutAll(statements ...string) error {
	for _, statement := range statements {
		if err := t.Put(statement); err != nil {
			return err
		}
	}
	return nil
}

// rebuildOpenIntents lists the intents that no entry closes.
func rebuildOpenIntents(ctx context.Context, t *Tx, _ *DB) error {
	nodes := map[uint64][]byte{}
	err := t.EachEntry(ctx, 0, func(at *audit.StoredLeaf, entry audit.Leaf) error {
		delete(nodes, entry.Closes)
		if entry.Kind == audit.KindIntent {
			nodes[at.Index], _ = entry.Get(audit.TagNode)
		}
		return nil
	})
	if err != nil {
		return err
	}

	if err := t.Put("DELETE FROM ledger_open"); err != nil {
		return err
	}
	for index, node := range nodes {
		if err := t.Put("INSERT INTO ledger_open (idx, node) VALUES (?, ?)", int64(index), string(node)); err != nil {
			return err
		}
	}
	return nil
}

// rebuildKeptNotes deletes no row, because some point into the archive.
func rebuildKeptNotes(ctx context.Context, t *Tx, db *DB) error {
	archived, err := db.Segments().Size(ctx)
	if err != nil {
		return err
	}

	return t.EachEntry(ctx, archived, func(at *audit.StoredLeaf, entry audit.Leaf) error {
		intent, keepsNotes := entry.Uint(audit.TagNotesOf)
		if !keepsNotes {
			return nil
		}
		return keepNotes(t, audit.KeepNotes{Intent: intent}, at)
	})
}
